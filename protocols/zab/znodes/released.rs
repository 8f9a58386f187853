//! Converts [`Action`] and [`Notice`] to the released types, and back.
//!
//! The messages, records and operations of [`Peer`](crate::zab::Peer) contain [`Call`], [`Change`]
//! and [`Watch`]. Programs match on all of these types, so none of them can get a variant. The
//! release has represented the further values by names that are not paths, and its functions return
//! these representations. Only this file knows them:
//!
//! | value | representation |
//! |---|---|
//! | a `multi` and its change | `SetData` of `multi:`, with the steps in JSON |
//! | a persistent watch | a watch of `persistent:/a` or `recursive:/a` |
//! | its event | a watch such as `created:1.7:/a/b` |

use super::action::{Action, Notice};
use super::call::{Call, Path, Watch};
use super::multi::MultiStep;
use super::persistent::{EventKind, PersistentWatch, WatchEvent};
use super::tree::Change;
use crate::zab::zxid::Zxid;
use std::sync::Arc;

const MULTI: &str = "multi:";

fn encode(steps: &[MultiStep]) -> Arc<str> {
    let json = serde_json::to_string(steps);
    json.unwrap_or_else(|error| unreachable!("steps contain no maps: {error}")).into()
}

fn decode(path: &str, data: &str) -> Option<Vec<MultiStep>> {
    (path == MULTI).then(|| serde_json::from_str(data).ok())?
}

fn name(watch: &PersistentWatch) -> Path {
    let tag = if watch.recursive { "recursive" } else { "persistent" };
    format!("{tag}:{}", watch.path).into()
}

fn named(name: &str) -> Option<PersistentWatch> {
    let recursive = name.strip_prefix("recursive:");
    let path = recursive.or_else(|| name.strip_prefix("persistent:"))?;
    Some(PersistentWatch { path: path.into(), recursive: recursive.is_some() })
}

impl From<Action> for Call {
    fn from(action: Action) -> Call {
        match action {
            Action::Multi(steps) => Call::multi(&steps),
            Action::AddWatch(watch) => Call::add_watch(&watch),
            Action::RemoveWatch(watch) => Call::remove_watch(&watch),
            Action::Call(call) => call,
        }
    }
}

impl From<&Call> for Action {
    fn from(call: &Call) -> Action {
        let action = match call {
            Call::GetData { path, watch: true } => named(path).map(Action::AddWatch),
            Call::GetData { path, watch: false } => named(path).map(Action::RemoveWatch),
            _ => call.multi_steps().map(Action::Multi),
        };
        action.unwrap_or_else(|| Action::Call(call.clone()))
    }
}

impl From<Notice> for Watch {
    fn from(notice: Notice) -> Watch {
        match notice {
            Notice::Triggered(watch) => watch,
            Notice::Changed(WatchEvent { kind, path, zxid }) => {
                Watch::Data(format!("{}:{zxid}:{path}", kind.name()).into())
            }
        }
    }
}

impl From<&Watch> for Notice {
    fn from(watch: &Watch) -> Notice {
        watch.event().map_or_else(|| Notice::Triggered(watch.clone()), Notice::Changed)
    }
}

impl Call {
    /// Converts an [`Action::Multi`].
    pub fn multi(steps: &[MultiStep]) -> Call {
        Call::SetData { path: MULTI.into(), data: encode(steps), version: None }
    }

    /// The steps, if this call is an [`Action::Multi`].
    pub fn multi_steps(&self) -> Option<Vec<MultiStep>> {
        let Call::SetData { path, data, .. } = self else { return None };
        decode(path, data)
    }

    /// Converts an [`Action::AddWatch`].
    pub fn add_watch(watch: &PersistentWatch) -> Call {
        Call::GetData { path: name(watch), watch: true }
    }

    /// Converts an [`Action::RemoveWatch`].
    pub fn remove_watch(watch: &PersistentWatch) -> Call {
        Call::GetData { path: name(watch), watch: false }
    }

    /// The persistent watch that this call removes.
    pub fn removed_watch(&self) -> Option<Watch> {
        let Call::GetData { path, watch: false } = self else { return None };
        named(path).map(|_| Watch::Data(path.clone()))
    }
}

