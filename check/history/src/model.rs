//! Sequential specifications: what a system should do.

use crate::object::{Action, Object};
use std::fmt::Display;
use std::hash::Hash;

/// A sequential specification: a state machine that executes one operation after another.
///
/// A model needs its types, [`initial`](Model::initial) and [`step`](Model::step). The other
/// methods have defaults that are always right. Three of them ([`describe`](Model::describe),
/// [`needs`](Model::needs) and [`describe_state`](Model::describe_state)) make explanations
/// readable, and the rest make checks faster.
///
/// Operations whose [footprints](Model::footprint) have no key in common must not influence each
/// other. Linearizability is local (Herlihy & Wing 1990). So keys are checked separately, unless an
/// operation touches several of them.
pub trait Model {
    /// An operation, as invoked. Equal operations do the same in the same state.
    type Op: Eq + Hash;
    /// An answer.
    type Ret: Eq + Hash;
    /// The state of the keys that are checked together. Equal states behave in the same way from
    /// then on.
    type State: Clone + Eq + Hash;
    /// A part of the system. A model without parts uses [`Infallible`](std::convert::Infallible).
    type Key: Ord + Display;

    /// Returns the state before the first operation. It is the same for every group of keys that
    /// are checked together.
    fn initial(&self) -> Self::State;

    /// Returns the keys that `op` reads or may write. Equal operations have equal footprints.
    ///
    /// [`Footprint::Whole`] is always right, but slower. If one operation has it, all must have it.
    fn footprint<'a>(&self, _op: &'a Self::Op) -> Footprint<'a, Self::Key> {
        Footprint::Whole
    }

    /// Returns the state after `op` answered `ret` in `state`, or `None` if that answer is
    /// impossible there. Without `ret` the answer is unknown: returns the state after `op`,
    /// whatever it answers.
    fn step(
        &self,
        state: &Self::State,
        op: &Self::Op,
        ret: Option<&Self::Ret>,
    ) -> Option<Self::State>;

    /// Does what [`step`](Model::step) does, but changes `state` in place. If the answer is
    /// impossible, returns `false` and leaves the state as it is.
    ///
    /// Implement it if states can become large: the default copies the state.
    fn apply(&self, state: &mut Self::State, op: &Self::Op, ret: Option<&Self::Ret>) -> bool {
        match self.step(state, op, ret) {
            Some(next) => {
                *state = next;
                true
            }
            None => false,
        }
    }

    /// Returns whether `op` never changes the state if it answers `ret`. If the answer is unknown,
    /// returns whether `op` never changes the state, whatever it answers.
    ///
    /// `false` is always right, but slower.
    fn is_read_only(&self, _op: &Self::Op, _ret: Option<&Self::Ret>) -> bool {
        false
    }

    /// Returns the effect of `op` on every state. With it, the search skips states that the next
    /// read cannot have seen.
    ///
    /// [`Effect::Other`] is always right, but slower.
    fn effect(&self, _op: &Self::Op) -> Effect<Self::State> {
        Effect::Other
    }

    /// Returns the state after `op` answered `ret`, if it is the same in every state that allows
    /// this answer: a write or a read of a register determines it. With it, the checker finds a
    /// stale read without ordering the operations before it.
    ///
    /// `None` is always right, but slower.
    fn state_after(&self, op: &Self::Op, _ret: Option<&Self::Ret>) -> Option<Self::State> {
        match self.effect(op) {
            Effect::Overwrites(state) => Some(state),
            Effect::Builds | Effect::Other => None,
        }
    }

    /// Returns whether the read-only `op` can answer `ret` in `state`, or after any operations that
    /// [build](Effect::Builds) on it.
    ///
    /// `true` is always right, but slower.
    fn can_grow(&self, _state: &Self::State, _op: &Self::Op, _ret: &Self::Ret) -> bool {
        true
    }

    /// Returns about how many bytes a state takes on the heap; 0 if states cannot grow. The search
    /// copies, compares and keeps states, so a large one counts as several [steps](crate::Budget).
    fn heap_bytes(&self, _state: &Self::State) -> usize {
        0
    }

    /// Returns the kind of object of the system, or of each key, if a [monitor](crate::monitors)
    /// can check it without a search.
    fn object(&self) -> Option<Object> {
        None
    }

    /// Returns the effect of `op` on the [object](Model::object) if it answers `ret`, or if the
    /// answer is unknown. `None` if the object has no such operation or no such answer.
    ///
    /// `None` is always right, but slower.
    fn action<'a>(&self, _op: &'a Self::Op, _ret: Option<&'a Self::Ret>) -> Option<Action<'a>> {
        None
    }

    /// Describes the operation and its answer, if that is known: `get x -> 1`.
    fn describe(&self, _op: &Self::Op, ret: Option<&Self::Ret>) -> String {
        let outcome = if ret.is_some() { "answered" } else { "unanswered" };
        format!("operation ({outcome})")
    }

    /// Describes the condition for `op` to answer `ret`: `x = 1`. Only called if the answer is
    /// known.
    fn needs(&self, _op: &Self::Op, _ret: &Self::Ret) -> String {
        "a state that allows its answer".to_owned()
    }

    /// Describes the state: `x is 2`. If every operation of the model is about one key, `key` is
    /// that key.
    fn describe_state(&self, key: Option<&Self::Key>, _state: &Self::State) -> String {
        match key {
            Some(key) => format!("{key} is in a state that the model does not describe"),
            None => "the system is in a state that the model does not describe".to_owned(),
        }
    }
}

/// How an operation that is not read-only changes the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect<S> {
    /// The operation adds to the state, as an append does. If the model also has operations that
    /// overwrite the state, an operation that builds on it must be legal in every state.
    Builds,
    /// The operation replaces every state by this one, and is legal in every state.
    Overwrites(S),
    /// Anything else.
    Other,
}

/// The parts of a system that an operation is about. They are checked together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Footprint<'a, K> {
    /// The whole system: the model cannot be split.
    Whole,
    /// One key.
    Key(&'a K),
    /// Several keys.
    Several(Vec<Touched<'a, K>>),
}

/// Keys that an operation is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Touched<'a, K> {
    /// One key.
    Key(&'a K),
    /// All keys from the first up to, but not including, the second one. Without a second key, all
    /// from the first on. Keys that no operation of the history names are ignored, because they
    /// keep their initial state.
    Range(&'a K, Option<&'a K>),
}
