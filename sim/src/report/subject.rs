//! Finds the subject of a violation, such as `order 52`, in log lines and messages.

/// What a violation is about. The case of letters does not matter.
#[derive(Debug)]
pub(super) struct Subject(String);

impl Subject {
    /// Returns `None` for a text without words.
    pub(super) fn new(text: &str) -> Option<Subject> {
        Some(text.trim().to_ascii_lowercase()).filter(|text| !text.is_empty()).map(Subject)
    }

    /// Returns the position of the whole subject in a line.
    pub(super) fn find_in_line(&self, line: &str) -> Option<usize> {
        find_words(&line.to_ascii_lowercase(), &self.0)
    }

    /// Returns the noun and the number of a subject such as `order 52`.
    pub(super) fn noun_and_id(&self) -> Option<(&str, &str)> {
        self.0.rsplit_once(' ').filter(|(_, id)| id.bytes().all(|digit| digit.is_ascii_digit()))
    }

    /// A message has the syntax of its protocol: `POST /orders {"id": 52}` is about `order 52`. So
    /// if the subject ends with an ID, its other words may be anywhere, and parts of longer ones.
    pub(super) fn find_in_message(&self, message: &str) -> Option<usize> {
        let message = message.to_ascii_lowercase();
        find_words(&message, &self.0).or_else(|| {
            let (nouns, id) = self.0.rsplit_once(' ')?;
            let has_nouns = nouns.split(' ').all(|noun| message.contains(noun));
            let is_id = id.contains(|letter: char| letter.is_ascii_digit());
            (has_nouns && is_id).then(|| find_words(&message, id))?
        })
    }
}

/// Returns the words of a sentence that have a number after them, together with this number.
pub(super) fn numbered_words(sentence: &str) -> Vec<String> {
    let words: Vec<&str> = sentence.split(' ').collect();
    let pair = |pair: &[&str]| {
        let number = pair[1].trim_end_matches([',', ';', ':', '.', ')']);
        let is_word = !pair[0].is_empty() && pair[0].chars().all(char::is_alphabetic);
        (is_word && number.parse::<u64>().is_ok()).then(|| format!("{} {number}", pair[0]))
    };
    words.windows(2).filter_map(pair).collect()
}

/// Returns the first position at which a text has these words, and not only parts of longer ones.
fn find_words(text: &str, words: &str) -> Option<usize> {
    let mut from = 0;
    loop {
        let start = from + text[from..].find(words)?;
        let (before, after) = (&text[..start], &text[start + words.len()..]);
        if !continues(words.chars().next(), before.chars().rev())
            && !continues(words.chars().next_back(), after.chars())
        {
            return Some(start);
        }
        from = start + words.chars().next()?.len_utf8();
    }
}

/// Whether a word that has this letter at its edge continues with the characters outside of it. A
/// point between digits belongs to a number or an address.
fn continues(edge: Option<char>, mut outside: impl Iterator<Item = char>) -> bool {
    let is_in_word = |letter: char| letter.is_alphanumeric() || letter == '_';
    match (edge, outside.next(), outside.next()) {
        (Some('0'..='9'), Some('.'), Some('0'..='9')) => true,
        (Some(edge), Some(next), _) => is_in_word(edge) && is_in_word(next),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_words_count() {
        let subject = Subject::new(" order 52").unwrap();
        for (line, position) in [
            ("order 52", Some(0)),
            ("Order 52, attempt 0", Some(0)),
            ("order 520 follows order 52.", Some(18)),
            ("\u{e4} (order 52)", Some(4)),
            ("order 520", None),
            ("order 52.5", None),
            ("reorder 52", None),
            ("\u{e4}order 52", None),
            ("order 7 costs 52", None),
        ] {
            assert_eq!(subject.find_in_line(line), position, "{line}");
        }
        assert_eq!(Subject::new("1 1").unwrap().find_in_line("11 1 1"), Some(3));
        assert_eq!(Subject::new("#7").unwrap().find_in_line("bug#7"), Some(3));
        assert!(Subject::new(" ").is_none());
    }

    #[test]
    fn a_message_needs_the_id_and_the_noun() {
        let subject = Subject::new("order 52").unwrap();
        for (message, is_found) in [
            (r#"POST /orders {"id": 52}"#, true),
            ("INSERT INTO payments (order_id) VALUES (52)", true),
            (r#"POST /orders {"id": 520}"#, false),
            ("GET /orders from 10.0.0.52", false),
            ("GET /users/52", false),
        ] {
            assert_eq!(subject.find_in_message(message).is_some(), is_found, "{message}");
        }
        assert_eq!(Subject::new("the lock").unwrap().find_in_message("then lock it"), None);
    }

    #[test]
    fn a_sentence_suggests_its_subject() {
        let words = numbered_words("order 52 was charged 2 times at 1.5s, status: 1 (item 7).");
        assert_eq!(words, ["order 52", "charged 2"]);
    }
}
