//! The first sentence of a page, for readers who know neither the system nor the checker.

use super::{Page, Run};
use crate::Shown;

/// Maximum length of a headline in bytes. The details have the whole text.
const BYTES_MAX: usize = 400;

/// Returns the headline, and the text that the page shows below the picture. That text is empty if
/// the headline contains everything.
pub(super) fn headline<'a>(page: &Page<'a>) -> (String, &'a str) {
    // The headline needs no times, because the picture shows them.
    let name = |shown: &Shown| match page.bars.get(shown.operation) {
        Some(bar) => format!("{} by {}", bar.words, bar.process),
        None => shown.words.clone(),
    };
    with_details(page, page.counterexample.and_then(|it| it.wrong_answer(&name)).as_deref())
}

/// Like [`headline`], for the page of a run.
pub(super) fn headline_of_run(Run { page, extras, .. }: Run<'_>) -> (String, &str) {
    extras.headline.as_deref().map_or_else(|| headline(page), |it| with_details(page, Some(it)))
}

/// Without a headline of its own, a page has the first line of its explanation.
fn with_details<'a>(page: &Page<'a>, headline: Option<&str>) -> (String, &'a str) {
    let why = page.why.trim_end();
    let verdict = if page.verdict == "valid" { "No violation" } else { page.verdict };
    let line = headline.or(why.lines().find(|line| !line.is_empty())).unwrap_or(verdict);
    let shown = &line[..line.floor_char_boundary(BYTES_MAX)];
    let rest = if shown == line { "" } else { "\u{2026}" };
    (format!("{shown}{rest}"), if shown == why { "" } else { why })
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::models::register::{Op, Register, Ret};
    use crate::{Budget, History, ProcessId, Verdict, bars, check};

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
        let bars = bars::bars(&history, |op, _| (format!("{op:?} (cached)"), Vec::new()));
        let (why, counterexample) = (&*counterexample.to_string(), Some(&counterexample));
        let (headline, details) = headline(&Page { why, bars: &bars, counterexample, ..EMPTY });
        assert_eq!(
            headline,
            "Wrong answer: Read (cached) by p1. At that time, value is 2. The answer needs value = 1, \
             which was last true after Write(1) (cached) by p0."
        );
        assert_eq!(details, why);
    }

    #[test]
    fn any_other_headline_is_the_first_line_as_it_is() {
        let of = |why| headline(&Page { why, ..EMPTY });
        let long = format!("order 5 (of 9) was placed by p1; {}", "and so on, ".repeat(12).trim());
        assert_eq!(of(&long), (long.clone(), ""));
        assert_eq!(of("a\nb"), ("a".to_owned(), "a\nb"));
        assert_eq!(of(""), ("invalid".to_owned(), ""));
        let endless = "\u{e4}".repeat(300);
        assert_eq!(of(&endless), ("\u{e4}".repeat(200) + "\u{2026}", &*endless));
    }
}
