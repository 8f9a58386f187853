//! The states of the servers stay the same in these tests. Only their traffic matters.

use super::super::testing::{State, connect, packet, session};
use super::*;
use crate::replica::traffic::show;
use crate::zab::Settings;
use std::sync::Arc;

const LEADER: usize = 0;
const FOLLOWER: usize = 1;
const CLIENT: usize = 2;

struct Run {
    invariant: LiveSessions,
    nodes: [Option<Peer>; 2],
    now: Time,
}

fn send(to: usize, message: Message) -> Effect<Peer> {
    Effect::SendEager { to: NodeId::from_index(to), message }
}

fn ping() -> Message {
    Message::Quorum(packet(None))
}

fn report() -> Message {
    Message::Sessions(vec![session(CLIENT)])
}

impl Run {
    /// A leader with a follower that is up to date.
    fn new() -> Run {
        let nodes = [State::new().leader(1).peer(), State::new().peer()];
        let mut run = Run { invariant: LiveSessions::default(), nodes, now: Time::ZERO };
        let up_to_date = Message::Quorum(packet(Some((1, QuorumMessage::UpToDate(Zxid::ZERO)))));
        run.tick(Vec::new()).unwrap();
        run.receive(FOLLOWER, LEADER, &ping(), &[send(FOLLOWER, up_to_date.clone())]).unwrap();
        run.receive(LEADER, FOLLOWER, &up_to_date, &[send(LEADER, ping())]).unwrap();
        run
    }

    fn receive(
        &mut self,
        from: usize,
        to: usize,
        message: &Message,
        effects: &[Effect<Peer>],
    ) -> Result<(), String> {
        let input = Input::Message { from: NodeId::from_index(from), message };
        show(&mut self.invariant, (&self.nodes, self.now), (to, input), effects)
    }

    fn tick(&mut self, mut effects: Vec<Effect<Peer>>) -> Result<(), String> {
        effects
            .push(Effect::SetTimer { timer: Timer::Tick, after: Settings::default().heartbeat() });
        let event = (LEADER, Input::Timer(Timer::Tick));
        show(&mut self.invariant, (&self.nodes, self.now), event, &effects)
    }

    fn hear_client(&mut self, server: usize) {
        let (message, answer) =
            (Message::Client(packet(Some((1, connect(CLIENT))))), Message::Client(packet(None)));
        self.receive(CLIENT, server, &message, &[send(CLIENT, answer)]).unwrap();
    }

    /// Lets two session timeouts pass, in which the leader hears from its follower all the time.
    fn wait(&mut self, mut each_heartbeat: impl FnMut(&mut Run) -> Vec<Effect<Peer>>) {
        let settings = Settings::default();
        for _ in 0..2 * settings.session_ms / settings.heartbeat_ms {
            self.now += settings.heartbeat();
            self.receive(FOLLOWER, LEADER, &ping(), &[]).unwrap();
            let effects = each_heartbeat(self);
            self.tick(effects).unwrap();
        }
    }

    fn close(&mut self) -> Result<(), String> {
        let txn = Txn::Znodes { session: session(CLIENT), number: 0, change: Change::Close };
        let record = Record::Txn(Zxid { epoch: 1, counter: 1 }, Arc::new(txn));
        self.tick(vec![send(FOLLOWER, ping()), Effect::Append(record)])
    }
}

#[track_caller]
fn assert_violated(result: Result<(), String>, expected: &str) {
    let what = result.unwrap_err();
    assert!(what.contains(expected), "{what}");
}

#[test]
fn a_leader_may_close_a_session_only_after_a_timeout_without_news() {
    assert_violated(Run::new().close(), "it has led for less");
    let mut run = Run::new();
    run.hear_client(LEADER);
    run.wait(|_| Vec::new());
    assert_eq!(run.close(), Ok(()));
    run.hear_client(LEADER);
    assert_violated(run.close(), "it has heard from the client");
    run.receive(FOLLOWER, LEADER, &report(), &[]).unwrap();
    assert_violated(run.close(), "a follower has reported the client");
}

#[test]
fn lost_reports_excuse_the_end_of_a_live_session_but_missing_pings_do_not() {
    let close = |pings: usize| {
        let mut run = Run::new();
        run.wait(|run| {
            run.hear_client(FOLLOWER);
            vec![send(FOLLOWER, ping()); pings]
        });
        run.close()
    };
    assert_eq!(close(1), Ok(()));
    assert_violated(close(0), "n2 hears from the client, and got no ping for");
}

#[test]
fn a_follower_must_report_a_client_to_the_leader_that_pings_it() {
    let answer = |effects: &[Effect<Peer>]| {
        let mut run = Run::new();
        run.hear_client(FOLLOWER);
        run.receive(LEADER, FOLLOWER, &ping(), effects)
    };
    assert_eq!(answer(&[send(LEADER, report())]), Ok(()));
    for effects in [&[][..], &[send(CLIENT, report())]] {
        assert_violated(answer(effects), "has not reported it to the leader");
    }
}
