//! Replaces the parts of a text that differ between runs: times, numbers, addresses and IDs.
//!
//! Each text is masked by itself. Miners of log templates compare a line with earlier ones, so their
//! result would depend on the run.

/// Stands for one or more values.
pub(crate) const MASK: char = '*';

/// The length of the longest result, in characters.
pub(crate) const CHARS_MAX: usize = 200;

/// The rest of a longer text is ignored.
const INPUT_CHARS_MAX: usize = 2_000;

const DATE_WORDS: [&str; 19] = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec", "Mon",
    "Tue", "Wed", "Thu", "Fri", "Sat", "Sun",
];

/// Values with only these characters between them get one mask. So times, addresses and lists have
/// the same text whatever their length is.
const SEPARATORS: &str = " .,:;/+-_";

/// Returns the text with a [`MASK`] for each value, without control characters, and with single
/// spaces.
pub(crate) fn mask(text: &str) -> String {
    let text = plain(text);
    let mut masked = String::new();
    // The length of `masked` after the last mask.
    let mut mask_end = None;
    let mut rest = text.as_str();
    // Whether the last part of this word was a value. All later parts of an ID are values, too.
    let mut is_in_value = false;
    while let Some(first) = rest.chars().next() {
        let length = rest.find(|c: char| !c.is_alphanumeric()).unwrap_or(rest.len());
        let (part, after) = rest.split_at(length.max(first.len_utf8()));
        rest = after;
        if length == 0 {
            is_in_value &= matches!(first, '-' | '_');
            masked.push(first);
            continue;
        }
        let Some(name) = (if is_in_value { Some("") } else { name_before_value(part) }) else {
            masked.push_str(part);
            continue;
        };
        is_in_value = true;
        masked.push_str(name);
        match mask_end {
            Some(end) if masked[end..].chars().all(|c| SEPARATORS.contains(c)) => {
                masked.truncate(end);
            }
            _ => masked.push(MASK),
        }
        mask_end = Some(masked.len());
    }
    if let Some((end, _)) = masked.char_indices().nth(CHARS_MAX) {
        masked.truncate(end);
    }
    masked.truncate(masked.trim_end().len());
    masked
}

/// Removes colours and control characters, and leaves one space between words.
fn plain(text: &str) -> String {
    let mut plain = String::new();
    let mut chars = text.chars().take(INPUT_CHARS_MAX).peekable();
    while let Some(character) = chars.next() {
        if character == '\x1b' && chars.next_if_eq(&'[').is_some() {
            chars.find(|c| ('@'..='~').contains(c));
        } else if character.is_whitespace() {
            if !plain.is_empty() && !plain.ends_with(' ') {
                plain.push(' ');
            }
        } else if !character.is_control() {
            plain.push(character);
        }
    }
    plain
}

/// Decides whether a run of letters and digits is a value. If so, returns the name at its start,
/// which is usually empty: `node` for `node12`.
fn name_before_value(part: &str) -> Option<&str> {
    let is_hex = |text: &str| text.chars().all(|c| c.is_ascii_hexdigit());
    // The libraries for temporary files append random characters to this prefix.
    if part.starts_with("tmp") && part.len() >= 9 {
        return Some("tmp");
    }
    if part.contains(char::is_numeric) {
        let name = part.trim_end_matches(char::is_numeric);
        let is_name = name.len() >= 3 && name.chars().all(char::is_lowercase) && !is_hex(name);
        return Some(if is_name { name } else { "" });
    }
    let is_value = DATE_WORDS.contains(&part) || part.len() >= 7 && is_hex(part) || is_random(part);
    is_value.then_some("")
}

/// Whether letters look like a random ID. Its case changes more often than in `FastLeaderElection`.
fn is_random(letters: &str) -> bool {
    let pairs = letters.as_bytes().windows(2);
    let humps = pairs.filter(|pair| pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase());
    letters.len() >= 6 && humps.count() * 4 > letters.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn values_are_masked_and_words_stay() {
        for (text, expected) in [
            ("8e9e05c52164694d became leader at term 2", "* became leader at term *"),
            ("Thu Jan  1 00:00:07.120 2026 took 1.5ms", "* took *"),
            ("dial tcp 10.0.0.2:2380: i/o timeout", "dial tcp *: i/o timeout"),
            ("voters=(1 2 3) zxid=0x1f", "voters=(*) zxid=*"),
            ("id 123e4567-beef-12d3-a456-426614174000 of node12", "id * of node*"),
            ("group S-R3F-yQofdkla, id deadbeef, aBcDeFgh", "group S-*, id *"),
            ("\x1b[31mFastLeaderElection\x1b[0m\t\x07 added \r", "FastLeaderElection added"),
            ("version-2/temp-17.rdb tmpabcdefgh", "version-*/temp-*.rdb tmp*"),
        ] {
            assert_eq!(mask(text), expected);
        }
    }

    proptest! {
        #[test]
        fn any_text_becomes_short_and_has_no_digits(text in "(.|[\x00-\x7f]){0,400}") {
            let masked = mask(&text);
            prop_assert!(masked.chars().count() <= CHARS_MAX);
            prop_assert!(!masked.contains(|c: char| c.is_control() || c.is_ascii_digit()));
        }
    }
}