impl Change {
    pub(super) fn multi(steps: &[MultiStep]) -> Change {
        Change::SetData { path: MULTI.into(), data: encode(steps), version: 0 }
    }

    /// The steps, if this is the change of a successful [`Action::Multi`]. Sequential znodes have
    /// their final paths.
    pub fn multi_steps(&self) -> Option<Vec<MultiStep>> {
        let Change::SetData { path, data, .. } = self else { return None };
        decode(path, data)
    }
}

impl Watch {
    /// The persistent watch, if this is one.
    pub fn persistent(&self) -> Option<PersistentWatch> {
        if let Watch::Data(name) = self { named(name) } else { None }
    }

    /// The change, if this is a [`Notice::Changed`].
    pub fn event(&self) -> Option<WatchEvent> {
        use EventKind::{ChildrenChanged, Created, DataChanged, Deleted};
        let Watch::Data(name) = self else { return None };
        let (tag, rest) = name.split_once(':')?;
        let mut kinds = [Created, Deleted, DataChanged, ChildrenChanged].into_iter();
        let kind = kinds.find(|kind| kind.name() == tag)?;
        let (zxid, path) = rest.split_once(':')?;
        let (epoch, counter) = zxid.split_once('.')?;
        let zxid = Zxid { epoch: epoch.parse().ok()?, counter: counter.parse().ok()? };
        Some(WatchEvent { kind, path: path.into(), zxid })
    }
}

/// Stores calls as actions. A file may also contain the representations of the release.
pub(in crate::zab) mod as_actions {
    use super::{Action, Call};
    use serde::{Deserialize, Deserializer, Serializer};

    pub(in crate::zab) fn serialize<S: Serializer>(
        calls: &[Call],
        to: S,
    ) -> Result<S::Ok, S::Error> {
        to.collect_seq(calls.iter().map(|call| {
            // Other JSON for the same steps has another size, and a replay must repeat that size.
            let action = Action::from(call);
            if Call::from(action.clone()) == *call { action } else { Action::Call(call.clone()) }
        }))
    }

    pub(in crate::zab) fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<Vec<Call>, D::Error> {
        Ok(Vec::<Action>::deserialize(from)?.into_iter().map(Call::from).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zab::Op;

    #[test]
    fn files_contain_actions_and_files_of_the_release_still_open() {
        let watch = PersistentWatch { path: "/a".into(), recursive: true };
        let check = MultiStep::Check { path: "/a".into(), version: None };
        let op = Op::actions([
            Action::Multi(vec![check]),
            Action::AddWatch(watch.clone()),
            Action::RemoveWatch(watch),
            Action::Call(Call::Sync),
        ]);
        let current = concat!(
            r#"[{"multi":[{"check":{"path":"/a","version":null}}]},"#,
            r#"{"add-watch":{"path":"/a","recursive":true}},"#,
            r#"{"remove-watch":{"path":"/a","recursive":true}},"sync"]"#
        );
        let released = r#"[
            {"set-data":{"path":"multi:","data":"[{\"check\":{\"path\":\"/a\",\"version\":null}}]"}},
            {"get-data":{"path":"recursive:/a","watch":true}},
            {"get-data":{"path":"recursive:/a","watch":false}},"sync"]"#;
        assert_eq!(serde_json::to_string(&op).unwrap(), current);
        for json in [current, released] {
            assert_eq!(serde_json::from_str::<Op>(json).unwrap(), op);
        }
        assert!(format!("{op:?}").starts_with("Calls([Multi([Check {"), "{op:?}");
    }

    #[test]
    fn a_stored_call_keeps_its_size() {
        let op = Op::Calls(vec![Call::SetData {
            path: MULTI.into(),
            data: "[ ]".into(),
            version: None,
        }]);
        assert_eq!(serde_json::from_str::<Op>(&serde_json::to_string(&op).unwrap()).unwrap(), op);
    }

    #[test]
    fn a_notice_survives_its_conversion() {
        let zxid = Zxid { epoch: 2, counter: 7 };
        let event = WatchEvent { kind: EventKind::DataChanged, path: "/a:b".into(), zxid };
        for notice in [Notice::Changed(event), Notice::Triggered(Watch::Data("/a:1.2:b".into()))] {
            assert_eq!(Notice::from(&Watch::from(notice.clone())), notice);
        }
    }
}
