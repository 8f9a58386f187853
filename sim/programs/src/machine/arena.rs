//! Storage for the things of a machine that refer to each other.

use std::cmp::Ordering;
use std::fmt;
use std::marker::PhantomData;
use std::ops::{Index, IndexMut};

/// The ID of a value in an [`Arena`]. IDs are never used again, so a packet or a timer that
/// outlives its socket finds nothing.
pub(crate) struct Id<T>(u32, PhantomData<fn(T)>);

// Derived implementations would require the same traits of `T`.
impl<T> Clone for Id<T> {
    fn clone(&self) -> Self {
        *self
    }
}
impl<T> Copy for Id<T> {}
impl<T> PartialEq for Id<T> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}
impl<T> Eq for Id<T> {}
impl<T> PartialOrd for Id<T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
impl<T> Ord for Id<T> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.cmp(&other.0)
    }
}
impl<T> fmt::Debug for Id<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{}", self.0)
    }
}

impl<T> Id<T> {
    /// No other ID is smaller.
    pub(crate) const FIRST: Id<T> = Id(0, PhantomData);

    pub(crate) fn number(self) -> u32 {
        self.0
    }
}

#[derive(Clone)]
pub(crate) struct Arena<T>(Vec<Option<Box<T>>>);

impl<T> Default for Arena<T> {
    fn default() -> Self {
        Arena(Vec::new())
    }
}

impl<T> Arena<T> {
    pub(crate) fn insert(&mut self, value: T) -> Id<T> {
        self.0.push(Some(Box::new(value)));
        Id(self.0.len() as u32 - 1, PhantomData)
    }

    pub(crate) fn remove(&mut self, id: Id<T>) -> Option<T> {
        self.0[id.0 as usize].take().map(|value| *value)
    }

    pub(crate) fn get(&self, id: Id<T>) -> Option<&T> {
        self.0[id.0 as usize].as_deref()
    }

    pub(crate) fn get_mut(&mut self, id: Id<T>) -> Option<&mut T> {
        self.0[id.0 as usize].as_deref_mut()
    }

    /// Returns the IDs of the values that match. It visits all IDs, so it is for rare events.
    pub(crate) fn find_all(&self, matches: impl Fn(&T) -> bool) -> Vec<Id<T>> {
        let found = (0..).zip(&self.0).filter(|(_, slot)| slot.as_deref().is_some_and(&matches));
        found.map(|(index, _)| Id(index, PhantomData)).collect()
    }
}

impl<T> Index<Id<T>> for Arena<T> {
    type Output = T;

    #[track_caller]
    fn index(&self, id: Id<T>) -> &T {
        self.get(id).expect("the value exists")
    }
}

impl<T> IndexMut<Id<T>> for Arena<T> {
    #[track_caller]
    fn index_mut(&mut self, id: Id<T>) -> &mut T {
        self.get_mut(id).expect("the value exists")
    }
}
