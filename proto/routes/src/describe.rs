//! Formats a route as one human-readable line.
//!
//! `weft route ls --format json` prints these texts as `details`, so they are part of the interface.

use crate::route::{
    Action, Balance, Forward, HeaderPattern, HostPattern, Matches, PathPattern, Protocol, Redirect,
    Refusal, Route, Scheme,
};
use crate::step::Step;

/// Number of list items to show; the rest is only counted.
const MAX_SHOWN: usize = 3;

impl Route {
    /// Describes the route, as in `https://app.example.com/api -> web:8080, sticky by cookie`.
    pub fn line(&self, service: &str) -> String {
        format!("{} -> {}", self.address(), self.target(service))
    }

    /// Describes the requests it matches, as in `https://app.example.com/api, only GET`.
    pub fn address(&self) -> String {
        let scheme = if self.is_secure() { "https" } else { "http" };
        let address = format!("{scheme}://{}", self.place());
        [address].into_iter().chain(conditions(&self.matches)).collect::<Vec<_>>().join(", ")
    }

    /// Returns a URL that leads to the service's tasks, given the routers' ports for HTTP and HTTPS.
    pub fn url(&self, (http, https): (u16, u16)) -> Option<String> {
        self.port().filter(|_| self.scheme_redirect().is_none())?;
        let host = self.matches.hosts.iter().find(|it| matches!(it, HostPattern::Exact(_)))?.text();
        let path = match self.matches.paths.first() {
            Some(
                PathPattern::Exact(path) | PathPattern::Prefix(path) | PathPattern::Text(path),
            ) => path,
            Some(PathPattern::Suffix(_)) | None => "",
        };
        let (scheme, port, usual) =
            if self.is_secure() { ("https", https, 443) } else { ("http", http, 80) };
        let port = if port == usual { String::new() } else { format!(":{port}") };
        Some(format!("{scheme}://{host}{port}{path}"))
    }

    fn is_secure(&self) -> bool {
        self.takes_connections()
            || self.matches.scheme == Some(Scheme::Https)
            || (self.matches.scheme.is_none() && self.has_certificate())
    }

    /// Host names and paths, as in `app.example.com/api`.
    pub(crate) fn place(&self) -> String {
        let hosts = self.matches.hosts.iter().map(host);
        let hosts = one_of(hosts.collect()).unwrap_or_else(|| "*".to_owned());
        let paths = self.matches.paths.iter().map(path);
        format!("{hosts}{}", one_of(paths.collect()).unwrap_or_default())
    }

    /// Describes what happens to the requests, as in `web:8080, sticky by cookie`.
    pub fn target(&self, service: &str) -> String {
        if let Some(redirect) = self.scheme_redirect() {
            return format!("redirect to {}", address(&redirect));
        }
        match &self.action {
            Action::Forward(forward) if forward.port == 0 => {
                notes(forward).collect::<Vec<_>>().join(", ")
            }
            Action::Forward(forward) => {
                let first = format!("{service}:{}", forward.port);
                let only = self
                    .tls
                    .as_ref()
                    .and_then(|tls| tls.redirect)
                    .map(|_| "only by HTTPS".to_owned());
                [first].into_iter().chain(only).chain(notes(forward)).collect::<Vec<_>>().join(", ")
            }
            Action::Passthrough(passthrough) if self.tls.is_some() => {
                format!("{service}:{}, TCP without TLS", passthrough.port)
            }
            Action::Passthrough(passthrough) => {
                format!("{service}:{}, TLS passed through", passthrough.port)
            }
            Action::Redirect(redirect) => format!("redirect to {}", address(redirect)),
            Action::Deny(status) => format!("refused with status {status}"),
            Action::Refuse(Refusal { reason, connections: true }) => {
                format!("connections refused: {reason}")
            }
            Action::Refuse(Refusal { reason, .. }) => {
                format!("refused with status {}: {reason}", Refusal::STATUS)
            }
        }
    }
}

/// `a`, `{a,b}`, or `{a,b,c and 5 more}`.
fn one_of(items: Vec<String>) -> Option<String> {
    let more = items.len().saturating_sub(MAX_SHOWN);
    let shown = items.get(..MAX_SHOWN).unwrap_or(&items).join(",");
    match (items.len(), more) {
        (0, _) => None,
        (1, _) => Some(shown),
        (_, 0) => Some(format!("{{{shown}}}")),
        _ => Some(format!("{{{shown} and {more} more}}")),
    }
}

pub(crate) fn host(host: &HostPattern) -> String {
    match host {
        HostPattern::Exact(text) => text.clone(),
        HostPattern::Suffix(text) => format!("*{text}"),
        HostPattern::Prefix(text) => format!("{text}*"),
    }
}

