use super::*;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};

const CLIENT: usize = 0;
const SERVER: usize = 1;

/// Both ends of a connection, and the segments between them.
struct Pair {
    now: Time,
    ends: [Connection; 2],
    /// With their receivers.
    flying: Vec<(usize, Segment)>,
    errors: [Option<i32>; 2],
    written: [Vec<u8>; 2],
    read: [Vec<u8>; 2],
    /// Whether a writer has found no room, and has had no [`Output::Writable`] since.
    is_waiting: [bool; 2],
}

impl Pair {
    fn new(settings: &[Settings; 2]) -> Pair {
        let mut client = Connection::connect(Time::ZERO, 1, settings[CLIENT]);
        let Some(Output::Send(syn)) = client.take_outputs().pop() else { panic!("no SYN") };
        let ends = [client, Connection::accept(Time::ZERO, 2, syn, settings[SERVER])];
        let (flying, errors, written, read, is_waiting) = Default::default();
        Pair { now: Time::ZERO, ends, flying, errors, written, read, is_waiting }
    }

    fn connected(settings: Settings) -> Pair {
        let mut pair = Pair::new(&[settings; 2]);
        pair.settle();
        pair
    }

    fn collect(&mut self) {
        for end in [CLIENT, SERVER] {
            for output in self.ends[end].take_outputs() {
                match output {
                    Output::Send(segment) => self.flying.push((1 - end, segment)),
                    Output::Ended(error) => self.errors[end] = error,
                    Output::Writable => self.is_waiting[end] = false,
                    _ => {}
                }
            }
        }
    }

    fn deliver(&mut self, index: usize) {
        let (end, segment) = self.flying.remove(index);
        self.ends[end].on_segment(self.now, segment);
        self.collect();
    }

    fn settle(&mut self) {
        self.collect();
        while !self.flying.is_empty() {
            self.deliver(0);
        }
    }

    /// Jumps to the next deadline. Returns `false` if there is none.
    fn wait(&mut self) -> bool {
        let Some(at) = self.ends.iter().filter_map(Connection::deadline).min() else {
            return false;
        };
        self.now = self.now.max(at);
        self.ends.iter_mut().for_each(|end| end.on_timer(self.now));
        self.collect();
        true
    }

    /// Loses all segments until the client is over, and returns the seconds since the start.
    fn time_of_timeout(&mut self) -> u64 {
        while !self.ends[CLIENT].state().is_over() {
            assert!(self.wait());
            self.flying.clear();
        }
        assert_eq!(self.errors[CLIENT], Some(libc::ETIMEDOUT));
        self.now.since(Time::ZERO).as_secs()
    }

    fn write(&mut self, end: usize, wanted: usize, ending: Ending) -> usize {
        let count = self.ends[end].reserve(wanted, usize::MAX);
        self.is_waiting[end] |= count < wanted;
        let start = self.written[end].len();
        self.written[end].extend((start..start + count).map(|position| (position % 251) as u8));
        if count > 0 {
            self.ends[end].write(self.now, self.written[end][start..].to_vec().into(), ending);
        }
        self.collect();
        count
    }

    fn read(&mut self, end: usize, limit: usize) -> usize {
        let bytes = self.ends[end].read(self.now, limit, false);
        self.read[end].extend(&bytes);
        self.collect();
        bytes.len()
    }

    fn states(&self) -> [State; 2] {
        self.ends.each_ref().map(Connection::state)
    }
}

fn with_buffers(bytes: usize) -> Settings {
    let (send_buffer, receive_buffer) = (BufferSize::fixed(bytes), BufferSize::fixed(bytes));
    Settings { send_buffer, receive_buffer, ..Settings::DEFAULT }
}

#[derive(Clone, Debug)]
enum Step {
    Write(usize, usize, Ending),
    Read(usize, usize),
    ShutDown(usize),
    Deliver(usize),
    Lose(usize),
    Duplicate(usize),
    Cut(usize, usize),
    Wait,
}

