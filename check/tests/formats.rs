//! Tests of history files from other tools: their content, their errors, and that no input makes a
//! reader panic or hang.

mod changes;
mod completions;
mod conclusions;
mod damage;
mod errors;
mod examples;
mod fast;
mod guessing;
mod harnesses;
mod levels;
mod long;
mod meanings;
mod porcupine;
mod public;
mod round_trip;
mod traces;
mod transactions;
mod translation;
mod unknown;
mod workloads;

use splitbrain_check::Verdict;
use splitbrain_check::formats::{self, Consistency, Demand, Fail, Imported};

/// Imports a history with the first model of this name and level that accepts it.
fn import(text: &[u8], model: Option<&str>, level: Option<Consistency>) -> Imported {
    let candidates = formats::candidates(model, level);
    let imported = formats::import(|| Ok(text), None, &candidates, Fail::Dropped);
    imported.unwrap_or_else(|error| panic!("{error}\n{}", String::from_utf8_lossy(text)))
}

/// Returns whether a history is valid with this model. The check must decide it.
fn is_valid(text: &str, model: Option<&str>, demand: &Demand) -> bool {
    let judged = import(text.as_bytes(), model, demand.level).reading.judge(demand);
    match judged.unwrap_or_else(|error| panic!("{error}\n{text}")).verdict {
        Verdict::Valid => true,
        Verdict::Invalid(_) => false,
        Verdict::Unknown(reason) => panic!("{reason}\n{text}"),
    }
}

/// Returns a history in EDN. The events have the form `0 invoke write 1; 0 ok write 1`: process,
/// type, function, and optionally a value.
fn history(events: &str) -> String {
    let line = |(number, event): (usize, &str)| {
        let (process, rest) = event.trim().split_once(' ').unwrap();
        let (kind, rest) = rest.split_once(' ').unwrap();
        let (f, value) = rest.split_once(' ').unwrap_or((rest, "nil"));
        format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}, :time {number}}}\n")
    };
    events.split(';').enumerate().map(line).collect()
}
