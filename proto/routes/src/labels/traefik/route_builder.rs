//! Accumulates the effects of a router's middlewares, and builds its routes.

use super::redirects::HostRedirect;
use crate::route::{Action, Forward, HostPattern, Redirect, Route, Scheme};
use ipnet::IpNet;

/// The effects of the middlewares so far.
#[derive(Clone, Debug)]
pub(crate) struct RouteBuilder {
    /// Forwarding settings.
    pub(crate) forward: Forward,
    /// Allowed client networks; `None`: all.
    pub(crate) clients: Option<Vec<IpNet>>,
    /// Redirects all requests to this scheme, with this status.
    pub(crate) scheme: Option<(Scheme, u16)>,
    /// Redirects from some host names to others.
    pub(crate) host_redirects: Vec<HostRedirect>,
    /// Number of middlewares applied so far.
    pub(crate) steps: usize,
}

impl RouteBuilder {
    pub(crate) fn new(forward: Forward) -> Self {
        Self { forward, clients: None, scheme: None, host_redirects: Vec::new(), steps: 0 }
    }

    /// Builds a router's routes from `route`, which has its match conditions.
    pub(crate) fn routes(&self, mut route: Route) -> Vec<Route> {
        route.action = Action::Forward(Box::new(self.forward.clone()));
        let mut routes = Vec::new();
        for step in &self.host_redirects {
            for host in route.matches.hosts.clone() {
                let HostPattern::Exact(name) = &host else {
                    continue;
                };
                let Some(redirect) = step.apply(name) else {
                    continue;
                };
                let mut moved = route.instead(Action::Redirect(redirect));
                moved.matches.hosts = vec![host.clone()];
                moved.matches.scheme = moved.matches.scheme.or(step.from);
                routes.push(moved);
                // A host that is redirected on both schemes never reaches the tasks.
                if step.from.is_none() {
                    route.matches.hosts.retain(|other| *other != host);
                    if route.matches.hosts.is_empty() {
                        return routes;
                    }
                }
            }
        }
        if let Some((to, status)) = self.scheme {
            let answer =
                Action::Redirect(Redirect { status, scheme: Some(to), host: None, path: None });
            let plain = route.tls.is_none().then_some(Scheme::Http);
            match route.matches.scheme.or(plain) {
                Some(from) if from == to => {}
                Some(_) => {
                    routes.push(route.instead(answer));
                    return routes;
                }
                None => {
                    let mut other = route.instead(answer);
                    other.matches.scheme = Some(to.other());
                    routes.push(other);
                }
            }
        }
        if let Some(clients) = &self.clients {
            // The route itself has one more condition, so this one matches the remaining clients.
            routes.push(route.instead(Action::Deny(403)));
            route.matches.clients.clone_from(clients);
        }
        routes.push(route);
        routes
    }
}

impl RouteBuilder {
    /// Adds a redirect that changes the host name, or only the scheme.
    pub(crate) fn add_host_redirect(&mut self, step: HostRedirect, status: u16) {
        match step.scheme_only() {
            Some(scheme) => self.scheme = Some((scheme, status)),
            None => self.host_redirects.push(step),
        }
    }
}
