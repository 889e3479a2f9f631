//! Makes parts of routes that several dialects have.

use crate::route::{Action, Certificate, HostPattern, Matches, Route, StickyCookie, Tls, Users};

impl Route {
    /// Returns the route and, if it names hosts, another one for all names without a route.
    pub(crate) fn with_default(self) -> Vec<Self> {
        if self.matches.hosts.is_empty() {
            return vec![self];
        }
        let mut default = self.clone();
        default.matches.hosts.clear();
        if let Some(tls) =
            default.tls.as_mut().filter(|tls| tls.certificate == Certificate::Automatic)
        {
            tls.certificate = Certificate::OfHost;
        }
        vec![self, default]
    }

    /// Returns a route that takes the same requests and does something else with them, on both ports.
    pub(crate) fn instead(&self, action: Action) -> Self {
        let mut route = Self { action, ..self.clone() };
        if let Some(tls) = &mut route.tls {
            tls.redirect = None;
        }
        route
    }
}

impl Tls {
    /// Takes part in HTTPS if another route of the host has a certificate.
    pub(crate) fn of_host() -> Self {
        Self { certificate: Certificate::OfHost, redirect: None }
    }
}

impl Users {
    /// What browsers show when they ask for a password.
    pub(crate) const REALM: &str = "Restricted";
}

impl StickyCookie {
    /// A cookie for a route. Its name depends on what the route takes, so that routes of one host keep
    /// theirs apart, and services that share a route share its cookie.
    pub(crate) fn of(matches: &Matches, secure: bool) -> Self {
        let hosts = matches.hosts.iter().map(HostPattern::text);
        let paths = matches.paths.iter().map(|path| path.text());
        let headers = matches.headers.iter().map(|header| header.name.as_str());
        let cookies = matches.cookies.iter().map(|(name, _)| name.as_str());
        let texts = hosts.chain(["/"]).chain(paths).chain(headers).chain(cookies);
        Self {
            name: format!("weft_{:08x}", hash(texts)),
            secure,
            http_only: true,
            same_site: Some("Lax".to_owned()),
        }
    }
}

/// FNV-1a. All nodes must come to the same name, also those of another version.
fn hash<'a>(texts: impl Iterator<Item = &'a str>) -> u32 {
    texts
        .flat_map(|text| text.bytes().chain([0]))
        .fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}
