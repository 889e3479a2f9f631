//! Turns routes that cannot be served as specified into refusals, so that their requests do not
//! fall to a weaker route. Where it is unclear what a route matches, its refusal matches more.

use super::{Problem, Reading, values};
use crate::condition::Condition;
use crate::context::Owner;
use crate::route::{
    Action, Certificate, Dialect, HostPattern, Matches, Refusal, Route, Scheme, Tls,
};
use crate::traefik_priority::{Guard, Rank};
use std::collections::BTreeSet;

/// How a label affects which requests a route takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    /// It names hosts.
    Hosts,
    /// It has other conditions, or a priority.
    Precedence,
    /// It chooses between HTTP and HTTPS.
    Scheme,
}

impl Role {
    /// Returns the role of a key, in any dialect; `None` if it only affects how requests are
    /// handled.
    pub(super) fn of(key: &str) -> Option<Self> {
        match key.to_ascii_lowercase().trim_start_matches("frontend.") {
            "host" | "hosts" | "external_route" | "servicedomain" | "rule" => Some(Self::Hosts),
            "path" | "method" | "header" | "cookie" | "from" | "priority" | "context_root"
            | "servicepath" | "pathtype" | "serviceheader" => Some(Self::Precedence),
            "entrypoints" | "tls" | "srcport" => Some(Self::Scheme),
            _ => None,
        }
    }
}

/// What is known about the labels that say which requests a route takes.
#[derive(Debug, Default)]
pub(super) struct Doubts {
    /// Key and value of the label that names the hosts.
    pub(super) hosts: Option<(String, String)>,
    /// The roles of labels that are missing, misspelled or unreadable.
    pub(super) roles: BTreeSet<Role>,
}

impl Route {
    /// Returns a refusal for what this route matches.
    pub(crate) fn refusal(mut self, reason: &str) -> Self {
        let connections = self.takes_connections();
        self.action = Action::Refuse(Refusal { reason: reason.to_owned(), connections });
        // Only an open router gives way to other kinds of routes for its low priority.
        if self.matches.rank.is_some() {
            self.matches.priority = self.matches.priority.max(0);
        }
        // It keeps its certificate, or clients would not get to see the refusal.
        let is_named = self.names_all_hosts();
        if let Some(tls) = &mut self.tls {
            tls.redirect = None;
            if tls.certificate == Certificate::Automatic && !is_named {
                tls.certificate = Certificate::OfHost;
            }
        }
        self
    }

    /// Puts it before all other routes of its hosts, since its own place is unknown. A wildcard
    /// stays where it is: it would take the hosts of many services.
    pub(super) fn raise(&mut self) {
        if !self.names_all_hosts() {
            return;
        }
        self.matches.priority = i32::MAX;
        if let Some(rank) = self.matches.rank.as_mut().filter(|rank| !rank.explicit) {
            rank.priority = i64::MAX;
        }
    }

    /// Returns a refusal for all requests to the hosts that are set later.
    pub(super) fn blank_refusal(dialect: Dialect, reason: &str, connections: bool) -> Self {
        let rank = Rank {
            priority: 0,
            explicit: false,
            guard: Guard::Open,
            assumes_tls: false,
            has_host_expression: false,
            yields_to_routers: false,
        };
        Self {
            name: String::new(),
            dialect,
            service_cluster: None,
            owner: Owner::default(),
            matches: Matches {
                rank: (dialect == Dialect::Traefik).then_some(rank),
                ..Matches::default()
            },
            tls: (!connections).then(Tls::of_host),
            action: Action::Refuse(Refusal { reason: reason.to_owned(), connections }),
        }
    }

    /// Checks whether it has hosts, and no wildcard among them.
    pub(super) fn names_all_hosts(&self) -> bool {
        let is_exact = |host: &HostPattern| matches!(host, HostPattern::Exact(_));
        !self.matches.hosts.is_empty() && self.matches.hosts.iter().all(is_exact)
    }
}

