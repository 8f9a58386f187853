//! Lets the real Docker Compose read the cases of the other tests.

use crate::reading::{INVALID, VALID};
use crate::reference::{Outcome, Reference};
use crate::{Folder, app};

#[test]
fn docker_compose_reads_the_same() {
    // The cases use recent rules, such as a service that overrides an included one.
    let Some(reference) = Reference::find(5) else {
        eprintln!("skipped: Docker Compose 5 or later is not on the PATH");
        return;
    };
    let valid = VALID.iter().map(|case| (app(case.0), true));
    let invalid = INVALID.iter().map(|case| (app(case.0), false));
    let mut failures = Vec::new();
    for (text, is_valid) in valid.chain(invalid).chain([(crate::translation::SHOP.into(), true)]) {
        let cause = match reference.compare(&Folder::new(&text).options()) {
            Outcome::Alike => continue,
            Outcome::BothRefuse(..) if !is_valid => continue,
            Outcome::BothRefuse(ours, theirs) => format!("{ours}\n{theirs}"),
            Outcome::OnlyWeRefuse(message) | Outcome::OnlyComposeRefuses(message) => message,
            Outcome::Different(keys) => keys.join("\n"),
        };
        failures.push(format!("{text}\n=> {cause}"));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}
