//! Expands a route into rules, each with one host, one path and the remaining conditions,
//! and orders them by precedence.
//!
//! Rules sort by precedence: the first one that matches a request wins.

use crate::condition::Condition;
use crate::route::{Certificate, HeaderPattern, HostPattern, Matches, PathPattern, Route, Scheme};
use crate::table::Request;
use crate::traefik_priority::Guard;
use http::HeaderMap;
use http::header::COOKIE;
use ipnet::IpNet;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

/// One host and path combination of a route. Rules are equal if they match the same requests.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rule {
    /// The host name.
    pub(crate) host: HostRule,
    /// Takes precedence over the path.
    pub(crate) priority: Reverse<i32>,
    pub(crate) length: Reverse<usize>,
    /// All conditions but host and path. Compared before the kind of path: more conditions win.
    pub(crate) conditions: Arc<Conditions>,
    /// The path, without a trailing slash unless it is exact. The root is an empty prefix.
    pub(crate) path: PathPattern,
}

/// The host name of a rule.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum HostRule {
    /// One name.
    Exact(String),
    /// Names with this suffix; the longest wins.
    Suffix(Reverse<usize>, String),
    /// Names with this prefix; the longest wins.
    Prefix(Reverse<usize>, String),
    /// All names.
    Any,
}

/// Conditions besides host and path. Rules with more of them take precedence.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Conditions {
    count: Reverse<usize>,
    /// Prefix length of the widest network: narrower networks take precedence.
    narrow: Reverse<u8>,
    /// The required scheme.
    pub(crate) scheme: Option<Scheme>,
    /// Methods; empty: all.
    pub(crate) methods: BTreeSet<String>,
    /// Headers that must all be present.
    pub(crate) headers: BTreeSet<HeaderPattern>,
    /// Cookies that must all be present.
    pub(crate) cookies: BTreeSet<(String, String)>,
    /// Networks of clients; empty: all.
    pub(crate) clients: BTreeSet<IpNet>,
    /// Excluded paths.
    pub(crate) except: BTreeSet<PathPattern>,
    /// Further conditions that must all be met.
    others: BTreeSet<Condition>,
}

impl Rule {
    /// Returns the distinct rules of a route.
    pub(crate) fn of(route: &Route) -> BTreeSet<Self> {
        let hosts = HostRule::of(route);
        hosts.iter().flat_map(|host| Self::at(route, host)).collect()
    }

    /// Returns the distinct rules of a route for one of its host patterns.
    pub(crate) fn at(route: &Route, host: &HostRule) -> BTreeSet<Self> {
        let matches = &route.matches;
        // With passthrough, the router never sees a path.
        let passthrough = route.takes_connections();
        let paths = if passthrough || matches.paths.is_empty() {
            vec![PathPattern::Prefix(String::new())]
        } else {
            matches.paths.iter().map(plain).collect()
        };
        let conditions =
            Arc::new(if passthrough { Conditions::default() } else { Conditions::of(matches) });
        // An expression has no length, and may guard a part of any other route's path.
        let guards_part =
            route.guard() >= Guard::Guarded && conditions.others.iter().any(Condition::names_paths);
        let rule = |path: PathPattern| Self {
            host: host.clone(),
            priority: Reverse(matches.priority),
            length: Reverse(if guards_part { usize::MAX } else { path.text().len() }),
            path,
            conditions: Arc::clone(&conditions),
        };
        paths.into_iter().map(rule).collect()
    }
}

/// Canonicalizes a pattern: `/app/` is `/app`, and `/` matches everything.
fn plain(path: &PathPattern) -> PathPattern {
    match path {
        PathPattern::Prefix(text) => PathPattern::Prefix(text.trim_end_matches('/').to_owned()),
        PathPattern::Text(text) if text.trim_start_matches('/').is_empty() => {
            PathPattern::Prefix(String::new())
        }
        PathPattern::Exact(_) | PathPattern::Text(_) | PathPattern::Suffix(_) => path.clone(),
    }
}

impl From<&HostPattern> for HostRule {
    fn from(pattern: &HostPattern) -> Self {
        match pattern {
            HostPattern::Exact(text) => Self::Exact(text.clone()),
            HostPattern::Suffix(text) => Self::Suffix(Reverse(text.len()), text.clone()),
            HostPattern::Prefix(text) => Self::Prefix(Reverse(text.len()), text.clone()),
        }
    }
}

impl HostRule {
    /// Returns the host patterns of a route, each once.
    pub(crate) fn of(route: &Route) -> BTreeSet<Self> {
        let hosts = &route.matches.hosts;
        let any = hosts.is_empty().then_some(Self::Any);
        hosts.iter().map(Self::from).chain(any).collect()
    }

