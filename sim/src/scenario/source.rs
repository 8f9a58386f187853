//! Reads a `[[nemesis]]` table. [`FaultSpec`] is released and cannot grow, so the keys and kinds for
//! services go into [`ServiceKeys`] beside it.

use super::{FaultKind, FaultSpec, OneOrMany};
use crate::span::Span;
use serde::de::value::{MapAccessDeserializer, StrDeserializer};
use serde::de::{self, DeserializeSeed, Error as _, MapAccess};
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};
use std::fmt;

/// The kinds of [`ServiceFault`](crate::fault::ServiceFault).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServiceFaultKind {
    Stop,
    Reset,
    Upgrade,
    AddReplica,
    RemoveReplica,
    Command,
    SlowDns,
    FailDns,
}

impl ServiceFaultKind {
    /// Each kind with its name, and with the keys that it allows.
    const ALL: [(ServiceFaultKind, &'static str, &'static [&'static str]); 8] = [
        (Self::Stop, "stop", &["spread"]),
        (Self::Reset, "reset", &["between"]),
        (Self::Upgrade, "upgrade", &["command"]),
        (Self::AddReplica, "add-replica", &[]),
        (Self::RemoveReplica, "remove-replica", &[]),
        (Self::Command, "command", &["command", "undo"]),
        (Self::SlowDns, "slow-dns", &["delay"]),
        (Self::FailDns, "fail-dns", &[]),
    ];

    pub(crate) const fn name(self) -> &'static str {
        Self::ALL[self as usize].1
    }
}

/// A kind of fault, of nodes or of services.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AnyKind {
    Node(FaultKind),
    Service(ServiceFaultKind),
}

impl AnyKind {
    pub(crate) fn all() -> impl Iterator<Item = AnyKind> {
        let of_services =
            ServiceFaultKind::ALL.into_iter().map(|(kind, ..)| AnyKind::Service(kind));
        FaultKind::ALL.into_iter().map(AnyKind::Node).chain(of_services)
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            AnyKind::Node(kind) => kind.name(),
            AnyKind::Service(kind) => kind.name(),
        }
    }

    /// The keys that a scenario can specify for this kind, apart from times and victims.
    pub(crate) fn allowed_keys(self) -> &'static [&'static str] {
        match self {
            AnyKind::Node(kind) => kind.allowed_keys(),
            AnyKind::Service(kind) => ServiceFaultKind::ALL[kind as usize].2,
        }
    }

    /// Whether a fault of this kind is a single event, which has no duration.
    pub(crate) fn is_instant(self, has_undo: bool) -> bool {
        use ServiceFaultKind::{AddReplica, Command, RemoveReplica, Reset, Upgrade};
        match self {
            AnyKind::Service(Reset | Upgrade | AddReplica | RemoveReplica) => true,
            AnyKind::Service(Command) => !has_undo,
            _ => false,
        }
    }

    pub(crate) fn required_keys(self) -> &'static [&'static str] {
        match self {
            AnyKind::Node(kind) => kind.required_keys(),
            AnyKind::Service(ServiceFaultKind::Command) => &["command"],
            AnyKind::Service(ServiceFaultKind::SlowDns) => &["delay"],
            AnyKind::Service(_) => &[],
        }
    }
}

impl<'de> Deserialize<'de> for AnyKind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<AnyKind, D::Error> {
        let name = String::deserialize(deserializer)?;
        AnyKind::all().find(|kind| kind.name() == name).ok_or_else(|| {
            let names: Vec<&str> = AnyKind::all().map(AnyKind::name).collect();
            let names = names.join("`, `");
            D::Error::custom(format!("unknown variant `{name}`, expected one of `{names}`"))
        })
    }
}

/// The part of a `[[nemesis]]` table that [`FaultSpec`] cannot hold.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ServiceKeys {
    pub(crate) kinds: Vec<ServiceFaultKind>,
    pub(crate) command: Option<String>,
    pub(crate) undo: Option<String>,
    pub(crate) delay: Option<Span>,
    /// Whether the table has no `lasting`. The [`FaultSpec`] then has the shortest duration.
    pub(crate) lacks_lasting: bool,
}

impl ServiceKeys {
    pub(crate) const NONE: ServiceKeys = ServiceKeys {
        kinds: Vec::new(),
        command: None,
        undo: None,
        delay: None,
        lacks_lasting: false,
    };

    /// All kinds of a source with these keys.
    pub(crate) fn all_kinds(&self, spec: &FaultSpec) -> Vec<AnyKind> {
        let of_nodes = spec.fault.as_slice().iter().copied().map(AnyKind::Node);
        of_nodes.chain(self.kinds.iter().copied().map(AnyKind::Service)).collect()
    }

    /// Whether a fault of this kind is a single event, which has no duration.
    pub(crate) fn is_instant(&self, kind: AnyKind) -> bool {
        kind.is_instant(self.undo.is_some())
    }

    /// The keys that are given, with their values.
    pub(crate) fn given(&self) -> impl Iterator<Item = (&'static str, Value)> {
        let all = [
            ("command", json!(self.command)),
            ("undo", json!(self.undo)),
            ("delay", json!(self.delay)),
        ];
        all.into_iter().filter(|(_, value)| !value.is_null())
    }

