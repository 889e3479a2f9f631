//! Applies the cluster's default certificate, and the redirects to HTTPS.

use super::{Labels, values};
use crate::acme::acme_orders;
use crate::https::{DefaultCertificate, HttpsSettings};
use crate::route::{Action, Certificate, Dialect, Matches, Redirect, Route, Scheme, Tls};

/// Preserves the method and body, which API clients need.
const PERMANENT: u16 = 308;

pub(super) fn apply(labels: &Labels, settings: HttpsSettings, routes: &mut Vec<Route>) {
    if let Some(default) = settings.certificate {
        let passed: Vec<Route> = routes.iter().filter(|route| is_passed(route)).cloned().collect();
        for route in routes.iter_mut() {
            // The tasks hold the certificate of such a host.
            let shares_host = |other: &Route| {
                let hosts = &other.matches.hosts;
                route.matches.hosts.iter().any(|host| hosts.contains(host))
            };
            if !passed.iter().any(shares_host) && !is_off(labels, route, "tls") {
                give_certificate(route, default, settings.wildcards);
            }
        }
        refuse_unguarded_https(routes, |_| true);
    } else if routes.iter().any(Route::has_certificate) {
        // Other proxies leave such requests to the wider route.
        refuse_unguarded_https(routes, |route| route.dialect == Dialect::Weft);
    }
    for route in routes.iter_mut() {
        close_plain_http(labels, route);
    }
    if settings.redirect {
        redirect(labels, routes);
    }
}

/// Redirects a route that has its certificate, unless its labels opt out. One that has ordered it asks
/// for no password while it waits. For all others, only routers know when their host has one: see
/// [`Route::prefers_https`].
fn close_plain_http(labels: &Labels, route: &mut Route) {
    let keeps_http = is_off(labels, route, "https-only");
    // A refusal shows itself by both schemes.
    let may_redirect =
        route.serves(Scheme::Http) && route.serves(Scheme::Https) && !route.refuses();
    let is_guarded = route.is_guarded();
    let Some(tls) = &mut route.tls else { return };
    tls.keeps_http = keeps_http;
    let redirects = match tls.certificate {
        Certificate::Secret { .. } => true,
        Certificate::Automatic | Certificate::Domains(_) => is_guarded,
        Certificate::Default(_) | Certificate::OfHost => false,
    };
    if redirects && may_redirect && !keeps_http {
        tls.redirect = tls.redirect.or(Some(PERMANENT));
    }
}

fn is_passed(route: &Route) -> bool {
    matches!(route.action, Action::Passthrough(_)) && route.tls.is_none()
}

/// Checks whether a key of `weft.http.*` turns something off for a route. The unnamed keys also
/// apply to the routes of other proxies' labels.
fn is_off(labels: &Labels, route: &Route, key: &str) -> bool {
    let prefix = Dialect::Weft.prefix();
    let find = |name: String| labels.iter().find(|(key, _)| key.eq_ignore_ascii_case(&name));
    let named = find(format!("{prefix}{}.{key}", route.name));
    let unnamed = route.dialect != Dialect::Weft || route.name.is_empty();
    named.or_else(|| find(format!("{prefix}{key}")).filter(|_| unnamed)).is_some_and(
        |(_, value)| {
            values::flag(value.trim()) == Ok(false) || value.trim().eq_ignore_ascii_case("none")
        },
    )
}

fn give_certificate(route: &mut Route, default: DefaultCertificate, wildcards: bool) {
    let names_none = route.tls.as_ref().is_some_and(|tls| tls.certificate == Certificate::OfHost);
    if !names_none || route.matches.scheme == Some(Scheme::Http) {
        return;
    }
    let redirect = route.tls.as_ref().and_then(|tls| tls.redirect);
    route.tls = Some(Tls { redirect, ..Tls::with(Certificate::Default(default)) });
    if default == DefaultCertificate::Automatic && acme_orders(route, wildcards).is_empty() {
        route.tls = Some(Tls { redirect, ..Tls::of_host() });
    }
}

/// Refuses by HTTPS what a route guards by plain HTTP only. Otherwise a wider route of the host,
/// which has a certificate, would serve it to everyone.
fn refuse_unguarded_https(routes: &mut Vec<Route>, applies: impl Fn(&Route) -> bool) {
    let plain = routes.iter().filter(|route| route.guards_plain_http_only() && applies(route));
    let refusals: Vec<Route> = plain
        .map(|route| Route {
            matches: only(route, Scheme::Https),
            tls: Some(Tls::of_host()),
            action: Action::Deny(404),
            ..route.clone()
        })
        .filter(|refusal| !routes.iter().any(|route| replaces(route, refusal, Scheme::Https)))
        .collect();
    routes.extend(refusals.into_iter().map(|mut refusal| {
        refusal.matches.rank.iter_mut().for_each(|rank| rank.yields_to_routers = true);
        refusal
    }));
}

fn redirect(labels: &Labels, routes: &mut Vec<Route>) {
    let mut redirects: Vec<Route> = Vec::new();
    for route in routes.iter_mut() {
        if !route.expects_https() || is_off(labels, route, "https-only") {
            continue;
        }
        if route.matches.scheme.is_none() {
            route.tls.iter_mut().for_each(|tls| tls.redirect = tls.redirect.or(Some(PERMANENT)));
            continue;
        }
        let to_https =
            Redirect { status: PERMANENT, scheme: Some(Scheme::Https), host: None, path: None };
        let redirect = Route {
            matches: only(route, Scheme::Http),
            // With this, the location has the cluster's HTTPS port.
            tls: Some(Tls { redirect: Some(PERMANENT), ..Tls::of_host() }),
            action: Action::Redirect(to_https),
            ..route.clone()
        };
        if !redirects.iter().any(|other| replaces(other, &redirect, Scheme::Http)) {
            redirects.push(redirect);
        }
    }
    // As on Traefik's entry point, the redirect precedes the plain router of the same rule.
    routes.retain(|route| {
        route.serves(Scheme::Https)
            || !redirects.iter().any(|redirect| replaces(route, redirect, Scheme::Http))
    });
    routes.extend(redirects);
}

fn only(route: &Route, scheme: Scheme) -> Matches {
    Matches { scheme: Some(scheme), ..route.matches.clone() }
}

/// Whether `route` has the conditions of `other`, which serves only this scheme.
fn replaces(route: &Route, other: &Route, scheme: Scheme) -> bool {
    // Twins for the two ports differ in their guards, and so in their ranks.
    let matches = Matches { rank: other.matches.rank, ..only(route, scheme) };
    route.serves(scheme)
        && route.service_cluster == other.service_cluster
        && matches == other.matches
}

#[cfg(test)]
#[path = "cluster_https_tests.rs"]
mod tests;
