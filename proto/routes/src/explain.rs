//! Explains which route takes a request, and why the others do not.

use crate::labels::Address;
use crate::normalize;
use crate::route::{Action, Route, Scheme};
use crate::rule::{Rule, has_cookie};
use crate::table::{Entry, Request, Table};
use http::HeaderMap;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

/// The address of a request, as a person types it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// Port that it comes to.
    pub scheme: Scheme,
    /// Normalized host name.
    pub host: String,
    /// Normalized path.
    pub path: String,
}

impl Target {
    /// Reads `https://app.example.com/path?query`; without a scheme it is plain HTTP.
    ///
    /// # Errors
    /// It is no such address. The text says what was expected.
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = text.split(['?', '#']).next().unwrap_or_default();
        let from = text.find("://").map_or(0, |at| at + 3);
        let slash = text.get(from..).and_then(|rest| rest.find('/'));
        let (start, path) = text.split_at(slash.map_or(text.len(), |at| from + at));
        let address = Address::parse(start)?;
        let path = if path.is_empty() { "/" } else { path };
        let path = normalize::path(path).map_err(|refusal| refusal.to_string())?;
        Ok(Self {
            scheme: address.scheme.unwrap_or(Scheme::Http),
            host: address.host.unwrap_or_default(),
            path: path.into_owned(),
        })
    }

    /// A request to this address.
    pub fn request<'a>(
        &'a self,
        method: &'a str,
        headers: &'a HeaderMap,
        client: IpAddr,
    ) -> Request<'a> {
        Request { scheme: self.scheme, host: &self.host, path: &self.path, method, headers, client }
    }
}

/// Who takes a request.
#[derive(Clone, Debug)]
pub struct Explanation<'a, T> {
    /// The routes that take it: several if services share it, none if nobody does.
    pub takes: Vec<&'a Entry<T>>,
    /// All others with the reason, the nearest first.
    pub others: Vec<(&'a Entry<T>, Reason)>,
    /// Nobody takes it, because a lenient server could read the path as this one, which another route
    /// takes.
    pub ambiguous: Option<String>,
}

/// Why a route does not take a request. The last ones were the nearest.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// It is for other host names.
    Host,
    /// It is for other paths.
    Path,
    /// It is for the other port.
    Port(Scheme),
    /// It leaves this path to others.
    ExceptPath,
    /// It is for other methods.
    Method,
    /// This header is missing, or has another value.
    Header(String),
    /// This cookie is missing, or has another value.
    Cookie(String),
    /// It is for clients in other networks.
    Client,
    /// The whole TLS connection goes to tasks before a request can be seen.
    Passthrough,
    /// It would take the request, but the one that does is asked before it.
    Outranked,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Host => f.write_str("other host"),
            Self::Path => f.write_str("other path"),
            Self::Port(Scheme::Http) => f.write_str("only plain HTTP"),
            Self::Port(Scheme::Https) => f.write_str("only HTTPS"),
            Self::ExceptPath => f.write_str("leaves this path to others"),
            Self::Method => f.write_str("other method"),
            Self::Header(name) => write!(f, "header {name} is missing or different"),
            Self::Cookie(name) => write!(f, "cookie {name} is missing or different"),
            Self::Client => f.write_str("client in another network"),
            Self::Passthrough => f.write_str("TLS is passed through on this host"),
            Self::Outranked => f.write_str("a more specific route takes it"),
        }
    }
}

/// Explains which of the routes takes a request, as [`Table`] finds it.
pub fn explain<'a, T>(entries: &'a [Entry<T>], request: &Request<'_>) -> Explanation<'a, T> {
    let numbered = entries.iter().enumerate();
    let table =
        Table::new(numbered.map(|(service, entry)| Entry { route: entry.route.clone(), service }));
    let whole = match request.scheme {
        Scheme::Https => table.find_passthrough(request.host),
        Scheme::Http => &[],
    };
    let found = match whole.is_empty() {
        true => table.find(request),
        false => whole,
    };
    let takers: BTreeSet<usize> = found.iter().map(|entry| entry.service).collect();
    let mut explanation = Explanation { takes: Vec::new(), others: Vec::new(), ambiguous: None };
    for (number, entry) in entries.iter().enumerate() {
        match takers.contains(&number) {
            true => explanation.takes.push(entry),
            false => {
                let reason = reason(&entry.route, request, !whole.is_empty());
                explanation.others.push((entry, reason));
            }
        }
    }
    explanation.others.sort_by_key(|(_, reason)| Reverse(reason.clone()));
    if takers.is_empty() {
        let strict = explanation.others.iter().any(|(_, reason)| *reason == Reason::Outranked);
        let lenient = normalize::lenient(request.path);
        explanation.ambiguous = lenient.filter(|path| {
            let request = Request { path, ..*request };
            strict || !table.find(&request).is_empty()
        });
    }
    explanation
}

/// Why a route does not take a request. `whole`: TLS of this host is passed through.
fn reason(route: &Route, request: &Request<'_>, whole: bool) -> Reason {
    let rules = Rule::of(route);
    let mut rules = rules.iter().filter(|rule| rule.host.takes(request.host)).peekable();
    if rules.peek().is_none() {
        return Reason::Host;
    }
    if matches!(route.action, Action::Passthrough(_)) {
        return match request.scheme {
            Scheme::Http => Reason::Port(Scheme::Https),
            Scheme::Https => Reason::Outranked,
        };
    }
    if !route.serves(request.scheme) {
        return Reason::Port(request.scheme.other());
    }
    if !rules.any(|rule| rule.path.takes(request.path)) {
        return Reason::Path;
    }
    let matches = &route.matches;
    let client = request.client.to_canonical();
    let header = matches.headers.iter().find(|header| !header.is_in(request.headers));
    let cookie = matches.cookies.iter().find(|cookie| !has_cookie(request.headers, cookie));
    if matches.except_paths.iter().any(|path| path.takes(request.path)) {
        Reason::ExceptPath
    } else if !matches.methods.is_empty() && !matches.methods.contains(request.method) {
        Reason::Method
    } else if let Some(header) = header {
        Reason::Header(header.name.clone())
    } else if let Some((name, _)) = cookie {
        Reason::Cookie(name.clone())
    } else if !matches.clients.is_empty()
        && !matches.clients.iter().any(|net| net.contains(&client))
    {
        Reason::Client
    } else if whole {
        Reason::Passthrough
    } else {
        Reason::Outranked
    }
}

#[cfg(test)]
#[path = "explain_tests.rs"]
mod tests;
