//! Replaces `$NAME` and `${NAME:-default}`, as in "Interpolation" of the Compose Specification.

use std::borrow::Cow;

use super::limits::{DEPTH_MAX, FILE_BYTES_MAX};

#[derive(Debug)]
pub(crate) enum Failure {
    Syntax,
    /// `${NAME:?reason}` has no value.
    Required {
        name: String,
        reason: String,
    },
    TooDeep,
    TooLong,
}

impl Failure {
    /// Describes the failure. Only `reason` is a part of the value.
    pub(crate) fn describe(&self, shows_reason: bool) -> String {
        match self {
            Self::Syntax => "`${` starts no valid variable; expected a form like `${NAME}` or \
                             `${NAME:-default}`, or `$$` for a dollar sign"
                .to_owned(),
            Self::Required { name, reason } if shows_reason && !reason.is_empty() => {
                format!("the variable `{name}` needs a value: {reason}")
            }
            Self::Required { name, .. } => format!("the variable `{name}` needs a value"),
            Self::TooDeep => format!("variables are nested more than {DEPTH_MAX} levels deep"),
            Self::TooLong => format!("variables make more than {} MiB", FILE_BYTES_MAX >> 20),
        }
    }
}

/// A text after interpolation.
#[derive(Debug, Default)]
pub(crate) struct Expanded {
    pub(crate) text: String,
    /// The variables that have neither a value nor a default. They count as empty.
    pub(crate) unset: Vec<String>,
}

/// It lends values, because `${NAME:+..}` would otherwise copy without any limit.
pub(crate) type Lookup<'a> = &'a dyn Fn(&str) -> Option<Cow<'a, str>>;

pub(crate) fn expand(text: &str, lookup: Lookup<'_>) -> Result<Expanded, Failure> {
    let mut result = Expanded::default();
    result.append(text, lookup, 0)?;
    Ok(result)
}

impl Expanded {
    fn append(&mut self, mut text: &str, lookup: Lookup<'_>, depth: usize) -> Result<(), Failure> {
        if depth > DEPTH_MAX {
            return Err(Failure::TooDeep);
        }
        while let Some((before, after)) = text.split_once('$') {
            self.text.push_str(before);
            text = if let Some(braced) = after.strip_prefix('{') {
                let end = closing_brace(braced).ok_or(Failure::Syntax)?;
                self.append_braced(&braced[..end], lookup, depth)?;
                &braced[end + 1..]
            } else if let Some((name, rest)) = split_name(after) {
                self.append_value(name, lookup(name));
                rest
            } else {
                self.text.push('$');
                after.strip_prefix('$').unwrap_or(after)
            };
            if self.text.len() > FILE_BYTES_MAX {
                return Err(Failure::TooLong);
            }
        }
        self.text.push_str(text);
        Ok(())
    }

    fn append_value(&mut self, name: &str, value: Option<Cow<'_, str>>) {
        match value {
            Some(value) => self.text.push_str(&value),
            None => self.unset.push(name.to_owned()),
        }
    }

    fn append_braced(
        &mut self,
        text: &str,
        lookup: Lookup<'_>,
        depth: usize,
    ) -> Result<(), Failure> {
        let (name, rest) = split_name(text).ok_or(Failure::Syntax)?;
        let mut value = lookup(name);
        if rest.is_empty() {
            self.append_value(name, value);
            return Ok(());
        }
        if rest.starts_with(':') {
            value = value.filter(|value| !value.is_empty());
        }
        let operation = rest.strip_prefix(':').unwrap_or(rest).split_at_checked(1);
        match (operation, value) {
            (Some(("-", other)), None) | (Some(("+", other)), Some(_)) => {
                self.append(other, lookup, depth + 1)?;
            }
            (Some(("-" | "?", _)), Some(value)) => self.text.push_str(&value),
            (Some(("+", _)), None) => {}
            (Some(("?", other)), None) => {
                let mut reason = Self::default();
                reason.append(other, lookup, depth + 1)?;
                return Err(Failure::Required { name: name.to_owned(), reason: reason.text });
            }
            _ => return Err(Failure::Syntax),
        }
        Ok(())
    }
}

fn split_name(text: &str) -> Option<(&str, &str)> {
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len());
    (end > 0 && !text.starts_with(|c: char| c.is_ascii_digit())).then(|| text.split_at(end))
}

/// The brace that closes a variable. If a default has an open brace, it is the last one.
fn closing_brace(text: &str) -> Option<usize> {
    let mut open = 1_usize;
    for (index, byte) in text.bytes().enumerate() {
        match byte {
            b'{' => open += 1,
            b'}' if open == 1 => return Some(index),
            b'}' => open -= 1,
            _ => {}
        }
    }
    text.rfind('}')
}
