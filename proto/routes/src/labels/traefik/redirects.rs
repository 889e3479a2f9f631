//! Reads `redirectregex` where it only changes the scheme or the host name.

use crate::labels::values::Parsed;
use crate::normalize;
use crate::route::{Redirect, Scheme};

/// Sends host names that begin with a text to others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Move {
    /// Only requests that come to this port.
    pub(crate) from: Option<Scheme>,
    /// Beginning of the host name; the whole name if it ends with a slash.
    begins: String,
    to: Scheme,
    /// What stands there instead.
    becomes: String,
    status: u16,
}

impl Move {
    /// Reads an expression like `^https?://www\.example\.com/(.*)` and its replacement, like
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
        // What was matched in parentheses before counts too.
        let number = 1 + regex
            .len()
            .checked_sub(rest.len())
            .map_or(0, |end| regex.get(..end).unwrap_or_default().matches('(').count());
        let rest = rest.replace("\\.", ".").replace("\\/", "/").replace("\\-", "-");
        let tails = ["?(.*)", "(.*)", "(.+)"];
        let begins = tails.iter().find_map(|tail| rest.strip_suffix(tail)).ok_or_else(expected)?;
        let (to, target) = match replacement.split_once("://") {
            Some(("http", target)) => (Scheme::Http, target),
            Some(("https", target)) => (Scheme::Https, target),
            _ => return Err(expected()),
        };
        let groups = [format!("${{{number}}}"), format!("${number}")];
        let becomes = groups
            .iter()
            .find_map(|group| target.strip_suffix(group.as_str()))
            .ok_or_else(expected)?;
        let plain = |text: &str| {
            let name = text.strip_suffix('/').unwrap_or(text);
            let dotted = name.strip_suffix('.').unwrap_or(name);
            normalize::host(dotted).is_ok() && !text.starts_with('/')
        };
        let whole = begins.ends_with('/') == becomes.ends_with('/');
        match whole && plain(begins) && plain(becomes) {
            true => Ok(Self {
                from,
                begins: begins.to_ascii_lowercase(),
                to,
                becomes: becomes.to_owned(),
                status,
            }),
            false => Err(expected()),
        }
    }

    /// Returns the port that all host names are sent to, if nothing else changes.
    pub(crate) fn scheme_only(&self) -> Option<Scheme> {
        (self.begins.is_empty() && self.becomes.is_empty()).then_some(self.to)
    }

    /// Returns where requests for a host name go; `None`: the expression does not take it, or they would
    /// go in circles.
    pub(crate) fn apply(&self, host: &str) -> Option<Redirect> {
        let target = match self.begins.strip_suffix('/') {
            Some(name) if name == host => self.becomes.trim_end_matches('/').to_owned(),
            Some(_) => return None,
            None => format!("{}{}", self.becomes, host.strip_prefix(&self.begins)?),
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
