//! The settings of any protocol.

use crate::protocol::{Given, Protocol};
use crate::scenario::{FullScenario, ScenarioOf};
use serde::ser::Error as _;
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;
use std::any::Any;
use std::fmt::{self, Debug};
use std::sync::Arc;

/// A scenario of any protocol.
pub(super) type AnyScenario = FullScenario<AnySettings>;

/// The settings of a protocol, with their type hidden. `Debug` and JSON give the same text as the
/// settings themselves, because the fingerprint of a scenario is a hash of that text.
#[derive(Clone)]
pub(super) struct AnySettings(Arc<dyn Settings>);

trait Settings: Any + Debug + Send + Sync {
    fn to_json(&self) -> serde_json::Result<Box<RawValue>>;
}

impl<S: Any + Debug + Send + Sync + Serialize> Settings for S {
    fn to_json(&self) -> serde_json::Result<Box<RawValue>> {
        serde_json::value::to_raw_value(self)
    }
}

impl AnySettings {
    pub(super) fn new<S: Any + Debug + Send + Sync + Serialize>(settings: S) -> AnySettings {
        AnySettings(Arc::new(settings))
    }

    /// # Panics
    /// Panics if the settings belong to another protocol.
    pub(super) fn of<S: Any>(&self) -> &S {
        let settings: &dyn Any = &*self.0;
        settings.downcast_ref().expect("a case only has settings of its protocol")
    }
}

/// Returns the parts of the scenario that its protocol `P` may use.
pub(super) fn given<P: Protocol>(scenario: &AnyScenario) -> Given<'_, P::Settings> {
    let ScenarioOf { cluster, workload, settings, .. } = &scenario.base;
    Given { cluster, workload, settings: settings.of() }
}

impl Debug for AnySettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Serialize for AnySettings {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Settings::to_json(&*self.0).map_err(S::Error::custom)?.serialize(serializer)
    }
}
