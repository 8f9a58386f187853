//! Puts a stale read into a long history with many timeouts. A search would have to try all orders
//! of the operations before it.

use splitbrain_check::generate::{Load, executed};
use splitbrain_check::models::cas_register::{CasRegister, Op, Ret};
use splitbrain_check::{Budget, Counterexample, History, ProcessId, Verdict, What, check};

/// A hundredth of the default.
const BUDGET: Budget = Budget { steps: 1_000_000 };

/// Returns a valid history of 1,000 operations on the values 0 to 24.
fn busy(seed: u64) -> History<Op, Ret> {
    let mut state = None;
    let op = |below: &mut dyn FnMut(u64) -> u64| {
        let [old, value] = [25, 25].map(|end| below(end).cast_signed());
        let swap = Op::CompareAndSet { expected: Some(old), value };
        [Op::Read, Op::Write(value), swap][below(3) as usize]
    };
    let load = Load { operations: 1_000, processes: 5, info_per_mille: 100 };
    executed(&load, seed, op, |op| match *op {
        Op::Read => Ret::Value(state),
        Op::Write(value) => {
            state = Some(value);
            Ret::Written
        }
        Op::CompareAndSet { expected, value } => {
            let swaps = state == expected;
            state = if swaps { Some(value) } else { state };
            Ret::Swapped(swaps)
        }
    })
}

/// Inserts operations before the event with this index. Those without an answer time out.
fn explanation(seed: u64, place: usize, operations: &[(Op, Option<Ret>)]) -> Counterexample {
    let (busy, mut history) = (busy(seed), History::new());
    let (before, after) = busy.events().split_at(place.min(busy.len()));
    for event in before {
        history.push(event.clone());
    }
    let time_ns = before[before.len() - 1].time_ns;
    for (process, (op, ret)) in (5_000..).map(ProcessId).zip(operations) {
        history.invoke(time_ns, process, *op);
        let what = ret.map_or(What::Info, What::Ok);
        history.push(splitbrain_check::Event { time_ns, process, what });
    }
    for event in after {
        history.push(event.clone());
    }
    match check(&CasRegister, &history, BUDGET).unwrap() {
        Verdict::Invalid(why) => why,
        other => panic!("seed {seed}, event {place}: {other:?}"),
    }
}

fn write(value: i64) -> (Op, Option<Ret>) {
    (Op::Write(value), Some(Ret::Written))
}

fn read(value: i64) -> (Op, Option<Ret>) {
    (Op::Read, Some(Ret::Value(Some(value))))
}

#[test]
fn a_stale_read_is_found_wherever_it_is() {
    let swap = (Op::CompareAndSet { expected: Some(70), value: 72 }, Some(Ret::Swapped(true)));
    let timeout = |value| (Op::Write(value), None);
    for (seed, place) in [(0, 700), (1, 1_300), (2, usize::MAX)] {
        for operations in [
            &[write(70), write(71), read(70)][..],
            &[write(70), write(71), swap],
            &[write(70), timeout(71), read(71), read(70)],
            &[timeout(70), read(70), write(71), read(70)],
            &[timeout(70), read(70), swap, read(70)],
        ] {
            let why = explanation(seed, place, operations);
            assert_eq!(why.blocked[0].needs, "value = 70", "{why}");
            assert!(why.operations.len() <= 3, "{why}");
        }
    }
}

#[test]
fn the_explanation_shows_that_a_timeout_had_taken_effect() {
    let operations = [(Op::Write(70), None), read(70), write(71), read(70)];
    insta::assert_snapshot!(explanation(0, usize::MAX, &operations), @r"
    no order of these operations is legal
      at first value is absent
         (no order with the 395 other writes is legal either)
      1. read -> 70 by p5001 (2.871s..2.871s)
      2. write 71 by p5002 (2.871s..2.871s)
      3. read -> 70 by p5003 (2.871s..2.871s)
    the longest legal order found is 1, 2; then value is 71, but
      3 needs value = 70, which was last true after write 70 by p5000 (2.871s.. unknown)
    ");
}
