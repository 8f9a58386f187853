//! The types of the arguments of system calls. The signature of a handler says how to read the
//! registers of its call.

use super::{Answer, Call};
use crate::machine::Machine;
use std::ops::Add;

/// A value that fits into a register. Like Linux, a narrower type ignores the upper bits.
pub(crate) trait Argument {
    fn from_register(register: u64) -> Self;
}

macro_rules! integers {
    ($($integer:ty),*) => {$(
        impl Argument for $integer {
            fn from_register(register: u64) -> $integer {
                register as $integer
            }
        }
    )*};
}

integers!(i32, u32, i64, usize);

impl Argument for u64 {
    fn from_register(register: u64) -> u64 {
        register
    }
}

/// The number of a descriptor. It may not be open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fd(pub(crate) i32);

impl Argument for Fd {
    fn from_register(register: u64) -> Fd {
        Fd(register as i32)
    }
}

impl From<u64> for Fd {
    fn from(register: u64) -> Fd {
        Fd::from_register(register)
    }
}

impl From<Fd> for u64 {
    fn from(descriptor: Fd) -> u64 {
        descriptor.0 as u64
    }
}

/// An address in the memory of the caller. It may be invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pointer(pub(crate) u64);

impl Argument for Pointer {
    fn from_register(register: u64) -> Pointer {
        Pointer(register)
    }
}

/// The null pointer is `None`.
impl Argument for Option<Pointer> {
    fn from_register(register: u64) -> Option<Pointer> {
        (register != 0).then_some(Pointer(register))
    }
}

impl Add<u64> for Pointer {
    type Output = Pointer;

    fn add(self, bytes: u64) -> Pointer {
        Pointer(self.0.wrapping_add(bytes))
    }
}

impl From<Pointer> for u64 {
    fn from(pointer: Pointer) -> u64 {
        pointer.0
    }
}

/// A set of bits such as `O_CLOEXEC`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Flags(pub(crate) i32);

impl Flags {
    /// Returns whether any of these bits is set.
    pub(crate) fn has(self, bits: i32) -> bool {
        self.0 & bits != 0
    }

    /// Fails with `EINVAL` if another bit than these is set.
    pub(crate) fn only(self, known: i32) -> super::SysResult<Flags> {
        if self.has(!known) { super::fail(libc::EINVAL) } else { Ok(self) }
    }
}

impl Argument for Flags {
    fn from_register(register: u64) -> Flags {
        Flags(register as i32)
    }
}

impl From<Flags> for u64 {
    fn from(flags: Flags) -> u64 {
        u64::from(flags.0 as u32)
    }
}

/// A function that takes the machine, the call, and the first arguments of the call.
pub(crate) trait Handler<Arguments> {
    fn run(self, machine: &mut Machine, call: &Call) -> Answer;
}

macro_rules! handlers {
    ($(($($argument:ident $index:literal),*))*) => {$(
        impl<Function, $($argument: Argument),*> Handler<($($argument,)*)> for Function
        where
            Function: FnOnce(&mut Machine, &Call, $($argument),*) -> Answer,
        {
            fn run(self, machine: &mut Machine, call: &Call) -> Answer {
                self(machine, call, $($argument::from_register(call.arguments[$index])),*)
            }
        }
    )*};
}

handlers! {
    (A 0)
    (A 0, B 1)
    (A 0, B 1, C 2)
    (A 0, B 1, C 2, D 3)
    (A 0, B 1, C 2, D 3, E 4)
    (A 0, B 1, C 2, D 3, E 4, F 5)
}

impl Machine {
    /// Answers a call with a method, or with a closure that names the types of its arguments.
    pub(super) fn handle<A>(&mut self, call: &Call, handler: impl Handler<A>) -> Answer {
        handler.run(self, call)
    }
}
