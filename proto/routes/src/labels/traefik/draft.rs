//! Collects what middlewares do to the requests of a router, and makes its routes.

use super::redirects::Move;
use crate::route::{Action, Forward, HostPattern, Redirect, Route, Scheme};
use ipnet::IpNet;

/// What happens to requests.
#[derive(Clone, Debug)]
pub(crate) struct Draft {
    /// Requests to tasks.
    pub(crate) forward: Forward,
    /// Clients who may call; `None`: all.
    pub(crate) clients: Option<Vec<IpNet>>,
    /// All requests are sent to this port, with this status.
    pub(crate) scheme: Option<(Scheme, u16)>,
    /// Some host names are sent to others.
    pub(crate) moves: Vec<Move>,
    /// Middlewares that were read.
    pub(crate) steps: usize,
}

impl Draft {
    pub(crate) fn new(forward: Forward) -> Self {
        Self { forward, clients: None, scheme: None, moves: Vec::new(), steps: 0 }
    }

    /// Makes the routes of a router from one that says which requests they take.
    pub(crate) fn routes(&self, mut route: Route) -> Vec<Route> {
        route.action = Action::Forward(Box::new(self.forward.clone()));
        let mut routes = Vec::new();
        for step in &self.moves {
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
                // What the expression takes from both ports never comes to the tasks.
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
            // The route itself has one condition more, so this takes what it leaves.
            routes.push(route.instead(Action::Deny(403)));
            route.matches.clients.clone_from(clients);
        }
        routes.push(route);
        routes
    }
}

impl Draft {
    /// Adds a step that changes host names, or only the port.
    pub(crate) fn add_move(&mut self, step: Move, status: u16) {
        match step.scheme_only() {
            Some(scheme) => self.scheme = Some((scheme, status)),
            None => self.moves.push(step),
        }
    }
}
