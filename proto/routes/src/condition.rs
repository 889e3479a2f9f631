//! Defines the conditions of a route that the table does not index, and evaluates them.

use crate::describe;
use crate::regexes::Expression;
use crate::route::{HeaderPattern, HostPattern, PathPattern};
use crate::table::Request;
use ipnet::IpNet;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

/// A condition for requests. Of a list, one matching entry is enough.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Condition {
    /// Host names.
    Hosts(Vec<HostPattern>),
    /// An expression for the host name.
    HostRegex(Expression),
    /// Paths.
    Paths(Vec<PathPattern>),
    /// An expression for the path, in which all but the reserved characters are decoded.
    PathRegex(Expression),
    /// Methods, in uppercase.
    Methods(BTreeSet<String>),
    /// A header.
    Header(HeaderPattern),
    /// The lowercase name of a header, and an expression for its value.
    HeaderRegex(String, Expression),
    /// A query parameter with its value.
    Query(String, String),
    /// The name of a query parameter, and an expression for its value.
    QueryRegex(String, Expression),
    /// Networks of clients.
    Clients(Vec<IpNet>),
    /// Negation.
    Not(Box<Condition>),
    /// Conjunction.
    All(Vec<Condition>),
    /// Disjunction.
    Any(Vec<Condition>),
    /// A condition that could not be read. It is always met, and only refusals have it.
    Unreadable,
}

impl Condition {
    /// Checks a request.
    pub(crate) fn takes(&self, request: &Request<'_>) -> bool {
        match self {
            Self::Hosts(hosts) => hosts.iter().any(|host| host.takes(request.host)),
            Self::HostRegex(regex) => regex.is_match(request.host),
            Self::Paths(paths) => paths.iter().any(|path| path.takes(request.path)),
            Self::PathRegex(regex) => regex.is_match(decode(request.path, Part::Path)),
            Self::Methods(methods) => methods.contains(request.method),
            Self::Header(header) => header.is_in(request.headers),
            Self::HeaderRegex(name, regex) => {
                request.headers.get_all(name.as_str()).iter().any(|value| regex.is_match(value))
            }
            Self::Query(name, value) => {
                parameters(request.query, name).any(|found| *found == *value.as_bytes())
            }
            Self::QueryRegex(name, regex) => {
                parameters(request.query, name).any(|found| regex.is_match(found))
            }
            Self::Clients(networks) => {
                networks.iter().any(|net| net.contains(&request.client.to_canonical()))
            }
            Self::Not(inner) => !inner.takes(request),
            Self::All(all) => all.iter().all(|one| one.takes(request)),
            Self::Any(any) => any.iter().any(|one| one.takes(request)),
            Self::Unreadable => true,
        }
    }

    /// Returns the conditions that its conjunctions and disjunctions consist of.
    pub(crate) fn parts(&self) -> Vec<&Self> {
        if let Self::All(parts) | Self::Any(parts) = self {
            parts.iter().flat_map(Self::parts).collect()
        } else {
            vec![self]
        }
    }

    /// Checks whether it selects paths.
    pub(crate) fn names_paths(&self) -> bool {
        self.parts().into_iter().any(|part| matches!(part, Self::Paths(_) | Self::PathRegex(_)))
    }

    /// Counts its regular expressions.
    pub(crate) fn expressions(&self) -> usize {
        if let Self::Not(inner) = self {
            return inner.expressions();
        }
        if let Self::All(parts) | Self::Any(parts) = self {
            return parts.iter().map(Self::expressions).sum();
        }
        usize::from(matches!(
            self,
            Self::HostRegex(_) | Self::PathRegex(_) | Self::HeaderRegex(..) | Self::QueryRegex(..)
        ))
    }
}

impl HostPattern {
    /// Checks a normalized host name.
    fn takes(&self, host: &str) -> bool {
        match self {
            Self::Exact(text) => host == text,
            Self::Suffix(text) => host.len() > text.len() && host.ends_with(text),
            Self::Prefix(text) => host.len() > text.len() && host.starts_with(text),
        }
    }
}

/// Returns the decoded values of a query parameter. Traefik also splits at semicolons.
fn parameters<'q>(query: &'q str, name: &str) -> impl Iterator<Item = Cow<'q, [u8]>> {
    query
        .split(['&', ';'])
        .map(|pair| pair.split_once('=').unwrap_or((pair, "")))
        .filter(move |(key, _)| *decode(key, Part::Query) == *name.as_bytes())
        .map(|(_, value)| decode(value, Part::Query))
}

/// A part of a URL.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Path,
    Query,
}

/// Decodes percent escapes. In a path, reserved characters (RFC 3986, 2.2) stay encoded.
fn decode(text: &str, part: Part) -> Cow<'_, [u8]> {
    if !text.contains(['%', '+']) {
        return Cow::Borrowed(text.as_bytes());
    }
    let mut decoded = Vec::with_capacity(text.len());
    let mut bytes = text.bytes().enumerate();
    while let Some((at, byte)) = bytes.next() {
        let escaped = (text.get(at + 1..at + 3))
            .filter(|digits| byte == b'%' && !digits.starts_with('+'))
            .and_then(|digits| u8::from_str_radix(digits, 16).ok())
            .filter(|code| part == Part::Query || !b":/?#[]@!$&'()*+,;=%".contains(code));
        if escaped.is_some() {
            bytes.nth(1);
        }
        let plain = if byte == b'+' && part == Part::Query { b' ' } else { byte };
        decoded.push(escaped.unwrap_or(plain));
    }
    Cow::Owned(decoded)
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fn list<T>(items: &[T], word: &str, text: impl Fn(&T) -> String) -> String {
            items.iter().map(text).collect::<Vec<_>>().join(word)
        }
        match self {
            Self::Hosts(hosts) => write!(f, "host {}", list(hosts, " or ", describe::host)),
            Self::HostRegex(regex) => write!(f, "host matching {}", regex.text()),
            Self::Paths(paths) => write!(f, "path {}", list(paths, " or ", describe::path)),
            Self::PathRegex(regex) => write!(f, "path matching {}", regex.text()),
            Self::Methods(methods) => {
                write!(f, "method {}", methods.iter().cloned().collect::<Vec<_>>().join(" or "))
            }
            Self::Header(header) => f.write_str(&describe::header(header)),
            Self::HeaderRegex(name, regex) => {
                write!(f, "with header {name} matching {}", regex.text())
            }
            Self::Query(name, value) => write!(f, "with query {name}={value}"),
            Self::QueryRegex(name, regex) => {
                write!(f, "with query {name} matching {}", regex.text())
            }
            Self::Clients(networks) => {
                write!(f, "from {}", list(networks, " or ", IpNet::to_string))
            }
            Self::Not(inner) => write!(f, "not {inner}"),
            Self::All(all) => write!(f, "({})", list(all, " and ", Self::to_string)),
            Self::Any(any) => write!(f, "({})", list(any, " or ", Self::to_string)),
            Self::Unreadable => f.write_str("an unreadable condition"),
        }
    }
}
