//! The short forms: command lines, ports, volumes, devices, durations and sizes.

use std::net::IpAddr;

use crate::error::Spot;
use crate::node::{Data, Node};

/// The error says what was expected.
type Parsed<T> = Result<T, &'static str>;

/// Splits a command line like Compose, which runs no shell. It stops at an unquoted operator of
/// the shell such as `&&`, and returns that character, too.
pub(crate) fn words(line: &str) -> Parsed<(Vec<String>, Option<char>)> {
    const EXPECTED: &str = "a command line with closed quotes, and with `(` only inside of quotes";
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let (mut quote, mut in_backticks, mut in_parentheses) = (None, false, false);
    let mut chars = line.chars();
    let mut operator = None;
    while let Some(mut c) = chars.next() {
        let is_bare = quote.is_none() && !in_backticks && !in_parentheses;
        match c {
            '\\' if quote != Some('\'') => {
                c = match chars.next().ok_or(EXPECTED)? {
                    'n' => '\n',
                    't' => '\t',
                    other => other,
                };
            }
            ' ' | '\t' | '\r' | '\n' if is_bare => {
                words.extend(word.take());
                continue;
            }
            '"' | '\'' if !in_parentheses && quote.is_none_or(|open| open == c) => {
                quote = quote.xor(Some(c));
                word.get_or_insert_default();
                continue;
            }
            '`' if quote.is_none() && !in_parentheses => in_backticks = !in_backticks,
            '(' | ')' if quote.is_none() && !in_backticks => {
                let follows_dollar = word.as_ref().is_some_and(|word| word.ends_with('$'));
                if c == '(' && (in_parentheses || !follows_dollar) {
                    return Err(EXPECTED);
                }
                in_parentheses = !in_parentheses;
            }
            ';' | '&' | '|' | '<' | '>' if is_bare => {
                // The 2 of `2>file` belongs to the operator.
                word.take_if(|word| c == '>' && word.starts_with(|c: char| c.is_ascii_digit()));
                operator = Some(c);
                break;
            }
            _ => {}
        }
        word.get_or_insert_default().push(c);
    }
    if quote.is_some() || in_backticks || in_parentheses {
        return Err(EXPECTED);
    }
    words.extend(word);
    Ok((words, operator))
}

/// Reads `[[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL]`, with one result for each port of a range.
pub(crate) fn ports(text: &str, spot: &Spot) -> Parsed<Vec<Node>> {
    const EXPECTED: &str =
        "ports like `80`, `8080:80`, `127.0.0.1:8080:80/udp` or `9000-9009:8000-8009`";
    let mut parts = text.rsplitn(3, ':');
    let mut next = || parts.next().unwrap_or_default();
    let (target, published, address) = (next(), next(), next());
    let (target, protocol) = target.split_once('/').unwrap_or((target, ""));
    let protocol = if protocol.is_empty() { "tcp".to_owned() } else { protocol.to_lowercase() };
    let address = address.trim_start_matches('[').trim_end_matches(']');
    let (first, last) = port_range(target).ok_or(EXPECTED)?;
    let outside =
        if published.is_empty() { None } else { Some(port_range(published).ok_or(EXPECTED)?) };
    if !["tcp", "udp", "sctp"].contains(&protocol.as_str())
        || !(address.is_empty() || address.parse::<IpAddr>().is_ok())
        || outside.is_some_and(|(from, to)| first != last && to - from != last - first)
    {
        return Err(EXPECTED);
    }
    let port = |target: u16| {
        let published = outside.map(|(from, to)| match (first == last, from == to) {
            (true, false) => format!("{from}-{to}"),
            _ => (from + (target - first)).to_string(),
        });
        let keys = [("target", Data::Int(target.into())), ("protocol", protocol.as_str().into())];
        let published = published.map(|text| ("published", Data::Text(text)));
        let address = (!address.is_empty()).then(|| ("host_ip", address.into()));
        Node::map(keys.into_iter().chain(published).chain(address), spot)
    };
    Ok((first..=last).map(port).collect())
}

fn port_range(text: &str) -> Option<(u16, u16)> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Some((first.parse().ok()?, last.parse().ok()?)).filter(|(first, last)| first <= last)
}

/// Whether a path starts with a Windows drive letter. Compose checks for one on Linux, too.
pub(crate) fn has_drive(path: &str) -> bool {
    matches!(path.as_bytes(), [letter, b':', ..] if letter.is_ascii_alphabetic())
}

