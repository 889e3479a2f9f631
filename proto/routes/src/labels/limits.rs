//! Limits on the routes of one service, far above what real configurations need.

use super::{Problem, Reading};
use crate::condition::Condition;
use crate::route::{HostPattern, Route};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of host names per route.
pub(crate) const MAX_HOSTS: usize = 1000;
/// Maximum number of paths per route.
pub(crate) const MAX_PATHS: usize = 100;
/// Maximum length of a path, in bytes.
pub(crate) const MAX_PATH_LENGTH: usize = 1024;
/// Maximum length of a header that a route sets, in bytes.
pub(crate) const MAX_HEADER_LENGTH: usize = 4096;
/// Maximum number of routes per service.
pub(crate) const MAX_ROUTES: usize = 200;
/// Maximum number of host and path combinations per service.
pub(crate) const MAX_PAIRS: usize = 5000;
/// Maximum number of regular expressions in the rules of a service.
pub(crate) const MAX_EXPRESSIONS: usize = 100;
/// Maximum number of problems to report.
pub(crate) const MAX_PROBLEMS: usize = 50;

/// Replaces the routes of a service that has too many by refusals.
pub(crate) fn check(reading: &mut Reading) {
    if let Some((message, first)) = excess(&reading.routes).zip(reading.routes.first()) {
        let label = format!("{}*", first.dialect.prefix());
        let problem =
            Problem { label, message, fatal: first.dialect.is_strict(), is_mistake: true };
        reading.routes = refusals(std::mem::take(&mut reading.routes), &problem.to_string());
        reading.problems.insert(0, problem);
    }
    if reading.problems.len() > MAX_PROBLEMS {
        reading.problems.sort_by_key(|problem| !problem.fatal);
        reading.problems.truncate(MAX_PROBLEMS);
    }
}

/// Describes the first limit that the routes exceed.
fn excess(routes: &[Route]) -> Option<String> {
    let pairs = |route: &Route| route.matches.hosts.len().max(1) * route.matches.paths.len().max(1);
    if routes.len() > MAX_ROUTES {
        Some(format!("expected at most {MAX_ROUTES} routes per service"))
    } else if routes.iter().map(pairs).sum::<usize>() > MAX_PAIRS {
        Some(format!("expected at most {MAX_PAIRS} pairs of host name and path"))
    } else if routes.iter().map(expressions).sum::<usize>() > MAX_EXPRESSIONS {
        Some(format!("expected at most {MAX_EXPRESSIONS} regular expressions per service"))
    } else {
        None
    }
}

fn expressions(route: &Route) -> usize {
    route.matches.conditions.iter().map(Condition::expressions).sum()
}

/// Refuses the hosts that the routes name as a whole, which takes few routes. Other routes cannot
/// be widened without harm to other services, so as many of them as fit are refused one by one,
/// guards first.
fn refusals(routes: Vec<Route>, reason: &str) -> Vec<Route> {
    let mut named: BTreeMap<_, BTreeSet<HostPattern>> = BTreeMap::new();
    let mut others = Vec::new();
    for route in routes {
        if route.names_all_hosts() {
            let kind = (route.dialect, route.takes_connections(), route.service_cluster);
            named.entry(kind).or_default().extend(route.matches.hosts);
        } else if !(route.takes_connections() && route.matches.hosts.is_empty()) {
            others.push(route);
        }
    }
    let whole = named.into_iter().map(|((dialect, connections, cluster), hosts)| {
        let mut refusal = Route::blank_refusal(dialect, reason, connections);
        refusal.service_cluster = cluster;
        refusal.matches.hosts = hosts.into_iter().collect();
        refusal.raise();
        refusal
    });
    others.sort_by_key(|route| Reverse(route.guard()));
    let mut fitting = Vec::new();
    for route in others {
        fitting.push(route.refusal(reason));
        if excess(&fitting).is_some() {
            fitting.pop();
        }
    }
    whole.chain(fitting).collect()
}
