//! Compares the windows with the search, on short histories in which some answers are wrong.

use super::{Stop, look};
use crate::Model;
use crate::entry::entries_of;
use crate::generate::{Load, SplitMix, executed};
use crate::linearizable::machine::{Machine, Numbered};
use crate::linearizable::search::{Progress, Search};
use crate::models::started::Started;
use crate::models::{cas_register, counter, key_value, list_append, set, strings};
use std::rc::Rc;

type Below<'a> = &'a mut dyn FnMut(u64) -> u64;

/// `answer` returns the right answer in a state. A wrong answer is that of an earlier state.
fn compare<M: Model<Op: Clone + std::fmt::Debug, Ret: Clone + std::fmt::Debug>>(
    model: &M,
    op: fn(Below<'_>) -> M::Op,
    answer: fn(&M::State, &M::Op) -> M::Ret,
) {
    const STEPS: u64 = 100_000;
    let (mut found, mut valid) = (0, 0);
    for seed in 0..500 {
        let mut random = SplitMix(seed);
        let mut states = vec![model.initial()];
        let load = Load { operations: 12, processes: 1 + seed as usize % 3, info_per_mille: 150 };
        let history = executed(&load, seed, op, |op| {
            let now = states[states.len() - 1].clone();
            let seen =
                if random.below(4) == 0 { &states[random.index(states.len())] } else { &now };
            let ret = answer(seen, op);
            states.extend(model.step(&now, op, None));
            ret
        });
        let entries = entries_of::<M>(&history).unwrap();
        let (machine, items) = Numbered::of_entries(model, Vec::new(), &entries);
        let start = machine.state(model.initial());
        let machine: Rc<dyn Machine> = Rc::new(machine);
        let progress = Search::new(&machine, &items, start).run(STEPS);
        let is_found = matches!(look(&*machine, &items, STEPS / 5), Err(Stop::Found(_)));
        assert!(!is_found || progress == Progress::Invalid, "{history:?}");
        found += usize::from(is_found);
        valid += usize::from(progress == Progress::Valid);
    }
    assert!(found > 25 && valid > 100, "{found} contradictions, {valid} valid");
}

#[test]
fn a_contradiction_in_a_register_is_certain() {
    use cas_register::{CasRegister, Op, Ret};
    compare(
        &CasRegister,
        |below| {
            let [old, value] = [5, 5].map(|end| below(end).cast_signed());
            let swap = Op::CompareAndSet { expected: Some(old), value };
            [Op::Read, Op::Read, Op::Write(value), swap][below(4) as usize]
        },
        |state, op| match op {
            Op::Read => Ret::Value(*state),
            Op::Write(_) => Ret::Written,
            Op::CompareAndSet { expected, .. } => Ret::Swapped(state == expected),
        },
    );
}

#[test]
fn a_contradiction_in_a_store_is_certain() {
    use key_value::{KeyValue, Op, Ret, Value};
    fn op(below: Below<'_>) -> Op {
        let (key, value): (_, Value) = ("x".into(), ["", "a", "b"][below(3) as usize].into());
        match below(12) {
            0 => Op::Delete { key },
            1 => Op::CompareAndSet { key, expected: (below(2) == 0).then(|| "a".into()), value },
            2 | 3 => Op::Put { key, value },
            4..7 => Op::Append { key, value },
            _ => Op::Get { key },
        }
    }
    let answer = |state: &Option<Value>, op: &Op| match op {
        Op::Get { .. } => Ret::Value(state.clone()),
        Op::Delete { .. } => Ret::Deleted(state.is_some()),
        Op::CompareAndSet { expected, .. } => Ret::Swapped(state == expected),
        Op::Put { .. } | Op::Append { .. } => Ret::Written,
    };
    compare(&KeyValue, op, answer);
    compare(&Started { initial: Some("".into()) }, op, answer);
}

#[test]
fn a_contradiction_in_a_growing_state_is_certain() {
    compare(
        &strings::Strings,
        |below| {
            let (key, value) = ("x".into(), below(3).to_string().into());
            match below(6) {
                0 => strings::Op::Put { key, value },
                1 | 2 => strings::Op::Append { key, value },
                _ => strings::Op::Get { key },
            }
        },
        |state, op| match op {
            strings::Op::Get { .. } => strings::Ret::Value(state.clone()),
            _ => strings::Ret::Written,
        },
    );
    compare(
        &list_append::ListAppend,
        |below| match below(6).cast_signed() {
            value @ 0..3 => list_append::Op::Append { key: "x".into(), value },
            _ => list_append::Op::Read { key: "x".into() },
        },
        |state, op| list_append::Ret {
            values: matches!(op, list_append::Op::Read { .. }).then(|| state.clone()),
        },
    );
    compare(
        &counter::Counter,
        |below| match below(16).cast_signed() {
            0 => counter::Op::Add(-1),
            value @ 1..8 => counter::Op::Add(value % 3),
            _ => counter::Op::Read,
        },
        |state, op| counter::Ret { value: (*op == counter::Op::Read).then_some(*state as i64) },
    );
    compare(
        &set::Set,
        |below| match below(12).cast_signed() {
            0 => set::Op::Remove(1),
            value @ 1..6 => set::Op::Add(value),
            _ => set::Op::Read,
        },
        |state, op| match op {
            set::Op::Read => set::Ret::Values(state.iter().copied().collect()),
            _ => set::Ret::Done,
        },
    );
}
