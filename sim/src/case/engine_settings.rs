//! The documentation of the settings of an engine for programs, for `splitbrain settings`.

use serde::Serialize;
use serde_json::Value;

/// Settings that [`engine_settings!`](crate::engine_settings) has declared.
#[doc(hidden)]
pub trait EngineSettings: Default + Serialize {
    /// Each key with its doc comment.
    const KEYS: &'static [(&'static str, &'static str)];
}

/// Declares the settings of an engine. Each field needs a doc comment before its other attributes.
/// `splitbrain settings` prints it, so write it for the author of a scenario.
#[doc(hidden)]
#[macro_export]
macro_rules! engine_settings {
    (
        $(#[$attribute:meta])*
        pub(crate) struct $name:ident {$(
            $(#[doc = $doc:literal])+
            $(#[serde($($serde:tt)*)])*
            pub(crate) $key:ident: $type:ty,
        )*}
    ) => {
        $(#[$attribute])*
        pub(crate) struct $name {$(
            $(#[doc = $doc])+
            $(#[serde($($serde)*)])*
            pub(crate) $key: $type,
        )*}

        impl $crate::case::EngineSettings for $name {
            const KEYS: &'static [(&'static str, &'static str)] =
                &[$((stringify!($key), concat!($($doc),+))),*];
        }
    };
}

/// What a scenario can set for an engine.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct EngineManual {
    /// The key, the default and the description of each setting. `Null` stands for no default.
    pub settings: Vec<(&'static str, Value, &'static str)>,
    /// The name and the description of each special operation.
    pub mix: &'static [(&'static str, &'static str)],
}

impl EngineManual {
    pub(super) fn of<S: EngineSettings>(mix: &'static [(&str, &str)]) -> EngineManual {
        let defaults = serde_json::to_value(S::default()).unwrap_or_default();
        let setting =
            |&(key, text): &(&'static str, &'static str)| (key, defaults[key].clone(), text.trim());
        EngineManual { settings: S::KEYS.iter().map(setting).collect(), mix }
    }
}
