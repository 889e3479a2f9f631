//! Accumulates the steps of a router's middlewares, and builds its routes.

use crate::forward_auth::SignInPage;
use crate::route::{Action, Forward, HeaderChange, Route};
use crate::step::{AllowList, ClientAddress, Step};
use http::StatusCode;

/// The effects of the middlewares so far.
#[derive(Clone, Debug)]
pub(crate) struct RouteBuilder {
    /// Forwarding settings. Port 0 stands for `noop@internal`, which has no tasks.
    pub(crate) forward: Forward,
    /// Number of middlewares applied so far.
    pub(crate) middlewares: usize,
    /// Pages for a later step, each with its label and the number of steps before it.
    pub(crate) sign_in_pages: Vec<(String, usize, SignInPage)>,
}

impl RouteBuilder {
    pub(crate) fn new(forward: Forward) -> Self {
        Self { forward, middlewares: 0, sign_in_pages: Vec::new() }
    }

    /// Checks whether a middleware redirects some requests.
    pub(crate) fn redirects(&self) -> bool {
        self.forward.steps.iter().any(|step| matches!(step, Step::Redirect(_)))
    }

    /// Builds a router's routes from `route`, which has its match conditions.
    pub(crate) fn routes(&self, mut route: Route) -> Vec<Route> {
        let mut forward = self.forward.clone();
        // It is also the name that the certificates of HTTPS tasks must have.
        forward.host = forward.steps.iter().rev().find_map(new_host).or(forward.host);
        if forward.port == 0 {
            // What Traefik's `noop@internal` answers.
            forward.steps.push(Step::Deny(StatusCode::IM_A_TEAPOT));
        }
        let mut routes = Vec::new();
        // An allow list that comes first is a condition, so `route explain` can name its verdict.
        if let Some(Step::AllowClients(list)) = forward.steps.first()
            && let AllowList { networks, address: ClientAddress::Origin, status } = list
            && route.matches.clients.is_empty()
        {
            // The route itself has one more condition, so this one matches the remaining clients.
            routes.push(route.instead(Action::Deny(status.as_u16())));
            route.matches.clients.clone_from(networks);
            forward.steps.remove(0);
        }
        route.action = Action::Forward(Box::new(forward));
        routes.push(route);
        routes
    }
}

/// Returns the `Host` header that a step sets.
fn new_host(step: &Step) -> Option<String> {
    let Step::Headers { request, .. } = step else {
        return None;
    };
    request.iter().find_map(|change| match change {
        HeaderChange::Set(name, value) if name == "host" => Some(value.clone()),
        HeaderChange::Set(..) | HeaderChange::Add(..) | HeaderChange::Remove(_) => None,
    })
}
