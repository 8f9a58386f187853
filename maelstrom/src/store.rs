//! The folder `store`, with the layout and the formats of Maelstrom.

use anyhow::Context as _;
use serde_json::Value;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

/// Writes a file in the folder of a test.
pub(crate) fn write(folder: &Path, name: &str, text: &[u8]) -> anyhow::Result<()> {
    let file = folder.join(name);
    std::fs::write(&file, text).with_context(|| format!("{}: cannot be written", file.display()))
}

/// The width of a line in `results.edn`, as in Clojure's `pprint`.
const EDN_WIDTH: usize = 72;

/// Writes a value as EDN with the line breaks of Clojure's `pprint`. Scripts for the course look for
/// `:msgs-per-op` line by line.
pub(crate) fn write_edn(value: &Value, text: &mut String) {
    let column = text.len() - text.rfind('\n').map_or(0, |end| end + 1);
    let line = edn_line(value);
    if column + line.len() <= EDN_WIDTH {
        text.push_str(&line);
        return;
    }
    let next_line = format!("\n{:1$}", "", column + 1);
    match value {
        Value::Array(values) => {
            for (index, value) in values.iter().enumerate() {
                text.push_str(if index == 0 { "[" } else { &next_line });
                write_edn(value, text);
            }
            text.push(']');
        }
        Value::Object(fields) => {
            for (index, (name, value)) in fields.iter().enumerate() {
                text.push_str(if index == 0 { "{" } else { "," });
                text.push_str(if index == 0 { "" } else { &next_line });
                let _ = write!(text, "{} ", edn_name(name));
                write_edn(value, text);
            }
            text.push('}');
        }
        _ => text.push_str(&line),
    }
}

fn edn_line(value: &Value) -> String {
    match value {
        Value::Null => "nil".to_owned(),
        Value::Array(values) => {
            let values: Vec<String> = values.iter().map(edn_line).collect();
            format!("[{}]", values.join(" "))
        }
        Value::Object(fields) => {
            let field = |(name, value): (&String, &Value)| {
                format!("{} {}", edn_name(name), edn_line(value))
            };
            let fields: Vec<String> = fields.iter().map(field).collect();
            format!("{{{}}}", fields.join(", "))
        }
        _ => value.to_string(),
    }
}

/// Returns a name as a keyword, or as a number if it is one.
fn edn_name(name: &str) -> String {
    let is_number = name.parse::<f64>().is_ok();
    format!("{}{name}", if is_number { "" } else { ":" })
}

/// Creates the folder of a test, and links to it from `latest` and `current`, as Maelstrom does.
pub(crate) fn create_folder(store: &Path, workload: &str) -> anyhow::Result<PathBuf> {
    let now =
        std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    let parent = store.join(workload);
    let (seconds, ms) = (now.as_secs(), now.subsec_millis());
    let (year, month, day) = date(seconds / 86_400);
    let (hour, minute, second) = (seconds / 3600 % 24, seconds / 60 % 60, seconds % 60);
    let name = format!("{year:04}{month:02}{day:02}T{hour:02}{minute:02}{second:02}.{ms:03}Z");
    let folder = parent.join(name);
    let context = || format!("{}: cannot be created", folder.display());
    std::fs::create_dir_all(&folder).with_context(context)?;
    let target = folder.strip_prefix(store).unwrap_or(&folder).to_owned();
    for (link, target) in [
        (store.join("latest"), target.as_path()),
        (store.join("current"), target.as_path()),
        (parent.join("latest"), target.file_name().map_or(target.as_path(), Path::new)),
    ] {
        // Without links, for example on a shared folder, the test still works.
        let _ = std::fs::remove_file(&link);
        let _ = std::os::unix::fs::symlink(target, &link);
    }
    Ok(folder)
}

/// Prints the last page of each workload. The pages need no server.
pub(crate) fn print_pages(store: &Path) -> anyhow::Result<()> {
    let workloads = std::fs::read_dir(store).with_context(|| {
        format!("{}: cannot be read: expected the results of a test", store.display())
    })?;
    let mut pages: Vec<PathBuf> =
        workloads.flatten().map(|entry| entry.path().join("latest/run.html")).collect();
    pages.retain(|page| page.is_file());
    pages.sort();
    anyhow::ensure!(!pages.is_empty(), "{}: contains no results", store.display());
    say!("The results need no server. Open these files in a browser:");
    for page in pages {
        say!("  {}", page.display());
    }
    Ok(())
}

/// Returns the year, month and day of a date, given as the number of days since 1970-01-01
/// (Hinnant, "chrono-Compatible Low-Level Date Algorithms").
fn date(day: u64) -> (u64, u64, u64) {
    let day = day + 719_468;
    let (era, day) = (day / 146_097, day % 146_097);
    let year = (day - day / 1460 + day / 36_524 - day / 146_096) / 365;
    let day = day - (365 * year + year / 4 - year / 100);
    let month = (5 * day + 2) / 153;
    let day = day - (153 * month + 2) / 5 + 1;
    let month = if month < 10 { month + 3 } else { month - 9 };
    (era * 400 + year + u64::from(month <= 2), month, day)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn days_have_their_dates() {
        assert_eq!(date(0), (1970, 1, 1));
        assert_eq!(date(19_782), (2024, 2, 29));
        assert_eq!(date(20_807), (2026, 12, 20));
    }

    #[test]
    fn results_are_written_with_the_names_of_maelstrom() {
        let mut text = String::new();
        write_edn(
            &json!({ "net": { "msgs-per-op": 1.5 }, "stable-latencies": { "0.5": 7 }, "valid?": true }),
            &mut text,
        );
        assert_eq!(text, "{:net {:msgs-per-op 1.5}, :stable-latencies {0.5 7}, :valid? true}");
        let counts = json!({ "msg-count": 24_672, "msgs-per-op": 14.5, "recv-count": 24_672, "send-count": 24_672 });
        text.clear();
        write_edn(&json!({ "servers": counts, "valid?": true }), &mut text);
        let expected = "{:servers {:msg-count 24672,\n           :msgs-per-op 14.5,\n";
        assert!(text.starts_with(expected), "{text}");
        assert!(text.ends_with(":send-count 24672},\n :valid? true}"), "{text}");
    }
}
