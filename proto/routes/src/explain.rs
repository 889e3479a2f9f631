//! Explains which route matches a request, and why the others do not.

use crate::condition::Condition;
use crate::labels::Address;
use crate::normalize;
use crate::route::{Route, Scheme};
use crate::rule_precedence::{Rule, has_cookie};
use crate::table::{Entry, Request, Table};
use http::HeaderMap;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

/// The URL of a request, as a user types it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// HTTP or HTTPS.
    pub scheme: Scheme,
    /// Normalized host name.
    pub host: String,
    /// Normalized path.
    pub path: String,
    /// Query, without the question mark.
    pub query: String,
}

impl Target {
    /// Parses `https://app.example.com/path?query`. The scheme defaults to HTTP.
    ///
    /// # Errors
    /// The URL is invalid. The message states the expected format.
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = text.split('#').next().unwrap_or_default();
        let (text, query) = text.split_once('?').unwrap_or((text, ""));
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
            query: query.to_owned(),
        })
    }

    /// Builds a request for this URL.
    pub fn request<'a>(
        &'a self,
        method: &'a str,
        headers: &'a HeaderMap,
        client: IpAddr,
    ) -> Request<'a> {
        let Self { scheme, host, path, query } = self;
        Request { scheme: *scheme, host, path, query, method, headers, client }
    }
}

/// How a request is routed.
#[derive(Clone, Debug)]
pub struct Explanation<'a, T> {
    /// The matching routes: several if services share the request, none if nothing matches.
    pub takes: Vec<&'a Entry<T>>,
    /// All other routes with the reason they do not match, closest match first.
    pub others: Vec<(&'a Entry<T>, Reason)>,
    /// Set if the request is rejected because a lenient server could read its path as this one,
    /// which belongs to another route.
    pub ambiguous: Option<String>,
}

/// Why a route does not match a request. Later variants are closer matches.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// The host does not match.
    Host,
    /// The path does not match.
    Path,
    /// The route serves only this scheme.
    Port(Scheme),
    /// The route excludes this path.
    ExceptPath,
    /// The method does not match.
    Method,
    /// This header is missing, or has another value.
    Header(String),
    /// This cookie is missing, or has another value.
    Cookie(String),
    /// This condition is not met.
    Condition(String),
    /// The client is not in one of the route's networks.
    Client,
    /// TLS is passed through for this host, so the router never sees the request.
    Passthrough,
    /// The route matches, but another one takes precedence.
    Outranked,
    /// The route matches, but another of Traefik's routers takes precedence.
    Priority,
    /// The router matches an HTTPS request, but its labels do not say that it takes those.
    UnknownTls,
    /// The route is confined to its stack, and another stack has the host name.
    OtherStack,
    /// The route matches, but a narrower one of its service is for other clients.
    KeptOut,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Host => f.write_str("other host"),
            Self::Path => f.write_str("other path"),
            Self::Port(Scheme::Http) => f.write_str("only plain HTTP"),
            Self::Port(Scheme::Https) => f.write_str("only HTTPS"),
            Self::ExceptPath => f.write_str("excludes this path"),
            Self::Method => f.write_str("other method"),
            Self::Header(name) => write!(f, "header {name} is missing or different"),
            Self::Cookie(name) => write!(f, "cookie {name} is missing or different"),
            Self::Client => f.write_str("client in another network"),
            Self::Passthrough => f.write_str("TLS is passed through on this host"),
            Self::Outranked => f.write_str("a more specific route matches"),
            Self::Condition(condition) => write!(f, "only {condition}"),
            Self::Priority => {
                f.write_str("a router with a higher priority, or the same and a guard, matches")
            }
            Self::UnknownTls => f.write_str(
                "has neither entrypoints nor tls, and a route with TLS matches: set one of them",
            ),
            Self::OtherStack => f.write_str("another stack has a route for this host"),
            Self::KeptOut => {
                f.write_str("status 403: a narrower route of its service is for other networks")
            }
        }
    }
}

/// Explains which of the routes matches a request, using the same logic as [`Table`].
pub fn explain<'a, T: PartialEq>(
    entries: &'a [Entry<T>],
    request: &Request<'_>,
) -> Explanation<'a, T> {
    let numbered = entries.iter().enumerate();
    let table =
        Table::new(numbered.map(|(service, entry)| Entry { route: entry.route.clone(), service }));
    let passthrough = match request.scheme {
        Scheme::Https => table.find_passthrough(request.host),
        Scheme::Http => &[],
    };
    let found = if passthrough.is_empty() { table.find(request) } else { passthrough };
    let matched: BTreeSet<usize> = found.iter().map(|entry| entry.service).collect();
    let service = |number: &usize| entries.get(*number).map(|entry| &entry.service);
    let is_kept_out =
        table.keeps_out(request, request.path, found, |one, other| service(one) == service(other));
    let mut explanation = Explanation { takes: Vec::new(), others: Vec::new(), ambiguous: None };
    for (number, entry) in entries.iter().enumerate() {
        if matched.contains(&number) {
            if is_kept_out {
                explanation.others.push((entry, Reason::KeptOut));
            } else {
                explanation.takes.push(entry);
            }
        } else {
            let mut reason = reason(&entry.route, request, !passthrough.is_empty());
            if reason == Reason::Outranked {
                reason = if table.lookup(request.host).bars(&entry.route) {
                    Reason::OtherStack
                } else {
                    outranked(&entry.route, found.first(), request)
                };
            }
            explanation.others.push((entry, reason));
        }
    }
    explanation.others.sort_by_key(|(_, reason)| Reverse(reason.clone()));
    if matched.is_empty() {
        explanation.ambiguous = table.other_reading(request, table.first(request));
    }
    explanation
}

/// Returns why a route that matches a request does not get it.
fn outranked(route: &Route, winner: Option<&Entry<usize>>, request: &Request<'_>) -> Reason {
    let winner = winner.map(|entry| &*entry.route);
    let order = winner.and_then(Route::order);
    if route.order().is_some() && order >= route.order() {
        Reason::Priority
    } else if route.assumes_tls() && request.scheme == Scheme::Https {
        Reason::UnknownTls
    } else if route.owner.confined && winner.is_some_and(|it| it.owner.stack != route.owner.stack) {
        Reason::OtherStack
    } else {
        Reason::Outranked
    }
}

/// Returns why a route does not match a request. `passthrough`: TLS is passed through for this
/// host.
fn reason(route: &Route, request: &Request<'_>, passthrough: bool) -> Reason {
    let rules = Rule::of(route);
    let mut rules = rules.iter().filter(|rule| rule.host.takes(request.host)).peekable();
    if rules.peek().is_none() {
        return Reason::Host;
    }
    if route.takes_connections() {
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
    } else if let Some(unmet) = matches.conditions.iter().find(|one| !one.takes(request)) {
        if matches!(unmet, Condition::Clients(_)) {
            Reason::Client
        } else {
            Reason::Condition(unmet.to_string())
        }
    } else if passthrough {
        Reason::Passthrough
    } else {
        Reason::Outranked
    }
}

#[cfg(test)]
#[path = "explain_tests.rs"]
mod tests;
