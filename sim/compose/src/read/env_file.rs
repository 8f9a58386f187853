//! Reads `.env` and the files of `env_file`. Their values are often secret, so no message quotes a
//! line.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::Path;

use super::limits::{FILE_BYTES_MAX, read_text};
use super::variables::{Failure, Lookup, expand};
use crate::error::{Error, Spot};

/// Reads the variables of a file in the format of `env_file`, sorted by name.
///
/// With `is_raw`, quotes and `$` have no meaning, as with `format: raw`. `lookup` gives the values
/// for `${NAME}`, and for a line that has only a name. For `${NAME}`, it has priority over earlier
/// lines of the file.
///
/// # Errors
///
/// The file cannot be read, is larger than 4 MiB, or has an invalid line. The message contains no
/// value.
pub fn read_env_file(
    path: impl AsRef<Path>,
    is_raw: bool,
    lookup: &dyn Fn(&str) -> Option<String>,
) -> Result<Vec<(String, String)>, Error> {
    Ok(read(path.as_ref(), path.as_ref(), is_raw, &|name| lookup(name).map(Cow::from))?
        .into_iter()
        .collect())
}

pub(crate) fn read(
    path: &Path,
    shown: &Path,
    is_raw: bool,
    lookup: Lookup<'_>,
) -> Result<BTreeMap<String, String>, Error> {
    let text = read_text(path, shown)?;
    let mut variables = BTreeMap::<String, String>::new();
    let (mut rest, mut bytes) = (text.as_str(), 0);
    loop {
        rest = rest.trim_start();
        if rest.is_empty() {
            return Ok(variables);
        }
        if rest.starts_with('#') {
            rest = split_line(rest).1;
            continue;
        }
        let start = text.len() - rest.len();
        let failed = |message: &str| {
            let line = text[..start].matches('\n').count() + 1;
            Spot { file: shown.into(), line, column: 1 }.error(message)
        };
        let known = |name: &str| lookup(name).or_else(|| variables.get(name).map(Cow::from));
        let statement = if is_raw { raw(&mut rest) } else { statement(&mut rest, &known) };
        let (name, value) = statement.map_err(|message| failed(&message))?;
        if let Some(value) = value.or_else(|| lookup(name).map(Cow::into_owned)) {
            bytes += value.len();
            if bytes > FILE_BYTES_MAX {
                return Err(failed(&Failure::TooLong.describe(false)));
            }
            variables.insert(name.to_owned(), value);
        }
    }
}

fn split_line(text: &str) -> (&str, &str) {
    text.split_once('\n').unwrap_or((text, ""))
}

type Statement<'a> = Result<(&'a str, Option<String>), String>;

const BAD_NAME: &str = "expected `NAME=value`, with a name of letters, digits, `_`, `.` and `-`";

fn raw<'a>(rest: &mut &'a str) -> Statement<'a> {
    let line;
    (line, *rest) = split_line(rest);
    let line = line.strip_suffix('\r').unwrap_or(line);
    let (name, value) = line.split_once('=').map_or((line, None), |(a, b)| (a, Some(b.to_owned())));
    if name.is_empty() || name.contains([' ', '\t']) {
        return Err(BAD_NAME.to_owned());
    }
    Ok((name, value))
}

fn statement<'a>(rest: &mut &'a str, lookup: Lookup<'_>) -> Statement<'a> {
    let text = rest.strip_prefix("export").filter(|r| r.starts_with([' ', '\t'])).unwrap_or(rest);
    let (name, after) = text.split_at(text.find(['=', ':', '\n']).unwrap_or(text.len()));
    let name = name.trim();
    if name.is_empty() || !name.chars().all(|c| c.is_alphanumeric() || "_.-[]".contains(c)) {
        return Err(BAD_NAME.to_owned());
    }
    let Some(after) = after.strip_prefix(['=', ':']) else {
        *rest = after;
        return Ok((name, None));
    };
    let after = after.trim_start_matches(|c: char| c.is_whitespace() && c != '\n');
    let template;
    if let Some(quote) = after.chars().next().filter(|c| matches!(c, '"' | '\'')) {
        (template, *rest) = quoted(&after[1..], quote)
            .ok_or_else(|| format!("the value of `{name}` has no closing {quote}"))?;
    } else {
        let line;
        (line, *rest) = split_line(after);
        template = line.split_once(" #").map_or(line, |(value, _)| value).trim_end().to_owned();
    }
    let value = expand(&template, lookup).map_err(|failure| failure.describe(false))?;
    Ok((name, Some(value.text)))
}

/// Reads up to the closing quote. In the result, a `$` that starts no variable is doubled.
fn quoted(text: &str, quote: char) -> Option<(String, &str)> {
    let mut value = String::new();
    let mut chars = text.chars();
    loop {
        let c = match chars.next()? {
            c if c == quote => return Some((value, chars.as_str())),
            '$' if quote == '"' => {
                value.push('$');
                continue;
            }
            '\\' => {
                let next = chars.next()?;
                let meaning = if quote == '"' { escaped(next, &mut chars) } else { None };
                if meaning.is_none() && next != quote {
                    value.push('\\');
                }
                meaning.unwrap_or(next)
            }
            c => c,
        };
        value.extend(std::iter::repeat_n(c, if c == '$' { 2 } else { 1 }));
    }
}

fn escaped(c: char, rest: &mut std::str::Chars<'_>) -> Option<char> {
    Some(match c {
        'a' => '\x07',
        'b' => '\x08',
        'f' => '\x0c',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'v' => '\x0b',
        '$' | '\\' => c,
        '0' => {
            let (digits, after) = rest.as_str().split_at_checked(3)?;
            let code = u8::from_str_radix(digits, 8).ok().filter(|_| !digits.starts_with('+'))?;
            *rest = after.chars();
            code.into()
        }
        _ => return None,
    })
}
