//! Applies a route's path rewrites.

use std::borrow::Cow;
use weft_routes::Rewrite;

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
            Rewrite::ReplaceText { from, to } => Some(path.replacen(from, to, 1)),
        };
        if let Some(changed) = changed {
            path = Cow::Owned(changed);
        }
    }
    if path.starts_with('/') { path } else { Cow::Owned(format!("/{path}")) }
}

/// Strips a prefix that ends at a segment boundary.
fn rest<'a>(path: &'a str, prefix: &str) -> Option<&'a str> {
    let rest = path.strip_prefix(prefix.trim_end_matches('/'))?;
    (rest.is_empty() || rest.starts_with('/')).then_some(rest)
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
