//! Breaks text into lines for the terminal.

/// The width of a line, in characters.
const WIDTH: usize = 100;

/// Breaks a paragraph into lines of up to [`WIDTH`] characters. The first line starts with `first`,
/// and the others with `later`. A word that is too long gets a line of its own.
pub(super) fn wrap(paragraph: &str, first: &str, later: &str) -> String {
    let mut text = first.to_owned();
    let mut column = first.chars().count();
    for (number, word) in paragraph.split_whitespace().enumerate() {
        let width = word.chars().count();
        if number > 0 && column + 1 + width > WIDTH {
            text.push('\n');
            text.push_str(later);
            column = later.chars().count();
        } else if number > 0 {
            text.push(' ');
            column += 1;
        }
        text.push_str(word);
        column += width;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_filled_up_to_the_width_in_characters() {
        let word = "§".repeat(96);
        assert_eq!(wrap(&format!("{word} a b"), "# ", "  "), format!("# {word} a\n  b"));
        assert_eq!(wrap(&format!("{word}{word} a"), "", ""), format!("{word}{word}\na"));
    }
}
