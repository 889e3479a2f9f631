//! Defines the cluster's settings for HTTPS, and what routes need to be served by HTTPS.

use crate::acme::certificate_name;
use crate::context::Owner;
use crate::route::{Action, Certificate, Dialect, Route, Scheme};
use crate::traefik_priority::Guard;
use std::collections::{BTreeMap, BTreeSet};

/// The name of the cluster's default certificate among a service's secrets. No user's secret has a
/// space in its name.
pub const DEFAULT_SECRET_NAME: &str = "of the cluster";

/// The cluster's settings for HTTPS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HttpsSettings {
    /// The certificate of routes that name none.
    pub certificate: Option<DefaultCertificate>,
    /// All routes that are meant for HTTPS redirect plain HTTP, also before their host has a
    /// certificate, and in place of Traefik's routers for plain HTTP.
    pub redirect: bool,
    /// The cluster can order certificates for wildcards.
    pub wildcards: bool,
}

/// Where the cluster's default certificate comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DefaultCertificate {
    /// Ordered through ACME.
    Automatic,
    /// The secret [`DEFAULT_SECRET_NAME`].
    Secret,
}

impl HttpsSettings {
    pub(crate) fn encode(self) -> impl Iterator<Item = (String, String)> {
        let certificate = self.certificate.map(|certificate| match certificate {
            DefaultCertificate::Automatic => "https.auto",
            DefaultCertificate::Secret => "https.secret",
        });
        let redirect = self.redirect.then_some("https.redirect");
        let keys = [certificate, redirect, self.wildcards.then_some("https.wildcards")];
        keys.into_iter().flatten().map(|key| (key.to_owned(), String::new()))
    }

    pub(crate) fn decode(pairs: &BTreeMap<String, String>) -> Self {
        let automatic = pairs.contains_key("https.auto").then_some(DefaultCertificate::Automatic);
        let secret = pairs.contains_key("https.secret").then_some(DefaultCertificate::Secret);
        Self {
            certificate: automatic.or(secret),
            redirect: pairs.contains_key("https.redirect"),
            wildcards: pairs.contains_key("https.wildcards"),
        }
    }
}

impl Owner {
    /// Whether a route of this owner that has no certificate may be served with one of `lender`.
    pub fn may_use_certificate_of(&self, lender: &Self) -> bool {
        self.stack == lender.stack
            || (!lender.confined && (!self.confined || lender.stack.is_none()))
    }
}

impl Route {
    /// Whether its clients are meant to use HTTPS, as opposed to being free to.
    pub fn expects_https(&self) -> bool {
        let denies = matches!(self.action, Action::Deny(_));
        let only = |redirects| redirects || self.matches.scheme == Some(Scheme::Https);
        self.serves(Scheme::Https)
            && (self.has_certificate()
                || (!denies && self.tls.as_ref().is_some_and(|tls| only(tls.redirect.is_some()))))
    }

    /// Whether it redirects plain HTTP to HTTPS for the hosts that have a certificate.
    pub fn prefers_https(&self) -> bool {
        let Some(tls) = &self.tls else { return false };
        // A router of Traefik says by which schemes it serves, unless its labels ask Weft for a certificate.
        let has_asked = !matches!(tls.certificate, Certificate::OfHost | Certificate::Default(_));
        let is_open = self.dialect != Dialect::Traefik || has_asked && self.serves(Scheme::Http);
        is_open
            && matches!(self.action, Action::Forward(_))
            && self.serves(Scheme::Https)
            && !tls.keeps_http
    }

    /// Returns the names that need a certificate for the route to work as it is meant to.
    pub fn https_names(&self) -> BTreeSet<String> {
        let hosts = self.matches.hosts.iter().filter(|_| self.expects_https());
        hosts.filter_map(certificate_name).collect()
    }

    /// Whether it keeps some clients out, but sees only plain HTTP. The same request by HTTPS would
    /// go to another route.
    pub fn guards_plain_http_only(&self) -> bool {
        self.guard() >= Guard::Guarded && !self.takes_connections() && !self.serves(Scheme::Https)
    }
}
