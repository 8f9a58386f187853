//! The control messages of cmsg(3).

use crate::machine::credentials::NOBODY;
use crate::machine::objects::ObjectId;
use splitbrain::Time;
use std::os::fd::OwnedFd;
use std::rc::Rc;

/// A `ucred`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) pid: i32,
    pub(crate) user: u32,
    pub(crate) group: u32,
}

impl Identity {
    /// The sender of a message, if neither socket had `SO_PASSCRED`.
    pub(crate) const UNKNOWN: Identity = Identity { pid: 0, user: NOBODY, group: NOBODY };

    /// The peer of a socket that has none.
    pub(super) const NONE: Identity = Identity { pid: 0, user: u32::MAX, group: u32::MAX };

    pub(super) fn bytes(self) -> Vec<u8> {
        [self.pid as u32, self.user, self.group].map(u32::to_le_bytes).concat()
    }
}

/// A descriptor on its way. A file on the simulated disk has both parts.
#[derive(Clone, Debug)]
pub(crate) struct Right {
    pub(crate) object: Option<ObjectId>,
    pub(crate) file: Option<Rc<OwnedFd>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RawControl {
    pub(crate) level: i32,
    pub(crate) kind: i32,
    pub(crate) bytes: Vec<u8>,
}

#[derive(Clone, Debug)]
pub(crate) enum Control {
    Raw(RawControl),
    Rights(Vec<Right>),
    /// The time of arrival, for `SCM_TIMESTAMP` or `SCM_TIMESTAMPNS`.
    Arrival {
        kind: i32,
        at: Time,
    },
}

impl Control {
    pub(super) fn raw(level: i32, kind: i32, bytes: &[u8]) -> Control {
        Control::Raw(RawControl { level, kind, bytes: bytes.to_vec() })
    }

    pub(super) fn int(level: i32, kind: i32, value: impl Into<i32>) -> Control {
        Control::raw(level, kind, &value.into().to_le_bytes())
    }
}
