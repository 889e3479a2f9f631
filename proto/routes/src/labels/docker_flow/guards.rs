//! Adds guard routes, which deny or redirect requests before they reach a destination's tasks.
//!
//! Each has all conditions of the route it guards plus one more, so it always takes precedence.

use crate::labels::keys::Keys;
use crate::labels::values;
use crate::route::{Action, HeaderPattern, HostPattern, Matches, Redirect, Route, Scheme};

/// The status with which HAProxy denies a request.
const DENIED: u16 = 403;

pub(crate) fn add(routes: Vec<Route>, keys: &Keys<'_>) -> Vec<Route> {
    let mut routes: Vec<Route> =
        routes.into_iter().flat_map(|route| limited(route, keys)).collect();
    if keys.flag("redirectWhenHttpProto") {
        let redirects: Vec<Route> =
            routes.iter().map(|route| with_proto(route.instead(secure()), "http")).collect();
        routes.extend(redirects);
    }
    if keys.flag("redirectUnlessHttpsProto") {
        routes = routes.into_iter().flat_map(unless_secure).collect();
    }
    let moved = keys.read("redirectFromDomain", values::hosts);
    let first = routes.first().cloned();
    if let (Some(hosts), Some(first)) = (moved, first) {
        let Some(HostPattern::Exact(target)) = first.matches.hosts.first() else {
            keys.reject(
                "redirectFromDomain",
                "requires com.df.serviceDomain, which is the target of the redirect",
            );
            return routes;
        };
        let mut route = first.instead(Action::Redirect(Redirect {
            status: 301,
            scheme: None,
            host: Some(target.clone()),
            path: None,
        }));
        route.matches = Matches { hosts, ..Matches::default() };
        routes.push(route);
    }
    routes
}

/// Denies forbidden methods and plain HTTP.
fn limited(mut route: Route, keys: &Keys<'_>) -> Vec<Route> {
    let denied = keys.read("deniedMethods", values::methods).unwrap_or_default();
    let allowed = keys.read("allowedMethods", values::methods);
    let plain = keys.flag("denyHttp");
    let deny = |route: &Route| route.instead(Action::Deny(DENIED));
    let mut routes = Vec::new();
    if plain || allowed.is_some() {
        routes.push(deny(&route));
    }
    if plain {
        if route.matches.scheme == Some(Scheme::Http) {
            return routes;
        }
        route.matches.scheme = Some(Scheme::Https);
    }
    match allowed {
        Some(allowed) => {
            let left = allowed.difference(&denied).cloned().collect();
            route.matches.methods = left;
            if route.matches.methods.is_empty() {
                return routes;
            }
        }
        None if !denied.is_empty() => {
            let mut other = deny(&route);
            other.matches.methods = denied;
            routes.push(other);
        }
        None => {}
    }
    routes.push(route);
    routes
}

/// Redirects to HTTPS with the same host and path.
fn secure() -> Action {
    Action::Redirect(Redirect { status: 302, scheme: Some(Scheme::Https), host: None, path: None })
}

/// Matches the scheme that an upstream proxy reports for the client.
fn with_proto(mut route: Route, proto: &str) -> Route {
    route.matches.headers.push(HeaderPattern {
        name: "x-forwarded-proto".to_owned(),
        value: Some(proto.to_owned()),
        part: false,
    });
    route
}

fn unless_secure(route: Route) -> Vec<Route> {
    if route.matches.scheme == Some(Scheme::Https) {
        return vec![route];
    }
    let mut plain = route.clone();
    plain.matches.scheme = Some(Scheme::Http);
    let redirect = plain.instead(secure());
    let by_header = with_proto(plain, "https");
    match route.matches.scheme {
        Some(_) => vec![redirect, by_header],
        None => vec![route, redirect, by_header],
    }
}