    /// Checks a normalized host name.
    pub(crate) fn takes(&self, host: &str) -> bool {
        match self {
            Self::Exact(text) => host == text,
            Self::Suffix(_, text) => host.len() > text.len() && host.ends_with(text),
            Self::Prefix(_, text) => host.len() > text.len() && host.starts_with(text),
            Self::Any => true,
        }
    }

    /// Returns its string, which is unique across kinds: suffixes start with a dot, prefixes end
    /// with one.
    pub(crate) fn text(&self) -> &str {
        match self {
            Self::Exact(text) | Self::Suffix(_, text) | Self::Prefix(_, text) => text,
            Self::Any => "",
        }
    }
}

impl PathPattern {
    /// The text of the pattern, without its kind.
    pub fn text(&self) -> &str {
        match self {
            Self::Exact(text) | Self::Prefix(text) | Self::Text(text) | Self::Suffix(text) => text,
        }
    }

    /// Checks a normalized path.
    pub fn takes(&self, path: &str) -> bool {
        match self {
            Self::Exact(text) => path == text,
            Self::Prefix(text) => {
                let rest = path.strip_prefix(text.trim_end_matches('/'));
                rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
            }
            Self::Text(text) => path.starts_with(text.as_str()),
            Self::Suffix(text) => path.ends_with(text.as_str()),
        }
    }
}

impl Conditions {
    fn of(matches: &Matches) -> Self {
        let kinds = [
            matches.scheme.is_some(),
            !matches.methods.is_empty(),
            !matches.clients.is_empty(),
            !matches.except_paths.is_empty(),
        ];
        let mut conditions = Self {
            scheme: matches.scheme,
            methods: matches.methods.clone(),
            headers: matches.headers.iter().cloned().collect(),
            cookies: matches.cookies.iter().cloned().collect(),
            clients: matches.clients.iter().map(IpNet::trunc).collect(),
            except: matches.except_paths.iter().map(plain).collect(),
            others: matches.conditions.iter().cloned().collect(),
            ..Self::default()
        };
        let single = conditions.headers.len() + conditions.cookies.len() + conditions.others.len();
        conditions.count = Reverse(single + kinds.into_iter().filter(|kind| *kind).count());
        let widest = conditions.clients.iter().map(IpNet::prefix_len).min();
        conditions.narrow = Reverse(widest.unwrap_or_default());
        conditions
    }

    /// Counts them.
    pub(crate) fn count(&self) -> usize {
        self.count.0
    }

    /// Checks a request.
    pub(crate) fn take(&self, request: &Request<'_>) -> bool {
        let client = request.client.to_canonical();
        self.count.0 == 0
            || (self.scheme.is_none_or(|scheme| scheme == request.scheme)
                && (self.methods.is_empty() || self.methods.contains(request.method))
                && (self.clients.is_empty()
                    || self.clients.iter().any(|net| net.contains(&client)))
                && self.headers.iter().all(|header| header.is_in(request.headers))
                && self.cookies.iter().all(|cookie| has_cookie(request.headers, cookie))
                && !self.except.iter().any(|path| path.takes(request.path))
                && self.others.iter().all(|condition| condition.takes(request)))
    }
}

impl HeaderPattern {
    /// Checks whether one of the headers matches.
    pub(crate) fn is_in(&self, headers: &HeaderMap) -> bool {
        let fits = |found: &[u8]| match &self.value {
            None => true,
            Some(value) if self.part => {
                let value = value.as_bytes();
                value.is_empty()
                    || found.windows(value.len()).any(|part| part.eq_ignore_ascii_case(value))
            }
            Some(value) => found == value.as_bytes(),
        };
        headers.get_all(self.name.as_str()).iter().any(|found| fits(found.as_bytes()))
    }
}

/// Checks whether a cookie is present with this value.
pub(crate) fn has_cookie(headers: &HeaderMap, cookie: &(String, String)) -> bool {
    headers.get_all(COOKIE).iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b';')).any(
        |pair| {
            let mut parts = pair.trim_ascii().splitn(2, |byte| *byte == b'=');
            parts.next() == Some(cookie.0.as_bytes()) && parts.next() == Some(cookie.1.as_bytes())
        },
    )
}

impl Route {
    /// Checks whether the route serves this scheme at all.
    pub(crate) fn serves(&self, scheme: Scheme) -> bool {
        let open = self.matches.scheme.is_none_or(|only| only == scheme);
        open && !self.takes_connections() && (scheme == Scheme::Http || self.tls.is_some())
    }

    /// Checks whether the route provides a certificate for its host names.
    pub fn has_certificate(&self) -> bool {
        let certificate = self.tls.as_ref().map(|tls| &tls.certificate);
        certificate.is_some_and(|certificate| *certificate != Certificate::OfHost)
    }
}