/// Reads `[SOURCE:]TARGET[:OPTIONS]`.
pub(crate) fn volume(text: &str, spot: &Spot) -> Parsed<Node> {
    const EXPECTED: &str = "a volume like `/data`, `name:/data` or `./folder:/data:ro`";
    let mut parts = Vec::new();
    let mut rest = Some(text);
    while let Some(text) = rest {
        let skipped = if has_drive(text) { 2 } else { 0 };
        let end = text[skipped..].find(':').map(|index| index + skipped);
        parts.push(&text[..end.unwrap_or(text.len())]);
        rest = end.map(|end| &text[end + 1..]);
    }
    let (source, target, options) = match parts[..] {
        _ if parts.contains(&"") => return Err(EXPECTED),
        [target] => ("", target, ""),
        [source, target] => (source, target, ""),
        [source, target, options] => (source, target, options),
        _ => return Err(EXPECTED),
    };
    let is_bound =
        source.starts_with(['.', '/', '~']) || source.starts_with(r"\\") || has_drive(source);
    let kind = if is_bound { "bind" } else { "volume" };
    let mut mount = Node::map([("type", kind.into()), ("target", target.into())], spot);
    if !source.is_empty() {
        mount.set_default("source", source);
    }
    let (mut bind, mut volume) = (Vec::new(), Vec::new());
    for option in options.split(',') {
        match option {
            "ro" | "rw" => mount.set("read_only", Node::new(Data::Bool(option == "ro"), spot)),
            "nocopy" => volume.push(("nocopy", Data::Bool(true))),
            "z" | "Z" => bind.push(("selinux", option.into())),
            "private" | "rprivate" | "shared" | "rshared" | "slave" | "rslave" => {
                bind.push(("propagation", option.into()));
            }
            // Compose ignores all others, such as `cached`.
            _ => {}
        }
    }
    for (key, options) in [("bind", bind), ("volume", volume)] {
        if key == kind || !options.is_empty() {
            mount.set(key, Node::map(options, spot));
        }
    }
    Ok(mount)
}

/// Reads `SOURCE[:TARGET[:PERMISSIONS]]`.
pub(crate) fn device(text: &str, spot: &Spot) -> Parsed<Node> {
    let (source, target, permissions) = match text.splitn(4, ':').collect::<Vec<_>>()[..] {
        [source] => (source, source, "rwm"),
        [source, target] => (source, target, "rwm"),
        [source, target, permissions] => (source, target, permissions),
        _ => return Err("a device like `/dev/a:/dev/b:rw`"),
    };
    let keys = [("source", source), ("target", target), ("permissions", permissions)];
    Ok(Node::map(keys.map(|(key, text)| (key, text.into())), spot))
}

/// Splits a text behind its leading decimal number, and multiplies that by the unit that follows.
fn amount(text: &str, unit: impl Fn(&str) -> Option<i128>) -> Option<(i128, &str)> {
    let is_numeric = |c: char| c.is_ascii_digit() || c == '.';
    let (number, rest) = text.split_at(text.find(|c| !is_numeric(c)).unwrap_or(text.len()));
    let (name, rest) = rest.split_at(rest.find(is_numeric).unwrap_or(rest.len()));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: i128 = format!("{whole}{fraction}").parse().ok()?;
    let divisor = 10_i128.checked_pow(fraction.len().try_into().ok()?)?;
    let result = digits.checked_mul(unit(name)?)? / divisor;
    (result <= i64::MAX.into()).then_some((result, rest))
}

pub(crate) const SECOND_NS: i128 = 1_000_000_000;

pub(crate) fn duration_ns(mut text: &str) -> Option<i128> {
    let unit = |name: &str| match name {
        "ns" => Some(1),
        "us" | "µs" | "μs" => Some(1000),
        "ms" => Some(1_000_000),
        "s" => Some(SECOND_NS),
        "m" => Some(60 * SECOND_NS),
        "h" => Some(3600 * SECOND_NS),
        "d" => Some(24 * 3600 * SECOND_NS),
        "w" => Some(7 * 24 * 3600 * SECOND_NS),
        _ => None,
    };
    if text == "0" {
        return Some(0);
    }
    let mut sum = 0;
    loop {
        let part;
        (part, text) = amount(text, unit)?;
        sum += part;
        if text.is_empty() {
            return (sum <= i64::MAX.into()).then_some(sum);
        }
    }
}

/// All units are powers of 1024, also `kb`.
pub(crate) fn size_bytes(text: &str) -> Option<i128> {
    let unit = |name: &str| {
        let name = name.strip_prefix(' ').unwrap_or(name).to_lowercase();
        let prefix = name.strip_suffix("ib").or(name.strip_suffix('b')).unwrap_or(&name);
        let power = ["", "k", "m", "g", "t", "p"].iter().position(|known| *known == prefix)?;
        Some(1 << (10 * power))
    };
    let plain = text.parse::<i64>().ok().map(i128::from);
    plain.or_else(|| amount(text, unit).filter(|(_, rest)| rest.is_empty()).map(|(size, _)| size))
}
