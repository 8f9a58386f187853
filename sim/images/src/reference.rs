//! The ways to name an image.

use crate::digest::Digest;
use crate::error::Problem;
use crate::manifest::Form;

pub(crate) enum Reference<'a> {
    Id(Digest),
    /// The result of [`normalise`].
    Name(String),
    Archive {
        form: Form,
        path: &'a str,
        name: Option<&'a str>,
    },
}

impl<'a> Reference<'a> {
    pub(crate) fn parse(text: &'a str) -> Result<Self, Problem> {
        if let Some(id) = Digest::parse(text) {
            return Ok(Self::Id(id));
        }
        let (form, rest) = match text.split_once(':') {
            Some(("docker-archive", rest)) => (Form::Docker, rest),
            Some(("oci" | "oci-archive", rest)) => (Form::Oci, rest),
            Some(("sha256", _)) => return Err(Problem::BadReference(BAD_DIGEST)),
            _ => return normalise(text).map(Self::Name),
        };
        // As in containers-transports(5), the path cannot contain a colon.
        let (path, name) = rest.split_once(':').unwrap_or((rest, ""));
        if path.is_empty() {
            return Err(Problem::BadReference("expected a path after the colon"));
        }
        Ok(Self::Archive { form, path, name: Some(name).filter(|name| !name.is_empty()) })
    }
}

const BAD_DIGEST: &str = "a digest consists of `sha256:` and 64 hexadecimal digits";

/// Returns the full form of a name, by the rules of Docker: `REGISTRY/PATH:TAG`, or
/// `REGISTRY/PATH@DIGEST`. A valid name never looks like an option of a command.
pub(crate) fn normalise(text: &str) -> Result<String, Problem> {
    let bad = |reason| Err(Problem::BadReference(reason));
    let (rest, digest) = match text.split_once('@') {
        Some((rest, digest))
            if digest.starts_with("sha256:") && Digest::parse(digest).is_some() =>
        {
            (rest, Some(digest))
        }
        Some(_) => return bad(BAD_DIGEST),
        None => (text, None),
    };
    let (name, tag) = match rest.rsplit_once(':') {
        Some((name, tag)) if !tag.contains('/') => (name, tag),
        _ => (rest, "latest"),
    };
    let (registry, path) = match name.split_once('/') {
        Some(("index.docker.io", path)) => ("docker.io", path),
        Some((first, path))
            if first == "localhost"
                || first.contains(|c: char| c == '.' || c == ':' || c.is_ascii_uppercase()) =>
        {
            (first, path)
        }
        _ => ("docker.io", name),
    };
    let consists = |text: &str, ends: fn(char) -> bool, others: &str| {
        text.starts_with(ends) && text.chars().all(|c| ends(c) || others.contains(c))
    };
    let lower = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    if name.len() > 255 || tag.len() > 128 {
        return bad("a name has at most 255 characters, and a tag at most 128");
    }
    if !consists(registry, |c| c.is_ascii_alphanumeric() || c == '[', ".-:]")
        || !path.split('/').all(|part| consists(part, lower, "._-") && part.ends_with(lower))
    {
        return bad(
            "expected a name in lower case such as `postgres:17`, an ID, `docker-archive:PATH`, \
             `oci:PATH` or `oci-archive:PATH`",
        );
    }
    if !consists(tag, |c| c.is_ascii_alphanumeric() || c == '_', ".-") {
        return bad("a tag consists of letters, digits, `_`, `.` and `-`");
    }
    let library = if registry == "docker.io" && !path.contains('/') { "library/" } else { "" };
    Ok(match digest {
        Some(digest) => format!("{registry}/{library}{path}@{digest}"),
        None => format!("{registry}/{library}{path}:{tag}"),
    })
}
