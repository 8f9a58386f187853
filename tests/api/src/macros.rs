//! Reads the patterns of a `macro_rules!` macro.

/// Returns the patterns without the names of their variables. A pattern that starts with `@` is
/// for the macro itself, and is left out. rustdoc writes each rule as `PATTERN => { ... };`.
pub(crate) fn patterns(source: &str) -> Vec<String> {
    let rules = source.split_once('{').map_or("", |(_, rules)| rules);
    let mut patterns = Vec::new();
    for rule in rules.split_inclusive("=> { ... };") {
        let Some(rule) = rule.strip_suffix("=> { ... };") else { continue };
        // A call may use any kind of brackets.
        let mut inner = rule.trim().chars();
        inner.next();
        inner.next_back();
        let pattern: String = without_names(inner.as_str()).split_whitespace().collect();
        if !pattern.starts_with('@') {
            // A rule that allows a final comma also stands for the rule without it.
            patterns.extend(pattern.strip_suffix("$(,)?").map(str::to_owned));
            patterns.push(pattern);
        }
    }
    patterns
}

fn without_names(pattern: &str) -> String {
    let is_name = |c: char| c.is_alphanumeric() || c == '_';
    let mut parts = pattern.split('$');
    let first = parts.next().into_iter();
    first.chain(parts.map(|part| part.trim_start_matches(is_name))).collect::<Vec<_>>().join("$")
}
