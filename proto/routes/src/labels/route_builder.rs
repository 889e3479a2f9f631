//! Builds parts of routes that are common to several dialects.

use crate::route::{Action, Certificate, HostPattern, Matches, Route, StickyCookie, Tls, Users};

impl Route {
    /// Returns the route and, if it names hosts, a copy of it as the default backend.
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

    /// Returns a route with the same conditions but another action, for both HTTP and HTTPS.
    pub(crate) fn instead(&self, action: Action) -> Self {
        let mut route = Self { action, ..self.clone() };
        if let Some(tls) = &mut route.tls {
            tls.redirect = None;
        }
        route
    }
}

impl Tls {
    /// Serves HTTPS if another route of the host has a certificate.
    pub(crate) fn of_host() -> Self {
        Self::with(Certificate::OfHost)
    }

    /// Serves HTTPS with this certificate.
    pub fn with(certificate: Certificate) -> Self {
        Self { certificate, redirect: None, keeps_http: false }
    }
}

impl Users {
    /// The realm that browsers show when they prompt for a password.
    pub(crate) const REALM: &str = "Restricted";
}

impl StickyCookie {
    /// Returns the cookie for a route. Its name is derived from the match conditions, so routes of
    /// one host get different cookies, while services that share a route share its cookie.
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

/// FNV-1a. All nodes must compute the same name, across releases too.
fn hash<'a>(texts: impl Iterator<Item = &'a str>) -> u32 {
    texts
        .flat_map(|text| text.bytes().chain([0]))
        .fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}
