//! Defines what orders Traefik's routers, and how strongly a route protects its requests.

use crate::route::{Action, Forward, Route};
use crate::step::Step;

/// The place of a route among those of Traefik's routers. All routes of one router share it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rank {
    /// The router's priority; the highest wins, whatever the host and the path.
    pub priority: i64,
    /// The priority comes from a label, rather than from the length of the rule.
    pub explicit: bool,
    /// Breaks ties, which Traefik leaves to chance.
    pub guard: Guard,
    /// The router names neither entry points nor TLS. Whether Traefik gave it HTTPS requests
    /// depends on the settings of the entry point, which labels do not show.
    pub assumes_tls: bool,
    /// Its rule has an expression for host names that does not match all of them.
    pub has_host_expression: bool,
    /// The route only keeps other kinds of routes from a port that its router is not on.
    pub yields_to_routers: bool,
}

/// How strongly a route protects its requests, weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Guard {
    /// Not at all.
    Open,
    /// It has middlewares, but none that checks the client.
    Middlewares,
    /// It admits only some clients.
    Guarded,
    /// It admits none, because it cannot be served as specified.
    Refusing,
}

impl Route {
    /// Returns how strongly it protects its requests.
    pub fn guard(&self) -> Guard {
        let own = match &self.action {
            Action::Refuse(_) => Guard::Refusing,
            Action::Deny(_) => Guard::Guarded,
            Action::Forward(forward) if forward.checks_clients() => Guard::Guarded,
            Action::Forward(_) | Action::Redirect(_) | Action::Passthrough(_) => Guard::Open,
        };
        self.matches.rank.map_or(own, |rank| own.max(rank.guard))
    }

    /// Checks whether it keeps some clients out, or all.
    pub(crate) fn is_guarded(&self) -> bool {
        self.guard() >= Guard::Guarded
    }

    /// Checks whether it stands in for a route that cannot be served.
    pub fn refuses(&self) -> bool {
        matches!(self.action, Action::Refuse(_))
    }

    /// Checks whether it matches TLS connections by their server name, rather than requests.
    pub(crate) fn takes_connections(&self) -> bool {
        match &self.action {
            Action::Passthrough(_) => true,
            Action::Refuse(refusal) => refusal.connections,
            Action::Forward(_) | Action::Redirect(_) | Action::Deny(_) => false,
        }
    }

    /// Returns what orders it among Traefik's routers; `None` if it is not one of them.
    pub(crate) fn order(&self) -> Option<(i64, Guard)> {
        self.matches.rank.map(|rank| (rank.priority, self.guard()))
    }

    pub(crate) fn assumes_tls(&self) -> bool {
        self.matches.rank.is_some_and(|rank| rank.assumes_tls)
    }
}

impl Forward {
    /// Checks whether it admits only some clients.
    fn checks_clients(&self) -> bool {
        // Lists every field, so that a new kind of guard cannot be overlooked here.
        let Self {
            users,
            steps,
            task_as_host: _,
            keep_path: _,
            port: _,
            protocol: _,
            balance: _,
            weight: _,
            per_service: _,
            upgrades: _,
            rewrites: _,
            host: _,
            request_headers: _,
            response_headers: _,
            rate_limit: _,
            compress: _,
            max_body: _,
            timeouts: _,
            proxy_protocol: _,
        } = self;
        users.is_some() || steps.iter().any(Step::checks_clients)
    }
}
