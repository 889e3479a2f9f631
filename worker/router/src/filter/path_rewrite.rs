//! Applies a route's path rewrites. The parts of a path that they leave keep the client's escapes.

use http::HeaderName;
use std::borrow::Cow;
use weft_routes::{PathChange, Rewrite, normalize};

const PREFIX: HeaderName = HeaderName::from_static("x-forwarded-prefix");
const REPLACED: HeaderName = HeaderName::from_static("x-replaced-path");

/// Returns the path to send to the task. It always starts with a slash.
pub(crate) fn rewritten<'a>(rewrites: &[Rewrite], path: &'a str) -> Cow<'a, str> {
    let mut path = Cow::Borrowed(path);
    for rewrite in rewrites {
        let changed = match rewrite {
            Rewrite::StripPrefix(prefixes) => {
                prefixes.iter().filter_map(|prefix| rest(&path, prefix)).next().map(String::from)
            }
            Rewrite::AddPrefix(prefix) => Some(format!("{}{path}", prefix.trim_end_matches('/'))),
            Rewrite::Replace(new) => Some(new.clone()),
            Rewrite::ReplaceText { from, to } if path.contains(from) => {
                Some(path.replacen(from, to, 1))
            }
            // The client may have escaped the text.
            Rewrite::ReplaceText { from, to } => normalize::path(&path)
                .ok()
                .filter(|normal| normal.contains(from))
                .map(|normal| normal.replacen(from, to, 1)),
        };
        if let Some(changed) = changed {
            path = Cow::Owned(changed);
        }
    }
    if path.starts_with('/') { path } else { Cow::Owned(format!("/{path}")) }
}

/// Strips a prefix that ends at a segment boundary.
fn rest<'a>(path: &'a str, prefix: &str) -> Option<&'a str> {
    let rest = after(path, bytes(prefix.trim_end_matches('/')))?;
    (rest.is_empty() || rest.starts_with('/')).then_some(rest)
}

/// The result of a step that changed the path.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ChangedPath {
    /// Empty, or with a leading slash.
    pub(crate) path: String,
    /// The header that tells the task about the change.
    pub(crate) header: Option<(HeaderName, Vec<u8>)>,
}

/// A step's result is too long, or leads to another directory than it seems to.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct InvalidPath;

/// Applies a step to a path; `None` if the step does not match.
pub(crate) fn changed_path(
    change: &PathChange,
    path: &str,
) -> Result<Option<ChangedPath>, InvalidPath> {
    let strip = |prefix: &[u8]| {
        let rest = after(path, prefix.iter().copied())?;
        let rest = after(rest, *b"/").map_or_else(|| rest.to_owned(), |rest| format!("/{rest}"));
        Some((rest, Some((PREFIX, prefix.to_vec()))))
    };
    let replace = |new: String| (new, Some((REPLACED, path.as_bytes().to_vec())));
    let changed = match change {
        PathChange::StripPrefix(prefixes) => {
            prefixes.iter().find_map(|prefix| strip(&bytes(prefix).collect::<Vec<_>>()))
        }
        PathChange::StripPattern(patterns) => {
            let decoded: Vec<u8> = bytes(path).collect();
            let found = patterns.iter().filter_map(|pattern| pattern.find(&decoded));
            found.filter(|prefix| !prefix.is_empty()).find_map(strip)
        }
        PathChange::AddPrefix(prefix) => Some((format!("{prefix}{path}"), None)),
        PathChange::Replace(new) => Some(replace(new.clone())),
        PathChange::Substitute(substitution) => {
            let new = substitution.apply(path.as_bytes()).map_err(|_| InvalidPath)?;
            new.map(|new| replace(escaped(&new)))
        }
    };
    let Some((mut new, header)) = changed else {
        return Ok(None);
    };
    if !new.is_empty() && !new.starts_with('/') {
        new.insert(0, '/');
    }
    // Without `/app`, the harmless `/app../admin` would lead past the route that guards `/admin`.
    if dot_segments(&new) > dot_segments(path) {
        return Err(InvalidPath);
    }
    Ok(Some(ChangedPath { path: new, header }))
}

/// Returns the rest of a path after a prefix, however the client has escaped that.
fn after(path: &str, prefix: impl IntoIterator<Item = u8>) -> Option<&str> {
    let mut rest = path.as_bytes();
    for expected in prefix {
        (_, rest) = next_byte(rest).filter(|(byte, _)| *byte == expected)?;
    }
    path.get(path.len() - rest.len()..)
}

/// Decodes a path.
fn bytes(path: &str) -> impl Iterator<Item = u8> {
    let first = next_byte(path.as_bytes());
    std::iter::successors(first, |(_, rest)| next_byte(rest)).map(|(byte, _)| byte)
}

/// Decodes the first byte of a path, and returns the rest as well.
fn next_byte(path: &[u8]) -> Option<(u8, &[u8])> {
    let digit = |byte: &u8| u8::try_from(char::from(*byte).to_digit(16)?).ok();
    if let [b'%', high, low, rest @ ..] = path
        && let Some((high, low)) = digit(high).zip(digit(low))
    {
        return Some((high << 4 | low, rest));
    }
    path.split_first().map(|(byte, rest)| (*byte, rest))
}

/// Escapes the bytes that cannot stand in a path, such as `?`.
fn escaped(path: &[u8]) -> String {
    let escape = |byte: &u8| match byte.is_ascii_graphic() && !b"\"#<>?\\^`{|}".contains(byte) {
        true => char::from(*byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    path.iter().map(escape).collect()
}

/// Counts the segments that some server would read as `.` or `..`.
fn dot_segments(path: &str) -> usize {
    let decoded: Vec<u8> = bytes(path).collect();
    decoded
        .split(|byte| b"/\\".contains(byte))
        .filter(|segment| matches!(segment.split(|byte| *byte == b';').next(), Some(b"." | b"..")))
        .count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_is_stripped_by_whole_segments() {
        let strip = [Rewrite::StripPrefix(vec!["/api/".into(), "/app".into()])];
        for (path, expected) in [
            ("/app", "/"),
            ("/app/", "/"),
            ("/app/x", "/x"),
            ("/apple", "/apple"),
            ("/api/v1", "/v1"),
            ("/x", "/x"),
            ("/%61pp/%40x", "/%40x"),
        ] {
            assert_eq!(rewritten(&strip, path), expected, "{path}");
        }
    }

    #[test]
    fn rewrites_are_applied_in_order() {
        let rewrites = [
            Rewrite::StripPrefix(vec!["/a".into()]),
            Rewrite::AddPrefix("/b/".into()),
            Rewrite::ReplaceText { from: "x".into(), to: "y".into() },
        ];
        assert_eq!(rewritten(&rewrites, "/a/xx"), "/b/yx");
        let replace = [Rewrite::Replace("index.html".into())];
        assert_eq!(rewritten(&replace, "/a"), "/index.html");
    }
}
