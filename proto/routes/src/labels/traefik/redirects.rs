//! Parses `redirectregex` if it only changes the scheme or the host name.

use crate::labels::values::Parsed;
use crate::normalize;
use crate::route::{Redirect, Scheme};

/// Redirects host names with a given prefix to other host names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HostRedirect {
    /// Applies only to requests with this scheme.
    pub(crate) from: Option<Scheme>,
    /// Prefix of the host name; the full name if it ends with a slash.
    prefix: String,
    to: Scheme,
    /// Replacement for the prefix.
    replacement_prefix: String,
    status: u16,
}

impl HostRedirect {
    /// Parses an expression like `^https?://www\.example\.com/(.*)` and its replacement, like
    /// `https://example.com/${1}`.
    pub(crate) fn parse(regex: &str, replacement: &str, status: u16) -> Parsed<Self> {
        let expected = || {
            "expected an expression that only changes the scheme or the host, as in \
             ^https?://www\\.example\\.com/(.*) with https://example.com/${1}"
                .to_owned()
        };
        let regex = regex.trim_start_matches('^').trim_end_matches('$');
        let from = [
            ("https?://", None),
            ("http(s)?://", None),
            ("(https?)://", None),
            ("http://", Some(Scheme::Http)),
            ("https://", Some(Scheme::Https)),
        ];
        let (rest, from) = from
            .into_iter()
            .find_map(|(text, scheme)| Some((regex.strip_prefix(text)?, scheme)))
            .ok_or_else(expected)?;
        // Earlier capture groups count too.
        let number = 1 + regex
            .len()
            .checked_sub(rest.len())
            .map_or(0, |end| regex.get(..end).unwrap_or_default().matches('(').count());
        let rest = rest.replace("\\.", ".").replace("\\/", "/").replace("\\-", "-");
        let tails = ["?(.*)", "(.*)", "(.+)"];
        let prefix = tails.iter().find_map(|tail| rest.strip_suffix(tail)).ok_or_else(expected)?;
        let (to, target) = match replacement.split_once("://") {
            Some(("http", target)) => (Scheme::Http, target),
            Some(("https", target)) => (Scheme::Https, target),
            _ => return Err(expected()),
        };
        let groups = [format!("${{{number}}}"), format!("${number}")];
        let replacement_prefix = groups
            .iter()
            .find_map(|group| target.strip_suffix(group.as_str()))
            .ok_or_else(expected)?;
        let plain = |text: &str| {
            let name = text.strip_suffix('/').unwrap_or(text);
            let dotted = name.strip_suffix('.').unwrap_or(name);
            normalize::host(dotted).is_ok() && !text.starts_with('/')
        };
        let whole = prefix.ends_with('/') == replacement_prefix.ends_with('/');
        if whole && plain(prefix) && plain(replacement_prefix) {
            Ok(Self {
                from,
                prefix: prefix.to_ascii_lowercase(),
                to,
                replacement_prefix: replacement_prefix.to_owned(),
                status,
            })
        } else {
            Err(expected())
        }
    }

    /// Returns the target scheme, if that is all the redirect changes, for every host.
    pub(crate) fn scheme_only(&self) -> Option<Scheme> {
        (self.prefix.is_empty() && self.replacement_prefix.is_empty()).then_some(self.to)
    }

    /// Returns the redirect for a host name; `None` if the expression does not match or would loop.
    pub(crate) fn apply(&self, host: &str) -> Option<Redirect> {
        let target = match self.prefix.strip_suffix('/') {
            Some(name) if name == host => self.replacement_prefix.trim_end_matches('/').to_owned(),
            Some(_) => return None,
            None => format!("{}{}", self.replacement_prefix, host.strip_prefix(&self.prefix)?),
        };
        let same = target == host;
        if same && self.from.is_none_or(|from| from == self.to) {
            return None;
        }
        Some(Redirect {
            status: self.status,
            scheme: Some(self.to),
            host: Some(target).filter(|_| !same),
            path: None,
        })
    }
}