fn step() -> impl Strategy<Value = Step> {
    let (end, index) = (|| 0..2_usize, || 0..50_usize);
    let size = || prop_oneof![1..20_usize, 1..5000_usize];
    let ending = prop_oneof![Just(Ending::Push), Just(Ending::More)];
    prop_oneof![
        12 => (end(), size(), ending).prop_map(|(end, size, ending)| Step::Write(end, size, ending)),
        8 => (end(), size()).prop_map(|(end, size)| Step::Read(end, size)),
        1 => end().prop_map(Step::ShutDown),
        24 => index().prop_map(Step::Deliver),
        6 => index().prop_map(Step::Lose),
        3 => index().prop_map(Step::Duplicate),
        4 => (index(), size()).prop_map(|(index, size)| Step::Cut(index, size)),
        2 => Just(Step::Wait),
    ]
}

fn settings() -> impl Strategy<Value = Settings> {
    let delay = prop_oneof![Just(Delay::Never), Just(Delay::Nagle), Just(Delay::Cork)];
    (2304..20_000_usize, 76..1500_usize, delay).prop_map(|(bytes, segment_bytes, delay)| Settings {
        segment_bytes,
        delay,
        ..with_buffers(bytes)
    })
}

impl Pair {
    fn take(&mut self, step: &Step) {
        let count = self.flying.len();
        let can_write =
            |end: usize| matches!(self.states()[end], State::Established | State::CloseWait);
        match *step {
            Step::Write(end, size, ending) if can_write(end) => _ = self.write(end, size, ending),
            Step::Read(end, size) => _ = self.read(end, size),
            Step::ShutDown(end) => self.ends[end].shut_down_writing(self.now),
            // A longer silence would be a timeout.
            Step::Wait
                if self.now < Time::from_secs(15) && !self.states().contains(&State::TimeWait) =>
            {
                self.wait();
            }
            _ if count == 0 => {}
            Step::Deliver(index) => self.deliver(index % count),
            Step::Lose(index) => _ = self.flying.remove(index % count),
            Step::Duplicate(index) => self.flying.push(self.flying[index % count].clone()),
            Step::Cut(index, size) => {
                let (end, mut rest) = self.flying[index % count].clone();
                if let Body::Data(data) = &mut self.flying[index % count].1.body
                    && size < data.piece.bytes.len()
                {
                    rest.body = Body::Data(data.split_off(size));
                    self.deliver(index % count);
                    self.flying.push((end, rest));
                }
            }
            Step::Write(..) | Step::Wait => {}
        }
        self.collect();
    }
}

proptest! {
    #![proptest_config(Config {
        cases: 400,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..Config::default()
    })]

    #[test]
    fn streams_survive_any_network(
        settings in [settings(), settings()],
        steps in prop::collection::vec(step(), 0..150),
    ) {
        let mut pair = Pair::new(&settings);
        pair.collect();
        for step in &steps {
            pair.take(step);
            for end in [CLIENT, SERVER] {
                let figures = pair.ends[end].figures();
                prop_assert!(pair.written[1 - end].starts_with(&pair.read[end]));
                prop_assert!(figures.queued_bytes <= figures.send_buffer_bytes);
                prop_assert!(figures.readable_bytes <= figures.receive_buffer_bytes / 2);
            }
        }
        // The network heals. A reader that keeps up gets everything, and each writer is woken.
        loop {
            pair.settle();
            let has_read = pair.read(CLIENT, usize::MAX) + pair.read(SERVER, usize::MAX) > 0;
            if !has_read && !pair.wait() {
                break;
            }
            prop_assert!(pair.now < Time::from_secs(600));
        }
        for end in [CLIENT, SERVER] {
            prop_assert_eq!(&pair.read[end], &pair.written[1 - end]);
            prop_assert!(!pair.is_waiting[end] || pair.states()[end].is_over());
            pair.ends[end].close(pair.now);
        }
        pair.settle();
        while pair.wait() {
            pair.settle();
        }
        prop_assert_eq!((pair.states(), pair.errors), ([State::Closed; 2], [None; 2]));
    }
}