/// Returns the refusals for routes with these problems. Those whose hosts are unknown have the
/// condition [`Condition::Unreadable`], until [`place`] gives them the hosts of their service.
pub(super) fn of(
    dialect: Dialect,
    mut routes: Vec<Route>,
    problems: &mut [Problem],
    doubts: &Doubts,
) -> Vec<Route> {
    let reason = problems.first().map(ToString::to_string).unwrap_or_default();
    let (label, text) = doubts.hosts.clone().unwrap_or_default();
    let mut lacks_hosts = doubts.roles.contains(&Role::Hosts);
    if routes.is_empty() && doubts.hosts.is_some() {
        let connections = label.to_ascii_lowercase().starts_with("traefik.tcp.");
        let mut blank = Route::blank_refusal(dialect, &reason, connections);
        blank.matches.conditions.push(Condition::Unreadable);
        routes.push(blank);
        lacks_hosts = true;
    }
    // Labels that name no host and ask for no guard are leftovers, which never took a request.
    if lacks_hosts && doubts.hosts.is_none() {
        routes.retain(|route| route.guard() > Guard::Open);
    }
    let mut refusals = Vec::new();
    for route in routes {
        let may_guard = route.guard() > Guard::Open && !route.refuses();
        let mut refusal = route.refusal(&reason);
        // A rule tells which of its alternatives cannot be read.
        let matches = &mut refusal.matches;
        let is_unreadable = has(matches, |part| *part == Condition::Unreadable)
            || (lacks_hosts && matches.rank.is_none());
        matches.conditions.retain(|condition| *condition != Condition::Unreadable);
        let has_expression = has(matches, |part| matches!(part, Condition::HostRegex(_)));
        if is_unreadable && matches.hosts.is_empty() && !has_expression {
            matches.hosts = names_in(&text);
            if matches.hosts.is_empty() {
                matches.conditions.push(Condition::Unreadable);
            }
        }
        if is_unreadable || doubts.roles.contains(&Role::Precedence) {
            refusal.raise();
            // It cannot be raised, so a weaker route may get the requests that it is to guard.
            if may_guard && !refusal.names_all_hosts() && !lacks_place(&refusal) {
                let mistakes = problems.iter_mut().filter(|problem| problem.is_mistake);
                mistakes.for_each(|problem| problem.fatal = true);
            }
        }
        if refusal.takes_connections() {
            // Without hosts it is for another port, or else the last route for every connection.
            refusals.extend(Some(refusal).filter(|refusal| !refusal.matches.hosts.is_empty()));
        } else if doubts.roles.contains(&Role::Scheme) {
            refusals
                .extend([Scheme::Http, Scheme::Https].map(|scheme| on(scheme, refusal.clone())));
        } else {
            refusals.push(refusal);
        }
    }
    if dialect == Dialect::Traefik && refusals.iter().any(lacks_place) {
        for problem in problems.iter_mut().filter(|problem| problem.label == label) {
            problem.message.push_str("; it names no host, so this service's hosts are refused");
            // It may guard the hosts of any service, unless it is for a name that no request has.
            let text = text.to_ascii_lowercase();
            problem.fatal |= !text.contains("host(") && !text.contains("host:");
        }
    }
    refusals
}

/// Moves a refusal to one port. One for both would have a condition less, and so a lower place.
fn on(scheme: Scheme, mut refusal: Route) -> Route {
    refusal.matches.scheme = Some(scheme);
    refusal.tls.get_or_insert_with(Tls::of_host);
    refusal.matches.rank.iter_mut().for_each(|rank| rank.assumes_tls = false);
    refusal
}

fn has(matches: &Matches, test: impl Fn(&Condition) -> bool) -> bool {
    matches.conditions.iter().flat_map(Condition::parts).any(test)
}

fn lacks_place(route: &Route) -> bool {
    route.matches.hosts.is_empty() && route.matches.conditions.contains(&Condition::Unreadable)
}

/// Gives refusals whose hosts are unknown those of the service's other routes. Without any host,
/// one typo would take down every site of the cluster.
pub(super) fn place(reading: &mut Reading) {
    let hosts = reading.routes.iter().flat_map(|route| &route.matches.hosts);
    let hosts: BTreeSet<HostPattern> = hosts.cloned().collect();
    reading.routes.retain(|route| !(lacks_place(route) && hosts.is_empty()));
    for route in reading.routes.iter_mut().filter(|route| lacks_place(route)) {
        route.matches.conditions.retain(|condition| *condition != Condition::Unreadable);
        route.matches.hosts = hosts.iter().cloned().collect();
        route.raise();
    }
}

/// Finds what looks like host names in a value that cannot be parsed.
fn names_in(text: &str) -> Vec<HostPattern> {
    let text = text.replace('\\', "").replace("://", " ").to_ascii_lowercase();
    let is_part = |c: char| c.is_alphanumeric() || "-_.*/".contains(c);
    let mut names = BTreeSet::new();
    let mut before = "";
    for word in text.split(|c| !is_part(c)).filter(|word| !word.is_empty()) {
        let name = word.split('/').next().unwrap_or_default();
        let bare = name.trim_start_matches(['*', '.']);
        // Neither a keyword nor the address of a network.
        let is_domain = bare.contains('.') && bare.ends_with(|c: char| c.is_ascii_alphabetic());
        if is_domain && bare != name {
            names.extend(values::host(&format!("*.{bare}")));
        } else if is_domain || (matches!(before, "host" | "hostsni") && !name.contains('*')) {
            names.extend(values::host(name));
        }
        before = word;
    }
    names.into_iter().collect()
}

#[cfg(test)]
#[path = "refusals_tests.rs"]
mod tests;
