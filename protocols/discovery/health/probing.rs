//! Probing checks: the registry regularly asks an instance for its health. The instance becomes
//! critical after several failed probes in a row, and healthy after several successful ones. For a
//! new instance, one probe can be enough: see [`Initial`].

use super::Report;
use crate::discovery::SettingsError;
use crate::discovery::settings::check_at_most;
use crate::settings::{HOUR_MS, settings};
use serde::{Deserialize, Serialize};
use splitbrain_core::{Rng, Time};
use std::time::Duration;

settings! {
    /// How often an instance is probed, and how many results change its status. A probe that
    /// reports a warning is successful.
    ///
    /// The thresholds and the interval are HAProxy's defaults.
    #[derive(Copy, Hash)]
    pub struct ProbeSettings {
        /// Time from the start of one health check of an instance to the start of the next.
        pub interval_ms: u64 = 2000, in 1..=HOUR_MS;
        /// Time after which an unanswered health check has failed. At most `interval_ms`, so that
        /// only one runs at a time.
        pub timeout_ms: u64 = 1000, in 1..=HOUR_MS;
        /// Number of successful health checks in a row after which a critical instance is healthy.
        pub rise: u64 = 2, in 1..=1000;
        /// Number of failed health checks in a row that make the instance critical.
        pub fall: u64 = 3, in 1..=1000;
        /// The status before the first health check: `"fully-up"` (passing), `"up"` (passing until
        /// the first failure), `"down"` (critical until the first success) or `"fully-down"`
        /// (critical).
        pub initial: Initial = Initial::Down;
    }
}

/// The status before the first probe, and how many results change it. The names are those of
/// HAProxy's `init-state`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Initial {
    /// Passing. It takes the usual number of failures to become critical.
    FullyUp,
    /// Passing. The first failure makes it critical.
    Up,
    /// Critical. The first success makes it passing, as in Envoy.
    #[default]
    Down,
    /// Critical. It takes the usual number of successes to become passing.
    FullyDown,
}

impl crate::settings::Documented for Initial {}

impl ProbeSettings {
    /// Checks all settings.
    ///
    /// # Errors
    /// Returns an error that names the invalid setting.
    pub fn validate(&self) -> Result<(), SettingsError> {
        self.check_ranges()?;
        check_at_most(("timeout_ms", self.timeout_ms), ("interval_ms", self.interval_ms))
    }
}

/// The health that the previous server has determined for an instance. The next server starts with
/// it when it takes over the check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finding {
    /// The instance serves requests: passing or with a warning.
    Serving(Report),
    /// The instance has been critical for this long.
    Critical(Duration),
}

/// The number of a probe. Each answer carries it, so that a late answer does not count as an answer
/// to the current probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Attempt(pub u64);

/// A probing check of one instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probing {
    settings: ProbeSettings,
    /// The health after the last event. `rise` and `fall` count a warning as a success.
    report: Report,
    /// When the instance became critical, as far as this server knows. After a handover, the time
    /// of the handover. `None` if the instance is not critical, or is critical only because of its
    /// initial status.
    critical_since: Option<Time>,
    /// How long the instance had been critical at the handover. Zero once it has recovered.
    critical_before: Duration,
    /// Whether the last completed probe failed.
    has_failed: bool,
    /// Number of consecutive results that contradict `report`.
    contradictions: u64,
    /// Number of contradictions that change `report`.
    contradictions_needed: u64,
    /// The number of the last probe.
    attempt: Attempt,
    /// The time at which the running probe times out. `None` if no probe is running. Not later than
    /// `next`.
    timeout_at: Option<Time>,
    /// The start of the next probe.
    next: Time,
    /// The time from `next` to the probe after it.
    wait: Duration,
}

impl Probing {
    /// Starts the check of a newly registered instance. The first probe comes at a random time
    /// within one interval.
    pub fn new(settings: ProbeSettings, now: Time, rng: &mut Rng) -> Probing {
        let (report, contradictions_needed) = match settings.initial {
            Initial::FullyUp => (Report::Passing, settings.fall),
            Initial::Up => (Report::Passing, 1),
            Initial::Down => (Report::Critical, 1),
            Initial::FullyDown => (Report::Critical, settings.rise),
        };
        let interval = Duration::from_millis(settings.interval_ms);
        Probing {
            settings,
            report,
            critical_since: None,
            critical_before: Duration::ZERO,
            has_failed: false,
            contradictions: 0,
            contradictions_needed,
            attempt: Attempt(0),
            timeout_at: None,
            next: now + rng.duration(Duration::ZERO..=interval),
            wait: interval,
        }
    }

