//! Adds the routes that keep requests from the tasks of a destination: they refuse or redirect them.
//!
//! Each has all conditions of the route that it guards and one more, so it is always asked first.

use crate::labels::keys::Keys;
use crate::labels::values;
use crate::route::{Action, HeaderPattern, HostPattern, Matches, Redirect, Route, Scheme};

/// What HAProxy answers when it denies a request.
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
            keys.refuse("redirectFromDomain", "write com.df.serviceDomain too: it says where to");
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

/// Refuses methods, and plain HTTP.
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

/// To HTTPS, at the same name and path.
fn secure() -> Action {
    Action::Redirect(Redirect { status: 302, scheme: Some(Scheme::Https), host: None, path: None })
}

/// A proxy in front says what the client spoke.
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
    let told = with_proto(plain, "https");
    match route.matches.scheme {
        Some(_) => vec![redirect, told],
        None => vec![route, redirect, told],
    }
}
