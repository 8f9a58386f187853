//! Decides with all available methods whether a history is possible at one level.

use super::class::Order;
use super::exact::{Finding, decide, is_plain};
use super::history::History;
use super::level::Level;
use super::registers::RegisterSettings;
use super::report::{Report, Unfit};
use super::{lists, registers};
use crate::Budget;

/// Whether a history is possible at a level.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LevelVerdict {
    /// It is possible: the transactions have a legal order.
    Proven,
    /// No contradiction was found. This is not a proof: the budget was too small, or the level
    /// allows reads from which no order follows.
    NothingFound,
    /// It is impossible. The report contains the reason.
    RuledOut(Report),
}

/// Checks a history of lists or registers at one level, see [the module](super).
///
/// The budget bounds the search for a legal order, and the search for the shortest cycles.
///
/// # Errors
/// Fails if there are steps on lists and on registers, if the same value was written to a key
/// twice, or if a committed read has no answer.
pub fn check_level(history: &History, level: Level, budget: Budget) -> Result<LevelVerdict, Unfit> {
    let usual = RegisterSettings {
        // Read committed implies this.
        writes_follow_reads: level >= Level::ReadCommitted,
        ..RegisterSettings::default()
    };
    let lists = history.has_lists();
    let exact = level.needs_search(lists);
    let (mut report, versions, facts) = if lists {
        lists::infer(history, budget, exact)?
    } else {
        registers::infer(history, usual, budget, exact)?
    };
    if report.ruled_out.contains(&level) {
        return Ok(LevelVerdict::RuledOut(report));
    }
    if lists && level == Level::ReadUncommitted && report.ruled_out.contains(&Level::ReadCommitted)
    {
        // A read may mix several versions of a list here, so its elements prove nothing.
        return Ok(LevelVerdict::NothingFound);
    }
    let Some(facts) = facts.filter(|facts| !is_plain(facts, level)) else {
        return Ok(LevelVerdict::Proven);
    };
    if !lists && level.order() != Order::Data {
        // The level implies that each register alone is linearizable, or sequentially consistent.
        let settings = RegisterSettings {
            sequential_keys: true,
            linearizable_keys: level.order() == Order::RealTime,
            ..usual
        };
        let (mut implied, ..) = registers::infer(history, settings, budget, false)?;
        if implied.ruled_out.contains(&level) {
            // Levels with a weaker order do not imply this property of the registers.
            implied.ruled_out.retain(|other| other.order() >= level.order());
            return Ok(LevelVerdict::RuledOut(implied));
        }
    }
    Ok(match decide(&mut report, &facts, &versions, level, budget) {
        Finding::Proven => LevelVerdict::Proven,
        Finding::Open => LevelVerdict::NothingFound,
        Finding::RuledOut => LevelVerdict::RuledOut(report),
    })
}