    /// Continues a check that another server has run until now. The status `found` stays until the
    /// usual number of results in a row contradicts it. The first probe is sent immediately. The
    /// second follows after a random time between `timeout_ms` and `interval_ms`, because many
    /// checks are usually handed over together.
    pub fn taken_over(
        settings: ProbeSettings,
        found: Finding,
        now: Time,
        rng: &mut Rng,
    ) -> Probing {
        let (report, contradictions_needed, critical) = match found {
            Finding::Serving(report) => (report, settings.fall, None),
            Finding::Critical(before) => (Report::Critical, settings.rise, Some(before)),
        };
        let timeout = Duration::from_millis(settings.timeout_ms);
        let interval = Duration::from_millis(settings.interval_ms);
        Probing {
            settings,
            report,
            critical_since: critical.map(|_| now),
            critical_before: critical.unwrap_or_default(),
            has_failed: false,
            contradictions: 0,
            contradictions_needed,
            attempt: Attempt(0),
            timeout_at: None,
            next: now,
            wait: rng.duration(timeout..=interval),
        }
    }

    /// The health of the instance as of the last event.
    pub fn report(&self) -> Report {
        self.report
    }

    /// When the instance became critical. After a handover, this is the time of the handover: add
    /// [`critical_before`](Probing::critical_before). `None` if the instance is not critical, or is
    /// critical only because of its initial status.
    pub fn critical_since(&self) -> Option<Time> {
        self.critical_since
    }

    /// The number of probes that this server has sent.
    pub fn attempts(&self) -> u64 {
        self.attempt.0
    }

    /// How long the instance had already been critical when the check was handed over. Zero once
    /// the instance has recovered.
    pub fn critical_before(&self) -> Duration {
        self.critical_before
    }

    /// Whether the last completed probe failed. False if there was none.
    pub fn has_failed(&self) -> bool {
        self.has_failed
    }

    /// Processes the answer to a probe. Returns false if the answer is ignored because it is late
    /// or a duplicate.
    pub fn answered(&mut self, attempt: Attempt, report: Report, now: Time) -> bool {
        self.expire(now);
        let counts = self.timeout_at.is_some() && attempt == self.attempt;
        if counts {
            self.timeout_at = None;
            self.record_result(report, now);
        }
        counts
    }

    /// Processes an expired timeout. If a probe is due, starts it and returns its number.
    #[must_use]
    pub fn tick(&mut self, now: Time) -> Option<Attempt> {
        self.expire(now);
        if self.timeout_at.is_some() || now < self.next {
            return None;
        }
        self.attempt = Attempt(self.attempt.0 + 1);
        self.timeout_at = Some(now + Duration::from_millis(self.settings.timeout_ms));
        self.next = now + self.wait;
        self.wait = Duration::from_millis(self.settings.interval_ms);
        Some(self.attempt)
    }

    /// Drops the running probe without a result and schedules the next one for now. Call it after a
    /// pause of this server: a missing answer then does not mean that the instance has failed.
    pub fn resume(&mut self, now: Time) {
        self.timeout_at = None;
        self.next = now;
    }

    /// The time of the next event: the running probe times out or the next one starts.
    pub fn deadline(&self) -> Time {
        self.timeout_at.unwrap_or(self.next)
    }

    fn expire(&mut self, now: Time) {
        if let Some(timeout) = self.timeout_at.filter(|&timeout| now >= timeout) {
            self.timeout_at = None;
            self.record_result(Report::Critical, timeout);
        }
    }

