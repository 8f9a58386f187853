//! A model whose operations and states are numbers.
//!
//! The search, and everything that explains its result, only sees this interface. So it is compiled
//! once, and not again for each model.

use super::memory::Interned;
use crate::entry::Entry;
use crate::{Effect, Model};
use rustc_hash::FxHashMap;
use std::cell::RefCell;
use std::fmt;

/// A model with numbered states and *kinds* of operations. Operations of one kind are equal and
/// have equal answers.
pub trait Machine {
    /// Returns the properties of each kind.
    fn kinds(&self) -> &[Kind];

    /// Returns how many states have been numbered so far.
    fn state_count(&self) -> usize;

    /// Returns the state after an operation of this kind, if it is legal in `state`.
    fn step(&self, state: u32, kind: u32) -> Option<Next>;

    /// Returns whether an operation of this kind is legal in `state`.
    fn is_legal(&self, state: u32, kind: u32) -> bool;

    /// Returns whether an operation of this kind leads from `state` to `next`, or `None` if it is
    /// not legal.
    fn leads_to(&self, state: u32, kind: u32, next: u32) -> Option<bool>;

    /// Returns whether an operation of this kind changes `state`, and `then` is legal after it.
    fn makes_legal(&self, state: u32, kind: u32, then: u32) -> bool;

    /// See [`Model::state_after`].
    fn state_after(&self, _kind: u32) -> Option<u32> {
        None
    }

    /// See [`Model::can_grow`]. Returns `true` for an operation without an answer.
    fn can_grow(&self, state: u32, read: u32) -> bool;

    /// Returns what [`Machine::can_grow`] returns for the state after `write`, which overwrites
    /// every state.
    fn can_grow_after(&self, write: u32, read: u32) -> bool;

    /// Describes the state that an operation of this kind needs. Empty if the answer is unknown.
    fn needs(&self, kind: u32) -> String;

    /// Describes a state of the key with this index, or of all keys.
    fn describe_state(&self, key: Option<usize>, state: u32) -> String;
}

/// A state after an operation.
#[derive(Clone, Copy, Debug)]
pub struct Next {
    /// The number of the state.
    pub state: u32,
    /// The memory that it takes: see [`Model::heap_bytes`].
    pub heap_bytes: usize,
}

/// The properties of all operations of one kind.
#[derive(Clone, Copy, Debug)]
pub struct Kind {
    /// See [`Model::is_read_only`].
    pub is_read_only: bool,
    /// Whether the answer is known.
    pub is_answered: bool,
    /// See [`Model::effect`].
    pub effect: Effect<()>,
}

/// An operation of a search.
#[derive(Clone, Copy, Debug)]
pub(super) struct Item {
    pub(super) kind: u32,
    /// As in [`Entry`].
    pub(super) called: u32,
    pub(super) returned: Option<u32>,
    pub(super) id: u32,
    /// Operations of unknown outcome are interchangeable if they have the same class. `None` if
    /// only operations of the same kind are known to be interchangeable.
    pub(super) class: Option<u32>,
}

/// An operation with its answer, if that is known.
type Call<'a, M> = (&'a <M as Model>::Op, Option<&'a <M as Model>::Ret>);

/// The [`Machine`] of a model and some operations.
pub struct Numbered<'a, M: Model> {
    model: &'a M,
    keys: Vec<&'a M::Key>,
    kinds: Vec<Kind>,
    /// An operation of each kind.
    calls: Vec<Call<'a, M>>,
    states: RefCell<Interned<M::State>>,
}

impl<M: Model> fmt::Debug for Numbered<'_, M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Numbered").field("kinds", &self.kinds).finish_non_exhaustive()
    }
}

/// Maps operations with their answers to the numbers of their kinds.
type KindNumbers<'a, M> = FxHashMap<Call<'a, M>, u32>;

impl<'a, M: Model> Numbered<'a, M> {
    fn without_kinds(model: &'a M, keys: Vec<&'a M::Key>) -> Self {
        Numbered { model, keys, kinds: Vec::new(), calls: Vec::new(), states: RefCell::default() }
    }

    /// Numbers the kinds of these operations, and returns the kind of each.
    pub fn new(
        model: &'a M,
        keys: Vec<&'a M::Key>,
        operations: &mut dyn Iterator<Item = Call<'a, M>>,
    ) -> (Self, Vec<u32>) {
        let mut numbered = Numbered::without_kinds(model, keys);
        let mut numbers = KindNumbers::<M>::default();
        let kinds = operations.map(|call| numbered.kind(&mut numbers, call)).collect();
        (numbered, kinds)
    }

