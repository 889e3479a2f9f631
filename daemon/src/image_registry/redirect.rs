//! Resolves the target of a redirect (RFC 3986, section 5.2). Pure.
//!
//! The crate `url` would also normalize ports and escapes, which the signatures of storage URLs cover.

use anyhow::Context;
use http::Uri;

/// Returns the URL that `location` means in a response from `current`.
///
/// # Errors
/// The result is not a URL.
pub(super) fn resolve(current: &Uri, location: &str) -> anyhow::Result<Uri> {
    let scheme = current.scheme().context("the address has no scheme")?;
    let server = current.authority().context("the address has no host")?;
    let (path, query) = location.split_at(location.find(['?', '#']).unwrap_or(location.len()));
    let has_scheme = path.split('/').next().is_some_and(|first| first.contains(':'));
    let url = if has_scheme {
        location.to_owned()
    } else if path.starts_with("//") {
        format!("{scheme}:{location}")
    } else {
        format!("{scheme}://{server}{}{query}", join(current.path(), path))
    };
    url.parse().context("the target of a redirect is not a URL")
}

fn join(base: &str, path: &str) -> String {
    if path.is_empty() {
        return base.to_owned();
    }
    if path.starts_with('/') {
        return path.to_owned();
    }
    let mut segments: Vec<&str> = base.split('/').skip(1).collect();
    // The last one names the document, not its directory.
    segments.pop();
    for segment in path.split('/') {
        match segment {
            "." => {}
            ".." => {
                segments.pop();
            }
            name => segments.push(name),
        }
    }
    format!("/{}", segments.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_a_location_is_resolved_against_the_current_url() {
        let current = Uri::from_static("https://a.test:443/b/c/d?q");
        for (location, expected) in [
            ("http://x.test/y?sig=%2f", "http://x.test/y?sig=%2f"),
            ("//x.test/y", "https://x.test/y"),
            ("/y/sha256:1", "https://a.test:443/y/sha256:1"),
            ("y?from=https://z/../", "https://a.test:443/b/c/y?from=https://z/../"),
            ("./sha256:1", "https://a.test:443/b/c/sha256:1"),
            ("../y", "https://a.test:443/b/y"),
            ("../../../y", "https://a.test:443/y"),
            ("?r", "https://a.test:443/b/c/d?r"),
        ] {
            assert_eq!(resolve(&current, location).unwrap().to_string(), expected);
        }
        assert!(resolve(&current, "not a URL").is_err());
    }
}
