//! Hides passwords in descriptions. A value is a password if its name says so.

/// Stands for a password.
pub(super) const HIDDEN: &str = "*";

/// Whether a text has a word such as `password` or `client_secret`.
pub(super) fn is_mentioned(text: &str) -> bool {
    text.split(|c| !is_in_name(c)).any(is_secret_name)
}

fn is_in_name(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '_' | '-')
}

fn is_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let last = name.rsplit(['_', '-']).next().unwrap_or_default();
    ["password", "passwd", "passphrase", "secret"].iter().any(|word| name.contains(word))
        || ["pass", "pwd", "requirepass", "masterauth", "authorization"].contains(&last)
}

/// Hides the words of a command of Redis that follow the name of a password.
pub(super) fn hide_in_words(words: &mut Vec<String>) {
    let announces = |word: &String| {
        ["auth", "auth2", "setuser"].iter().any(|name| word.eq_ignore_ascii_case(name))
            || word.chars().all(is_in_name) && is_secret_name(word)
    };
    if let Some(index) = words.iter().position(announces).filter(|index| index + 1 < words.len()) {
        words.truncate(index + 1);
        words.push(HIDDEN.to_owned());
    }
}

/// Like [`hide`], for a line that may be a command such as `AUTH`.
pub(super) fn hide_in_command(line: &str) -> String {
    match line.split_once(' ') {
        Some((name, _)) if ["auth", "pass"].contains(&&*name.to_ascii_lowercase()) => {
            format!("{name} {HIDDEN}")
        }
        _ => hide(line),
    }
}

/// Hides passwords in JSON, XML, forms, settings and URLs. The text may end inside a password.
pub(super) fn hide(text: &str) -> String {
    let (mut shown, mut rest) = (String::new(), text);
    while let Some(first) = rest.chars().next() {
        let length = rest.find(|c| !is_in_name(c)).unwrap_or(rest.len());
        let (word, after) = rest.split_at(length.max(first.len_utf8()));
        let has_value = is_secret_name(word) && !shown.ends_with("</");
        shown.push_str(word);
        let is_form = shown[..shown.len() - word.len()].ends_with("name=\"");
        let secret = in_url(after).or_else(|| has_value.then(|| value_in(after, is_form))?);
        rest = secret.map_or(after, |(start, end)| {
            shown.extend([&after[..start], HIDDEN]);
            &after[end..]
        });
    }
    shown
}

/// Returns the start and the end of the password in `://user:password@host`.
fn in_url(text: &str) -> Option<(usize, usize)> {
    let authority = text.strip_prefix("://")?.split(['/', ' ', '"']).next()?;
    let end = authority.rfind('@')?;
    Some(("://".len() + authority[..end].find(':')? + 1, "://".len() + end))
}

/// Returns the start and the end of the value in the text after a name.
fn value_in(text: &str, is_form: bool) -> Option<(usize, usize)> {
    let after_name = text.trim_start_matches(['"', '\'', '\\', ']']);
    let is_quoted = after_name.len() < text.len();
    let Some(value) = after_name.trim_start().strip_prefix(['=', ':', '>']) else {
        // A part of a multipart form has its value after the name, up to the next boundary.
        let value = text.strip_prefix("\" ").filter(|_| is_form)?;
        return Some((2, 2 + value.find(" --").unwrap_or(value.len())));
    };
    let value = value.trim_start_matches([' ', '>']);
    let start = text.len() - value.len();
    let length = match value.chars().next()? {
        quote @ ('"' | '\'') => {
            let mut is_escaped = false;
            let is_end = |c| {
                let is_end = c == quote && !is_escaped;
                is_escaped = c == '\\' && !is_escaped;
                is_end
            };
            value[1..].find(is_end).map(|end| end + 2)
        }
        _ if after_name.starts_with('>') => value.find('<'),
        _ if after_name.starts_with('=') => value.find(['&', ' ']),
        '0'..='9' | 'n' | 't' | 'f' if is_quoted => value.find([',', '}']),
        // Nothing tells where the value of a header or of YAML ends.
        _ => None,
    };
    Some((start, start + length.unwrap_or(value.len())))
}
