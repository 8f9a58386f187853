//! The first sentence of a page, for readers who know neither the system nor the checker.

use super::{Diagram, Page, Run};

/// Maximum length of a headline in bytes, if it has parts that can be left out.
const BYTES_MAX: usize = 130;

/// Maximum length in bytes of a headline that a program has written. The details have all of it.
const QUOTE_BYTES_MAX: usize = 400;

/// Returns the headline, and the text that the page shows below the picture. That text is empty if
/// the headline contains everything.
pub(super) fn headline<'a>(page: &Page<'a>) -> (String, &'a str) {
    let why = page.why.trim_end();
    let first = why.lines().next().unwrap_or_default();
    if let Some(headline) = impossible_answer(why) {
        return (headline, why);
    }
    if first.is_empty() {
        let verdict = if page.verdict == "valid" { "No violation" } else { page.verdict };
        return (verdict.to_owned(), "");
    }
    let mut headline = first.to_owned();
    if headline.len() > BYTES_MAX {
        headline = without_parentheses(headline.split("; ").next().unwrap_or(first));
    }
    let details = if headline == why { "" } else { why };
    (headline, details)
}

/// Like [`headline`], for the page of a run. The message of a program stays as it is.
pub(super) fn headline_of_run(Run { page, diagram, extras }: Run<'_>) -> (String, &str) {
    if !extras.quotes_program {
        let (headline, details) = headline(page);
        return (with_nodes(&headline, page, diagram), details);
    }
    let why = page.why.trim_end();
    let first = why.lines().next().unwrap_or_default();
    let shown = &first[..first.floor_char_boundary(QUOTE_BYTES_MAX)];
    let rest = if shown == first { "" } else { "\u{2026}" };
    (format!("{shown}{rest}"), if shown == why { "" } else { why })
}

/// Names nodes instead of processes, because the page of a run shows nodes. If process p5 starts
/// its operations at node n10, `by p5` becomes `at n10`.
fn with_nodes(text: &str, page: &Page<'_>, diagram: &Diagram<'_>) -> String {
    let node = |process: &str| {
        let process: u64 = process.parse().ok()?;
        let operation = page.bars.iter().position(|bar| bar.process.0 == process)?;
        diagram.nodes.get(*diagram.places.get(operation)?)
    };
    let mut parts = text.split(" by p");
    let mut named = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let after = part.trim_start_matches(|letter: char| letter.is_ascii_digit());
        let process = &part[..part.len() - after.len()];
        match node(process) {
            Some(node) => named.extend([" at ", node, after]),
            None => named.extend([" by p", part]),
        }
    }
    named
}

/// Removes remarks such as `(since 5.308s)`.
fn without_parentheses(text: &str) -> String {
    let mut short = String::new();
    let mut rest = text;
    while let Some((before, remark)) = rest.split_once(" (")
        && let Some((_, after)) = remark.split_once(')')
    {
        short.push_str(before);
        rest = after;
    }
    short + rest
}

/// Returns the headline for a [`Counterexample`](crate::Counterexample), whose text is `why`. The
/// text contains the longest legal order that was found, and the operations that must follow it but
/// cannot. If there is exactly one such operation, the headline says that its answer is wrong.
/// Otherwise, returns `None`.
fn impossible_answer(why: &str) -> Option<String> {
    let (_, after) = why.split_once("no order of these operations is legal")?;
    let (operations, blocked) = after.split_once(", but\n")?;
    let (operations, state) = operations.rsplit_once('\n')?;
    let state = state.rsplit_once("; then ").or_else(|| state.split_once(": "))?.1;
    let mut blocked = blocked.lines().map(str::trim_start).filter(|line| line.contains(" needs "));
    let (number, needs) = blocked.next()?.split_once(" needs ")?;
    if blocked.next().is_some() {
        return None;
    }
    let mark = format!("{number}. ");
    let operation = operations.lines().find_map(|line| line.trim_start().strip_prefix(&mark))?;
    // The headline needs no times, because the picture shows them.
    let operation = operation.split_once(" (").map_or(operation, |(operation, _)| operation);
    let needs = needs.split_once(" (").map_or(needs, |(needs, _)| needs);
    let headline = format!("Wrong answer: {operation}. At that time, {state}.");
    let reason = format!(" The answer needs {needs}.");
    let is_short = headline.len() + reason.len() <= BYTES_MAX;
    Some(if is_short { headline + &reason } else { headline })
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::models::register::{Op, Register, Ret};
    use crate::{Bar, Budget, History, Outcome, Point, ProcessId, Verdict, check};

    pub(in crate::html) const EMPTY: Page<'_> = Page {
        title: "",
        verdict: "invalid",
        summary: "",
        why: "",
        bars: &[],
        timed: true,
        operations: &[],
        counterexample: None,
    };

    fn headline_of(why: &str) -> (String, &str) {
        headline(&Page { why, ..EMPTY })
    }

    #[test]
    fn the_headline_names_the_wrong_answer() {
        let (p, q) = (ProcessId(0), ProcessId(1));
        let mut history = History::new();
        for (at, value) in [(10, 1), (30, 2)] {
            history.invoke(at, p, Op::Write(value));
            history.ok(at + 10, p, Ret::Written);
        }
        history.invoke(50, q, Op::Read);
        history.ok(60, q, Ret::Value(Some(1)));
        let Ok(Verdict::Invalid(counterexample)) =
            check(&Register, &history, Budget { steps: 1000 })
        else {
            panic!("the read is stale");
        };
        let why = counterexample.to_string();
        let (headline, details) = headline_of(&why);
        assert_eq!(
            headline,
            "Wrong answer: read -> 1 by p1. At that time, value is 2. The answer needs value = 1, \
             which was last true after write 1 by p0."
        );
        assert_eq!(details, why);
    }

    #[test]
    fn the_page_of_a_run_names_nodes_instead_of_processes() {
        let bar = |process| Bar {
            process: ProcessId(process),
            invoked: Point { event: 0, time_ns: 0 },
            completed: None,
            outcome: Outcome::Info,
            words: String::new(),
            keys: Vec::new(),
        };
        let page = Page { bars: &[bar(3), bar(12)], ..EMPTY };
        let nodes = ["n1", "n2"].map(str::to_owned).to_vec();
        let diagram = Diagram { nodes, places: vec![0, 1], ..Diagram::default() };
        let named = with_nodes("read by p12, write by p3. Sent by post by p1", &page, &diagram);
        assert_eq!(named, "read at n2, write at n1. Sent by post by p1");
    }

    #[test]
    fn a_long_explanation_is_cut_after_its_first_part() {
        let long = "n3 (since 5.308s) and n5 (since 0.000s) both believe themselves coordinator \
                    at 5.450s, for longer than a handover (140ms) takes; n1 and n3 obey n3";
        let part = "n3 and n5 both believe themselves coordinator at 5.450s, for longer than a \
                    handover takes";
        assert_eq!(headline_of(long), (part.to_owned(), long));
        assert_eq!(headline_of("short; text"), ("short; text".to_owned(), ""));
        assert_eq!(headline_of("a\nb"), ("a".to_owned(), "a\nb"));
    }
}