    /// Describes the kinds and the victims of a source: `crash or pause leader`.
    pub(crate) fn describe(&self, spec: &FaultSpec) -> String {
        let kinds: Vec<&str> = self.all_kinds(spec).into_iter().map(AnyKind::name).collect();
        match spec.victims.clone() {
            Some(victims) => format!("{} {}", kinds.join(" or "), String::from(victims)),
            None => kinds.join(" or "),
        }
    }

    /// Adds the keys to the JSON of the [`FaultSpec`].
    pub(super) fn write(&self, spec: &FaultSpec, table: &mut serde_json::Map<String, Value>) {
        if !self.kinds.is_empty() {
            let kinds = self.all_kinds(spec).into_iter().map(AnyKind::name);
            table.insert("fault".to_owned(), kinds.collect());
        }
        if self.lacks_lasting {
            table.remove("lasting");
        }
        table.extend(self.given().map(|(key, value)| (key.to_owned(), value)));
    }
}

/// A whole `[[nemesis]]` table.
#[derive(Clone, Debug)]
pub(crate) struct SourceTable {
    /// It lacks `between`.
    pub(crate) spec: FaultSpec,
    pub(crate) keys: ServiceKeys,
    /// The groups of `between`, as names of nodes, regions, services and hosts.
    pub(crate) between: Option<Vec<Vec<String>>>,
}

impl<'de> Deserialize<'de> for SourceTable {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<SourceTable, D::Error> {
        struct Visitor;
        impl<'de> de::Visitor<'de> for Visitor {
            type Value = SourceTable;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("struct FaultSpec")
            }
            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<SourceTable, A::Error> {
                let (keys, between, next) = (ServiceKeys::default(), None, Next::Unchanged);
                let mut table = Splitter {
                    map,
                    keys,
                    between,
                    next,
                    needs_no_lasting: false,
                    has_lasting: false,
                };
                let spec = FaultSpec::deserialize(MapAccessDeserializer::new(&mut table))?;
                Ok(SourceTable { spec, keys: table.keys, between: table.between })
            }
        }
        deserializer.deserialize_map(Visitor)
    }
}

/// Passes a table on to [`FaultSpec`], without the parts that it cannot hold. All keys and values
/// are read inside the calls of the parser, so errors keep their lines.
struct Splitter<A> {
    map: A,
    keys: ServiceKeys,
    between: Option<Vec<Vec<String>>>,
    next: Next,
    needs_no_lasting: bool,
    has_lasting: bool,
}

/// The value that belongs to the last key.
enum Next {
    Unchanged,
    Kinds,
    ShortestDuration,
}

/// Reads a key. Returns its name, and the result of `seed` unless the key is for services.
struct KeySeed<'a, S>(&'a mut Option<S>);

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for KeySeed<'_, S> {
    type Value = (String, Option<S::Value>);
    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        let name = String::deserialize(deserializer)?;
        let is_own = ["command", "undo", "delay", "between"].contains(&&*name);
        let read = |seed: S| seed.deserialize(StrDeserializer::<de::value::Error>::new(&name));
        // The only error is an unknown key, with a list of the known ones.
        let key = self.0.take_if(|_| !is_own).map(read).transpose();
        let key =
            key.map_err(|it| D::Error::custom(format!("{it}, `command`, `undo`, `delay`")))?;
        Ok((name, key))
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Splitter<A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        let mut seed = Some(seed);
        if self.keys.lacks_lasting {
            return Ok(None);
        }
        while let Some((name, key)) = self.map.next_key_seed(KeySeed(&mut seed))? {
            match &*name {
                "command" => self.keys.command = self.map.next_value()?,
                "undo" => self.keys.undo = self.map.next_value()?,
                "delay" => self.keys.delay = self.map.next_value()?,
                "between" => self.between = self.map.next_value()?,
                _ => {
                    self.has_lasting |= name == "lasting";
                    self.next = if name == "fault" { Next::Kinds } else { Next::Unchanged };
                    return Ok(key);
                }
            }
        }
        let Some(seed) = seed.filter(|_| self.needs_no_lasting && !self.has_lasting) else {
            return Ok(None);
        };
        (self.keys.lacks_lasting, self.next) = (true, Next::ShortestDuration);
        seed.deserialize(StrDeserializer::new("lasting")).map(Some)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        let value = match self.next {
            Next::Unchanged => return self.map.next_value_seed(seed),
            Next::ShortestDuration => json!("1ms"),
            Next::Kinds => {
                let kinds: OneOrMany<AnyKind> = self.map.next_value()?;
                let mut of_nodes = Vec::new();
                for kind in kinds.as_slice() {
                    match kind {
                        AnyKind::Node(kind) => of_nodes.push(kind.name()),
                        AnyKind::Service(kind) => self.keys.kinds.push(*kind),
                    }
                }
                // The validation knows which of these kinds need a duration.
                self.needs_no_lasting = of_nodes.is_empty();
                match (kinds, &of_nodes[..]) {
                    (OneOrMany::One(_), [name]) => json!(name),
                    _ => json!(of_nodes),
                }
            }
        };
        seed.deserialize(value).map_err(A::Error::custom)
    }
}