#[test]
fn the_end_that_closes_first_waits_for_a_minute() {
    let mut pair = Pair::connected(Settings::DEFAULT);
    pair.ends[SERVER].close(pair.now);
    pair.settle();
    assert_eq!(pair.states(), [State::CloseWait, State::FinWait2]);
    pair.ends[CLIENT].close(pair.now);
    pair.settle();
    assert_eq!(pair.states(), [State::Closed, State::TimeWait]);
    pair.wait();
    assert_eq!((pair.states(), pair.now), ([State::Closed; 2], Time::from_secs(60)));
}

#[test]
fn silence_ends_a_connection_after_the_times_of_linux() {
    assert_eq!(Pair::new(&[Settings::DEFAULT; 2]).time_of_timeout(), 127);
    let (idle, interval) = (Duration::from_secs(10), Duration::from_secs(2));
    let keep_alive = Some(KeepAlive { idle, interval, probes: 3 });
    assert_eq!(Pair::connected(Settings { keep_alive, ..Settings::DEFAULT }).time_of_timeout(), 16);
    for (user_timeout, seconds) in [(None, 924), (Some(Duration::from_secs(5)), 5)] {
        let mut pair = Pair::connected(Settings { user_timeout, ..Settings::DEFAULT });
        pair.write(CLIENT, 1, Ending::Push);
        assert_eq!(pair.time_of_timeout(), seconds);
    }
}

#[test]
fn a_reader_may_keep_its_window_closed_forever() {
    let mut pair = Pair::connected(with_buffers(8192));
    while pair.now < Time::from_secs(5000) {
        pair.write(CLIENT, 9000, Ending::Push);
        pair.settle();
        pair.wait();
    }
    assert_eq!((pair.written[CLIENT].len(), pair.states()), (8192 + 4096, [State::Established; 2]));
}

#[test]
fn small_writes_wait_for_an_acknowledgement_or_for_the_cork() {
    for (delay, packets) in [(Delay::Never, 3), (Delay::Nagle, 1), (Delay::Cork, 0)] {
        let mut pair = Pair::connected(Settings { delay, ..Settings::DEFAULT });
        (0..3).for_each(|_| _ = pair.write(CLIENT, 10, Ending::Push));
        assert_eq!(pair.flying.len(), packets);
        pair.settle();
        assert_eq!(pair.wait().then_some(pair.now), (packets == 0).then(|| Time::from_millis(200)));
        pair.settle();
        assert_eq!(pair.read(SERVER, 99), 30);
    }
}

#[test]
fn buffers_grow_to_their_limits_for_a_fast_reader_only() {
    for reads in [false, true] {
        let mut pair = Pair::connected(Settings::DEFAULT);
        let packet = Bytes::from(vec![0; PACKET_BYTES]);
        for _ in 0..14 {
            while let count @ 1.. = pair.ends[CLIENT].reserve(PACKET_BYTES, usize::MAX) {
                pair.ends[CLIENT].write(pair.now, packet.slice(..count), Ending::Push);
            }
            pair.settle();
            pair.ends[SERVER].read(pair.now, if reads { usize::MAX } else { 0 }, false);
        }
        let [client, server] = pair.ends.each_ref().map(Connection::figures);
        let expected = if reads { (4 << 20, 6 << 20) } else { (87_040 + (128 << 10), 128 << 10) };
        assert_eq!((client.send_buffer_bytes, server.receive_buffer_bytes), expected);
    }
}

#[test]
fn a_reset_that_overtakes_data_takes_effect_after_it() {
    let mut pair = Pair::connected(Settings::DEFAULT);
    pair.write(SERVER, 10, Ending::Push);
    pair.ends[SERVER].abort(None);
    pair.collect();
    pair.flying.reverse();
    pair.settle();
    assert_eq!((pair.read(CLIENT, 99), pair.errors[CLIENT]), (10, Some(libc::ECONNRESET)));
}

#[test]
fn a_new_connection_resets_the_old_one_with_its_addresses() {
    let mut pair = Pair::connected(Settings::DEFAULT);
    pair.ends[CLIENT] = Connection::connect(pair.now, 3, Settings::DEFAULT);
    pair.settle();
    assert_eq!(pair.states(), [State::SynSent, State::Closed]);
    assert_eq!(pair.errors[SERVER], Some(libc::ECONNRESET));
}
