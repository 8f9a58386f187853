//! Tests of the inputs and effects that invariants see.

use super::*;
use splitbrain_core::Input;
use std::cell::RefCell;
use std::rc::Rc;

/// Records the calls for node A. It objects to answers.
#[derive(Debug)]
struct Reader(bool, Rc<RefCell<Vec<String>>>);

impl Reader {
    fn record(&self, cluster: Cluster<'_, Puppet>, node: NodeId, what: &str) {
        if node == A {
            let handled = cluster.node(A).map_or(0, |puppet| puppet.seen.len());
            self.1.borrow_mut().push(format!("{handled} {what}"));
        }
    }
}

impl Invariant<Puppet> for Reader {
    fn property(&self) -> &'static str {
        "silence"
    }

    fn observe(&mut self, cluster: Cluster<'_, Puppet>, node: NodeId) -> Result<(), Violation> {
        self.record(cluster, node, "observe");
        Ok(())
    }

    fn reads_traffic(&self) -> bool {
        self.0
    }

    fn on_input(&mut self, cluster: Cluster<'_, Puppet>, node: NodeId, input: Input<'_, Puppet>) {
        self.record(cluster, node, &format!("{input:?}"));
    }

    fn on_effects(
        &mut self,
        cluster: Cluster<'_, Puppet>,
        node: NodeId,
        effects: &[Effect<Puppet>],
    ) -> Result<(), Violation> {
        self.record(cluster, node, &format!("{effects:?}"));
        match effects.last() {
            Some(Effect::Complete { .. }) => self.violated(format!("{node} answers")),
            _ => Ok(()),
        }
    }
}

fn calls(reads_traffic: bool) -> Vec<String> {
    let calls = Rc::default();
    let mut invariants: Vec<Box<dyn Invariant<Puppet>>> =
        vec![Box::new(Reader(reads_traffic, Rc::clone(&calls)))];
    let mut world = world(vec![Step::Set(1, 20), Step::Sync], vec![Step::Send(0, 7)]);
    assert_eq!(world.run_until(Time::from_secs(1), &mut invariants), Stop::Time);
    calls.take()
}

#[test]
fn an_invariant_sees_each_input_before_the_handler_and_its_effects_after_it() {
    let calls = calls(true);
    let effects = "1 [SetTimer { timer: 1, after: 20ms }, Sync(SyncId(0))]";
    assert_eq!(calls[..3], ["0 Start", effects, "1 observe"]);
    let mut inputs: Vec<&str> = calls.iter().step_by(3).map(|call| &call[2..]).collect();
    inputs.sort_unstable();
    assert_eq!(
        inputs,
        ["Message { from: n2, message: 7 }", "Start", "Synced(SyncId(0))", "Timer(1)"]
    );
    assert_eq!(calls[9..].iter().map(|call| &call[..1]).collect::<String>(), "344");
}

#[test]
fn other_invariants_see_no_traffic() {
    assert_eq!(calls(false), ["1 observe", "2 observe", "3 observe", "4 observe"]);
}

#[test]
fn a_violation_in_the_effects_ends_the_run_after_the_event() {
    let calls = Rc::default();
    let mut invariants: Vec<Box<dyn Invariant<Puppet>>> =
        vec![Box::new(Reader(true, Rc::clone(&calls)))];
    let mut world = world(vec![], vec![]);
    run(&mut world, 1);
    world.invoke(ProcessId(0), A, vec![5]);
    let Stop::Violation(violation) = world.run_until(Time::from_secs(1), &mut invariants) else {
        panic!("the answer was not noticed");
    };
    assert_eq!(violation.to_string(), "silence: n1 answers");
    let calls = calls.take();
    assert_eq!(calls[0], "1 Operation { id: OpId(0), op: [5] }");
    assert_eq!(calls[2..], ["1 observe"]);
}