    fn record_result(&mut self, result: Report, now: Time) {
        let (was_up, is_up) = (self.report != Report::Critical, result != Report::Critical);
        self.has_failed = !is_up;
        if is_up != was_up {
            self.contradictions += 1;
            bug!(FallsAtOnce if !is_up => self.contradictions = self.contradictions_needed);
            if self.contradictions < self.contradictions_needed {
                return;
            }
            self.critical_since = None;
            self.critical_before = Duration::ZERO;
        }
        if !is_up {
            self.critical_since.get_or_insert(now);
        }
        // From now on, the usual number of results is needed to change the status, even if this
        // result only confirmed the initial status.
        self.contradictions_needed = if is_up { self.settings.fall } else { self.settings.rise };
        self.contradictions = 0;
        self.report = result;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use splitbrain_core::{Purpose, Seed};

    const SETTINGS: ProbeSettings = ProbeSettings {
        interval_ms: 100,
        timeout_ms: 40,
        rise: 2,
        fall: 3,
        initial: Initial::Down,
    };

    fn at(ms: u64) -> Time {
        Time::from_millis(ms)
    }

    fn probing(initial: Initial) -> Probing {
        let settings = ProbeSettings { initial, ..SETTINGS };
        settings.validate().unwrap();
        Probing::new(settings, at(0), &mut Seed(0).stream(Purpose::User(0)))
    }

    /// Runs one probe for each character: `+` answers passing, `w` a warning and `-` critical. `.`
    /// lets the probe time out. Returns the status after each probe in the same notation.
    fn statuses(mut check: Probing, answers: &str) -> String {
        let mut statuses = String::new();
        for answer in answers.chars() {
            let now = check.deadline();
            let attempt = check.tick(now).expect("no probe is running");
            let report = match answer {
                '+' => Some(Report::Passing),
                'w' => Some(Report::Warning),
                '-' => Some(Report::Critical),
                _ => None,
            };
            match report {
                Some(report) => assert!(check.answered(attempt, report, now)),
                None => assert_eq!(check.tick(check.deadline()), None),
            }
            statuses.push(match check.report() {
                Report::Passing => '+',
                Report::Warning => 'w',
                Report::Critical => '-',
            });
        }
        statuses
    }

    #[test]
    fn a_confirmed_status_changes_only_after_enough_results_in_a_row() {
        assert_eq!(statuses(probing(Initial::Down), "+--+---+-++"), "++++++----+");
        assert_eq!(statuses(probing(Initial::Up), "+..+.-.+"), "++++++--");
    }

    #[test]
    fn the_initial_state_determines_how_many_results_change_it() {
        assert_eq!(statuses(probing(Initial::FullyUp), "--+---"), "+++++-");
        assert_eq!(statuses(probing(Initial::FullyUp), "---"), "++-");
        assert_eq!(statuses(probing(Initial::Up), "-"), "-");
        assert_eq!(statuses(probing(Initial::Up), "+--"), "+++");
        assert_eq!(statuses(probing(Initial::Down), "+"), "+");
        assert_eq!(statuses(probing(Initial::Down), "-++"), "--+");
        assert_eq!(statuses(probing(Initial::FullyDown), "+-++"), "---+");
    }

    #[test]
    fn a_warning_counts_as_a_success() {
        assert_eq!(statuses(probing(Initial::Down), "w+w--w---ww"), "w+wwwwww--w");
    }

    #[test]
    fn an_unanswered_probe_fails_at_its_timeout_and_late_answers_are_ignored() {
        let mut check = probing(Initial::Up);
        let start = check.deadline();
        let first = check.tick(start).unwrap();
        let timeout = start + Duration::from_millis(40);
        assert_eq!(check.deadline(), timeout);
        assert_eq!(check.tick(timeout - Duration::from_nanos(1)), None);
        assert_eq!(check.report(), Report::Passing);
        assert!(!check.answered(first, Report::Passing, timeout));
        assert_eq!(check.critical_since(), Some(timeout));
        // The next probe starts one interval after the start of this one.
        let next = start + Duration::from_millis(100);
        assert_eq!(check.deadline(), next);
        let second = check.tick(next).unwrap();
        assert!(!check.answered(first, Report::Passing, next));
        assert!(check.answered(second, Report::Critical, next));
        assert!(!check.answered(second, Report::Passing, next), "duplicate answer");
        assert_eq!(check.critical_since(), Some(timeout), "critical since the first failure");
    }

    #[test]
    fn critical_time_starts_with_the_first_failed_probe() {
        let mut check = probing(Initial::Down);
        assert_eq!(check.report(), Report::Critical);
        let start = check.deadline();
        let first = check.tick(start).unwrap();
        assert_eq!(check.critical_since(), None);
        assert!(check.answered(first, Report::Critical, start));
        assert_eq!(check.critical_since(), Some(start));
        let second = check.tick(check.deadline()).unwrap();
        assert_eq!(check.tick(check.deadline()), None, "the second probe times out");
        assert_eq!(check.critical_since(), Some(start), "critical since the first failure");
        assert!(!check.answered(second, Report::Passing, check.deadline()));
    }

    #[test]
    fn resume_drops_the_running_probe_and_starts_a_new_one() {
        let mut check = probing(Initial::Up);
        let lost = check.tick(check.deadline()).unwrap();
        check.resume(at(9000));
        assert_eq!(check.report(), Report::Passing);
        assert!(!check.answered(lost, Report::Critical, at(9000)));
        assert!(check.tick(at(9000)).is_some());
    }

    #[test]
    fn after_a_handover_the_usual_number_of_results_changes_the_status() {
        let mut rng = Seed(1).stream(Purpose::User(0));
        let mut taken_over = |found| Probing::taken_over(SETTINGS, found, at(700), &mut rng);
        let passing = Finding::Serving(Report::Passing);
        let critical = Finding::Critical(Duration::from_millis(60));
        assert_eq!(taken_over(passing).deadline(), at(700));
        assert_eq!(taken_over(passing).report(), Report::Passing);
        let warning = taken_over(Finding::Serving(Report::Warning));
        assert_eq!(warning.report(), Report::Warning);
        assert_eq!(statuses(taken_over(passing), "--+---"), "+++++-");
        assert_eq!(statuses(taken_over(critical), "+-++"), "---+");
        assert_eq!(taken_over(critical).critical_since(), Some(at(700)));
        // All first probes are sent immediately. The second ones follow at random times.
        let mut seconds: Vec<Time> = (0..20)
            .map(|_| taken_over(passing))
            .map(|mut check| {
                let attempt = check.tick(at(700)).unwrap();
                assert!(check.answered(attempt, Report::Passing, at(700)));
                let second = check.deadline();
                assert!(check.tick(second).is_some() && second > at(700));
                assert_eq!(check.tick(check.deadline()), None, "the second probe times out");
                assert_eq!(check.deadline(), second + Duration::from_millis(100));
                second
            })
            .collect();
        seconds.sort();
        seconds.dedup();
        assert!(seconds.len() > 10);
    }

    #[test]
    fn first_probes_are_spread_over_an_interval() {
        let mut rng = Seed(1).stream(Purpose::User(0));
        let firsts: Vec<Time> =
            (0..100).map(|_| Probing::new(SETTINGS, at(0), &mut rng).deadline()).collect();
        assert!(firsts.iter().all(|&first| first <= at(100)));
        for tenth in 0..10 {
            let within = at(tenth * 10)..at(tenth * 10 + 10);
            assert!(firsts.iter().any(|first| within.contains(first)), "{tenth}");
        }
    }

    #[test]
    fn invalid_settings_are_refused() {
        let refused = |change: fn(&mut ProbeSettings)| {
            let mut settings = SETTINGS;
            change(&mut settings);
            settings.validate().unwrap_err().to_string()
        };
        assert_eq!(refused(|it| it.rise = 0), "rise = 0: expected 1 to 1000");
        assert_eq!(
            refused(|it| it.timeout_ms = 101),
            "timeout_ms = 101: expected at most interval_ms (100)"
        );
    }

    proptest! {
        /// The status becomes critical only after `fall` failures in a row, and passing only after
        /// `rise` successes in a row.
        #[test]
        fn the_status_follows_rise_and_fall(answers in "[+.-]{0,60}") {
            let statuses: Vec<char> = statuses(probing(Initial::FullyUp), &answers).chars().collect();
            let answers: Vec<char> = answers.chars().map(|it| if it == '.' { '-' } else { it }).collect();
            let mut before = '+';
            for (index, &now) in statuses.iter().enumerate() {
                let needed = if before == '+' { 3 } else { 2 };
                let other = if before == '+' { '-' } else { '+' };
                let row = index + 1 >= needed
                    && answers[index + 1 - needed..=index].iter().all(|&it| it == other);
                prop_assert_eq!(now, if row { other } else { before });
                before = now;
            }
        }
    }
}