    /// Numbers the kinds of these entries, and converts each entry to an [`Item`].
    pub(super) fn of_entries(
        model: &'a M,
        keys: Vec<&'a M::Key>,
        entries: &[Entry<'a, M>],
    ) -> (Self, Vec<Item>) {
        let mut numbered = Numbered::without_kinds(model, keys);
        let mut numbers = KindNumbers::<M>::default();
        let mut items = Vec::with_capacity(entries.len());
        for entry in entries {
            let kind = numbered.kind(&mut numbers, (entry.op, entry.ret));
            let Entry { called, returned, id, .. } = *entry;
            items.push(Item { kind, called, returned, id, class: None });
        }
        (numbered, items)
    }

    fn kind(&mut self, numbers: &mut KindNumbers<'a, M>, (op, ret): Call<'a, M>) -> u32 {
        let next = self.kinds.len() as u32;
        let kind = *numbers.entry((op, ret)).or_insert(next);
        if kind == next {
            self.calls.push((op, ret));
            self.kinds.push(Kind {
                is_read_only: self.model.is_read_only(op, ret),
                is_answered: ret.is_some(),
                effect: match self.model.effect(op) {
                    Effect::Builds => Effect::Builds,
                    Effect::Overwrites(_) => Effect::Overwrites(()),
                    Effect::Other => Effect::Other,
                },
            });
        }
        kind
    }

    /// Returns the number of a state.
    pub fn state(&self, state: M::State) -> u32 {
        self.states.borrow_mut().intern(state)
    }
}

impl<M: Model> Machine for Numbered<'_, M> {
    fn kinds(&self) -> &[Kind] {
        &self.kinds
    }

    fn state_count(&self) -> usize {
        self.states.borrow().len()
    }

    fn step(&self, state: u32, kind: u32) -> Option<Next> {
        let (op, ret) = self.calls[kind as usize];
        let mut states = self.states.borrow_mut();
        let next = self.model.step(states.get(state), op, ret)?;
        let heap_bytes = self.model.heap_bytes(&next);
        Some(Next { state: states.intern(next), heap_bytes })
    }

    fn is_legal(&self, state: u32, kind: u32) -> bool {
        let (op, ret) = self.calls[kind as usize];
        self.model.step(self.states.borrow().get(state), op, ret).is_some()
    }

    fn leads_to(&self, state: u32, kind: u32, next: u32) -> Option<bool> {
        let (op, ret) = self.calls[kind as usize];
        let states = self.states.borrow();
        let after = self.model.step(states.get(state), op, ret)?;
        Some(after == *states.get(next))
    }

    fn makes_legal(&self, state: u32, kind: u32, then: u32) -> bool {
        let (op, ret) = self.calls[kind as usize];
        let states = self.states.borrow();
        let Some(next) = self.model.step(states.get(state), op, ret) else {
            return false;
        };
        let (op, ret) = self.calls[then as usize];
        next != *states.get(state) && self.model.step(&next, op, ret).is_some()
    }

    fn state_after(&self, kind: u32) -> Option<u32> {
        let (op, ret) = self.calls[kind as usize];
        self.model.state_after(op, ret).map(|state| self.state(state))
    }

    fn can_grow(&self, state: u32, read: u32) -> bool {
        let (op, ret) = self.calls[read as usize];
        ret.is_none_or(|ret| self.model.can_grow(self.states.borrow().get(state), op, ret))
    }

    fn can_grow_after(&self, write: u32, read: u32) -> bool {
        let (op, ret) = self.calls[read as usize];
        match (self.model.effect(self.calls[write as usize].0), ret) {
            (Effect::Overwrites(state), Some(ret)) => self.model.can_grow(&state, op, ret),
            _ => true,
        }
    }

    fn needs(&self, kind: u32) -> String {
        let (op, ret) = self.calls[kind as usize];
        ret.map_or_else(String::new, |ret| self.model.needs(op, ret))
    }

    fn describe_state(&self, key: Option<usize>, state: u32) -> String {
        let key = key.map(|key| self.keys[key]);
        self.model.describe_state(key, self.states.borrow().get(state))
    }
}
