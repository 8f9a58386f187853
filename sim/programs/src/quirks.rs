//! Behaviour that Linux shows rarely, and that correct programs must survive. Each seed draws which
//! of it a run has.

use serde::{Deserialize, Deserializer, Serialize, de};
use serde_json::Value;
use splitbrain::{Purpose, Rng, Seed};
use std::collections::{BTreeMap, BTreeSet};

/// A seed has each quirk with a chance of one in this number.
const SEEDS_PER_QUIRK: u64 = 4;

/// A quirk of a run affects one in this many of its opportunities.
const EVENTS_PER_STRIKE: u64 = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Quirk {
    /// The bytes of one write become readable in parts. A read still returns all that has arrived,
    /// because epoll(7) lets programs conclude from a short read that nothing is left.
    ShortReads,
    /// A write that must not wait takes only a part of its bytes, as under memory pressure.
    ShortWrites,
    /// Buffers have a size near their minimum, and do not grow.
    SmallBuffers,
    /// A wait ends although nothing has happened, where the manual page allows it.
    SpuriousWakeups,
}

impl Quirk {
    const ALL: [Quirk; 4] =
        [Quirk::ShortReads, Quirk::ShortWrites, Quirk::SmallBuffers, Quirk::SpuriousWakeups];

    /// Its name in scenarios.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Quirk::ShortReads => "short-reads",
            Quirk::ShortWrites => "short-writes",
            Quirk::SmallBuffers => "small-buffers",
            Quirk::SpuriousWakeups => "spurious-wakeups",
        }
    }
}

/// The key `quirks` of a scenario. The seed decides on each quirk that it does not name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub(crate) struct Choices(BTreeMap<Quirk, bool>);

impl Choices {
    pub(crate) fn all(is_on: bool) -> Choices {
        Choices(Quirk::ALL.map(|quirk| (quirk, is_on)).into())
    }
}

// Not derived, because the error of an untagged enum does not name the wrong key.
impl<'de> Deserialize<'de> for Choices {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Choices, D::Error> {
        match Value::deserialize(deserializer)? {
            Value::Bool(is_on) => Ok(Choices::all(is_on)),
            table @ Value::Object(_) => {
                serde_json::from_value(table).map(Choices).map_err(de::Error::custom)
            }
            _ => Err(de::Error::custom(
                "expected true, false, or a table such as { short-reads = false }",
            )),
        }
    }
}

/// The quirks of one run. They have their own random numbers, so they change no other choice.
#[derive(Clone, Debug)]
pub(crate) struct Quirks {
    drawn: BTreeSet<Quirk>,
    used: BTreeSet<Quirk>,
    rng: Rng,
}

impl Quirks {
    pub(crate) fn draw(seed: Seed, choices: &Choices) -> Quirks {
        let mut rng = seed.stream(Purpose::User(50));
        let is_on = |quirk: &Quirk| {
            // A choice for one quirk leaves the draws for the others as they are.
            let is_drawn = rng.below(SEEDS_PER_QUIRK) == 0;
            choices.0.get(quirk).copied().unwrap_or(is_drawn)
        };
        Quirks { drawn: Quirk::ALL.into_iter().filter(is_on).collect(), used: BTreeSet::new(), rng }
    }

    /// Replaces the quirks by those of another seed.
    pub(crate) fn draw_again(&mut self, seed: Seed, choices: &Choices) {
        *self = Quirks { used: std::mem::take(&mut self.used), ..Quirks::draw(seed, choices) };
    }

    pub(crate) fn has(&self, quirk: Quirk) -> bool {
        self.drawn.contains(&quirk)
    }

    /// Like [`has`](Quirks::has), but the caller must then apply the quirk.
    pub(crate) fn applies(&mut self, quirk: Quirk) -> bool {
        let is_on = self.has(quirk);
        if is_on {
            self.used.insert(quirk);
        }
        is_on
    }

    /// Returns whether a quirk affects this opportunity. The caller must then apply it.
    pub(crate) fn strikes(&mut self, quirk: Quirk) -> bool {
        self.has(quirk) && self.rng.below(EVENTS_PER_STRIKE) == 0 && self.applies(quirk)
    }

    /// Returns `count`, or a smaller number above 0 if the quirk strikes.
    pub(crate) fn shorten(&mut self, quirk: Quirk, count: usize) -> usize {
        if count < 2 || !self.strikes(quirk) {
            return count;
        }
        // Headers and lengths are at the start of a message.
        let most = if self.rng.below(2) == 0 { count.min(16) } else { count };
        1 + self.rng.index(most - 1)
    }

    /// The quirks that have had an effect so far.
    pub(crate) fn used(&self) -> impl Iterator<Item = Quirk> {
        self.used.iter().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn drawn(seed: u64, choices: Value) -> BTreeSet<Quirk> {
        Quirks::draw(Seed(seed), &serde_json::from_value(choices).unwrap()).drawn
    }

    #[test]
    fn seeds_draw_each_combination_unless_the_scenario_chooses() {
        assert_eq!((0..2000).map(|seed| drawn(seed, json!({}))).collect::<BTreeSet<_>>().len(), 16);
        for seed in 0..50 {
            assert_eq!((drawn(seed, json!(true)).len(), drawn(seed, json!(false)).len()), (4, 0));
            for quirk in Quirk::ALL {
                let mut expected = drawn(seed, json!({}));
                expected.insert(quirk);
                assert_eq!(drawn(seed, json!({ quirk.name(): true })), expected);
            }
        }
    }

    #[test]
    fn only_a_quirk_with_an_effect_counts_as_used() {
        let mut quirks = Quirks::draw(Seed(1), &Choices::all(true));
        assert!((0..99).all(|_| quirks.shorten(Quirk::ShortWrites, 1) == 1));
        let counts: BTreeSet<_> = (0..999).map(|_| quirks.shorten(Quirk::ShortReads, 3)).collect();
        assert_eq!(counts, [1, 2, 3].into());
        assert_eq!(quirks.used().collect::<Vec<_>>(), [Quirk::ShortReads]);
    }

    #[test]
    fn an_unknown_name_is_an_error_with_the_known_ones() {
        let error = serde_json::from_value::<Choices>(json!({ "short": true })).unwrap_err();
        assert!(error.to_string().contains("`short`, expected one of `short-reads`"), "{error}");
    }
}