pub(crate) fn path(path: &PathPattern) -> String {
    match path {
        PathPattern::Prefix(text) => text.clone(),
        PathPattern::Exact(text) => format!("{text} (alone)"),
        PathPattern::Text(text) if text == "/" => text.clone(),
        PathPattern::Text(text) => format!("{text}*"),
        PathPattern::Suffix(text) => format!("/*{text}"),
    }
}

pub(crate) fn header(header: &HeaderPattern) -> String {
    match &header.value {
        Some(value) if header.part => format!("with {value:?} in header {}", header.name),
        Some(value) => format!("with header {}: {value}", header.name),
        None => format!("with header {}", header.name),
    }
}

fn conditions(matches: &Matches) -> impl Iterator<Item = String> {
    let list = |word: &str, items: Vec<String>| {
        (!items.is_empty()).then(|| format!("{word} {}", items.join(" or ")))
    };
    let methods = list("only", matches.methods.iter().cloned().collect());
    let headers = matches.headers.iter().map(header);
    let cookies = matches.cookies.iter().map(|(name, value)| format!("with cookie {name}={value}"));
    let clients = list("from", matches.clients.iter().map(ToString::to_string).collect());
    let except = list("not", matches.except_paths.iter().map(path).collect());
    methods
        .into_iter()
        .chain(headers)
        .chain(cookies)
        .chain(clients)
        .chain(except)
        .chain(matches.conditions.iter().map(ToString::to_string))
        .collect::<Vec<_>>()
        .into_iter()
}

fn notes(forward: &Forward) -> impl Iterator<Item = String> {
    let protocol = match forward.protocol {
        Protocol::Http => None,
        Protocol::Http2 => Some("HTTP/2"),
        Protocol::Https { verify: true } => Some("HTTPS"),
        Protocol::Https { verify: false } => Some("HTTPS without check"),
    };
    let balance = match &forward.balance {
        Balance::LeastRequests => None,
        Balance::RoundRobin => Some("in turn".to_owned()),
        Balance::ClientAddress => Some("sticky by client address".to_owned()),
        Balance::RouterCookie(_) => Some("sticky by cookie".to_owned()),
        Balance::ApplicationCookie(name) => Some(format!("sticky by cookie {name}")),
    };
    let flags = [
        (!forward.rewrites.is_empty(), "path rewritten"),
        (forward.users.is_some(), "with password"),
        (forward.rate_limit.is_some(), "rate limited"),
    ];
    let flags = flags.into_iter().filter(|(on, _)| *on);
    let weight = forward.weight.map(|weight| format!("weight {weight}"));
    let mut steps: Vec<String> = forward.steps.iter().filter_map(Step::note).collect();
    steps.dedup();
    protocol
        .map(str::to_owned)
        .into_iter()
        .chain(balance)
        .chain(weight)
        .chain(steps)
        .chain(flags.map(|(_, text)| text.to_owned()))
}

fn address(redirect: &Redirect) -> String {
    let scheme = match redirect.scheme {
        Some(Scheme::Http) => "http://",
        Some(Scheme::Https) => "https://",
        None => "",
    };
    let host = redirect.host.as_deref().unwrap_or(match scheme {
        "" => "",
        _ => "(same host)",
    });
    let path = redirect.path.as_deref().unwrap_or_default();
    format!("{scheme}{host}{path}")
}

#[cfg(test)]
mod tests {
    use crate::fixture::*;

    #[test]
    fn a_route_is_one_readable_line() {
        let sticky = [
            ("weft.http.host", "app.example.com"),
            ("weft.http.path", "/api"),
            ("weft.http.tls", "auto"),
            ("weft.http.sticky", "true"),
        ];
        let line = "https://app.example.com/api -> web:8080, sticky by cookie";
        assert_eq!(lines(&sticky), [line]);
        let canary = [
            ("weft.http.host", "*.a.example,b.example,c.example,d.example"),
            ("weft.http.path", "=/x,/y"),
            ("weft.http.cookie", "canary=1"),
            ("weft.http.from", "10.0.0.0/8"),
            ("weft.http.weight", "5"),
        ];
        let line = "http://{*.a.example,b.example,c.example and 1 more}{/x (alone),/y}, with cookie \
             canary=1, from 10.0.0.0/8 -> web:8080, weight 5";
        assert_eq!(lines(&canary), [line]);
        let redirect =
            [("weft.http.default", "true"), ("weft.http.redirect", "https://b.example/x")];
        assert_eq!(lines(&redirect), ["http://* -> redirect to https://b.example/x"]);
        let whole = passthrough(&["db.example"]).line("db");
        assert_eq!(whole, "https://db.example -> db:443, TLS passed through");
    }
}
