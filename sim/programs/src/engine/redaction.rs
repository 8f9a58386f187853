//! Keeps the values of `secrets` and `env_file` out of everything that a run reports, because people
//! share replay files and pages.

use splitbrain::world::TraceKind;

/// A shorter secret would match unrelated text all the time.
const SECRET_BYTES_MIN: usize = 4;

/// Files of variables also have values such as `true` and `5432`. A value of this length is hidden
/// whatever its name is.
const VALUE_BYTES_MIN: usize = 8;

const SECRET_WORDS: [&str; 6] = ["PASS", "SECRET", "TOKEN", "KEY", "PWD", "AUTH"];

/// Each value with the text that replaces it. Longer values come first, because they can contain
/// shorter ones.
#[derive(Clone, Default)]
pub(super) struct Redaction(Vec<(String, String)>);

impl Redaction {
    /// Programs print line by line, so each line of a value counts.
    fn add(&mut self, name: &str, value: &str, bytes_min: usize) {
        // The result may be inside a string of JSON.
        let name: String =
            name.chars().filter(|c| c.is_alphanumeric() || "-_.".contains(*c)).collect();
        let bytes_min = if value.trim().contains('\n') { VALUE_BYTES_MIN } else { bytes_min };
        for line in value.lines().map(str::trim).filter(|line| line.len() >= bytes_min) {
            let in_json = serde_json::Value::from(line).to_string();
            for form in [line, &in_json[1..in_json.len() - 1]] {
                let order = |it: &(String, String)| (form.len(), form).cmp(&(it.0.len(), &it.0));
                if let Err(at) = self.0.binary_search_by(order) {
                    self.0.insert(at, (form.to_owned(), format!("[{name}]")));
                }
            }
        }
    }

    pub(super) fn add_secret(&mut self, name: &str, content: &[u8]) {
        self.add(name, &String::from_utf8_lossy(content), SECRET_BYTES_MIN);
    }

    pub(super) fn add_variable(&mut self, name: &str, value: &str) {
        let is_secret = SECRET_WORDS.iter().any(|word| name.to_ascii_uppercase().contains(word));
        let is_switch = ["true", "false"].contains(&value);
        self.add(
            name,
            value,
            if is_secret && !is_switch { SECRET_BYTES_MIN } else { VALUE_BYTES_MIN },
        );
    }

    /// The scenario has these texts anyway, and the harness must find them in logs.
    pub(super) fn keep_parts_of(&mut self, texts: &[String]) {
        self.0.retain(|(value, _)| !texts.iter().any(|text| text.contains(value)));
    }

    fn apply(&self, text: &mut String) {
        for (value, name) in &self.0 {
            if text.contains(value) {
                *text = text.replace(value, name);
            }
        }
    }

    pub(super) fn text_of(&self, bytes: &[u8]) -> String {
        let mut text = String::from_utf8_lossy(bytes).into_owned();
        self.apply(&mut text);
        text
    }

    pub(super) fn apply_to(&self, event: &mut TraceKind) {
        if let TraceKind::Send { message: text, .. }
        | TraceKind::Deliver { message: text, .. }
        | TraceKind::Note { words: text, .. } = event
        {
            self.apply(text);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_and_long_values_get_their_names() {
        let mut redaction = Redaction::default();
        redaction.add_variable("PORT", "5432");
        redaction.add_variable("DB_PASSWORD", "pa\"ss");
        redaction.add_variable("URL", "db://pa\"ss@host");
        redaction.add_secret("key.pem", b"first line\nend\nsecond line\n");
        let mut text = r#"5432 pa"ss {"a":"pa\"ss"} db://pa"ss@host end second line"#.to_owned();
        redaction.apply(&mut text);
        assert_eq!(text, r#"5432 [DB_PASSWORD] {"a":"[DB_PASSWORD]"} [URL] end [key.pem]"#);
    }
}
