//! Describes fields that were not understood. Their names come from the file, so they may contain
//! any character.

/// Maximum number of names in a sentence. `--json` has all.
const SHOWN_MAX: usize = 20;

fn escaped(name: &str) -> String {
    let escape = |letter: char| {
        if letter.is_control() { letter.escape_default().collect() } else { letter.to_string() }
    };
    name.chars().map(escape).collect()
}

/// Returns the names in backquotes, with commas between them.
pub(super) fn list(names: &[String]) -> String {
    let shown = names.iter().take(SHOWN_MAX).map(|name| format!("`{}`", escaped(name)));
    let more = names.len().checked_sub(SHOWN_MAX).filter(|more| *more > 0);
    shown.chain(more.map(|more| format!("and {more} more"))).collect::<Vec<_>>().join(", ")
}

/// Returns the start of a sentence about the fields, with the verb for one field or for several.
pub(super) fn subject(names: &[String], singular: &str, plural: &str) -> String {
    match names {
        [_] => format!("the field {} {singular}", list(names)),
        _ => format!("the fields {} {plural}", list(names)),
    }
}

/// Returns the options that ignore the fields, quoted for a shell.
pub(super) fn advice(names: &[String]) -> String {
    let option = |name: &String| {
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
        let separator = if name.starts_with('-') { '=' } else { ' ' };
        if !name.is_empty() && name.chars().all(is_plain) {
            format!("--ignore-field{separator}{name}")
        } else {
            format!("--ignore-field{separator}'{}'", escaped(name).replace('\'', r"'\''"))
        }
    };
    let options: Vec<String> = names.iter().take(SHOWN_MAX).map(option).collect();
    let subject = if names.len() == 1 { "it does" } else { "they do" };
    format!("if {subject} not matter: {}", options.join(" "))
}
