//! Resolves routes of one service that match the same requests.

use super::{Problem, Reading};
use crate::condition::Condition;
use crate::conflict_index::ConflictIndex;
use crate::route::Route;
use crate::traefik_priority::Guard;
use std::collections::BTreeSet;

/// Drops duplicate routes. If labels for several proxies name the same host, the first dialect
/// wins: users keep both sets while they migrate. Contradictory routes within one dialect are
/// reported as a problem, and refused.
pub(crate) fn resolve(reading: &mut Reading) {
    let all = std::mem::take(&mut reading.routes);
    let routes: Vec<Route> = all.iter().filter_map(|route| remainder(route, &all)).collect();
    let mut claims = ConflictIndex::default();
    let mut kept = Vec::with_capacity(routes.len());
    let mut contradicted: Vec<(&Route, String)> = Vec::new();
    for route in &routes {
        // Between Traefik's routers, the stronger guard settles a tie.
        let clash = claims.clash(route).filter(|clash| {
            clash.tls || route.matches.rank.is_none() || clash.first.guard() == route.guard()
        });
        if let Some(first) = clash.map(|clash| clash.first) {
            if first.action != route.action || first.tls != route.tls {
                let problem = contradiction(first, route);
                contradicted.extend([first, route].map(|one| (one, problem.to_string())));
                reading.problems.push(problem);
            } else if first.matches == route.matches {
                continue;
            }
        }
        claims.add(route);
        kept.push(route);
    }
    // Refuse both: either may be the one that requires a password.
    for route in kept {
        let route = match contradicted.iter().find(|(one, _)| *one == route) {
            Some((_, reason)) => route.clone().refusal(reason),
            None => route.clone(),
        };
        if !reading.routes.contains(&route) {
            reading.routes.push(route);
        }
    }
}

/// Returns what the routes of earlier dialects leave of a route. They take its hosts, but not its
/// guard: a guard is only replaced by another one for the same paths.
fn remainder(route: &Route, all: &[Route]) -> Option<Route> {
    let guard = guard_of(route, all);
    let mut rest = route.clone();
    for first in all.iter().filter(|first| first.dialect < route.dialect && !first.refuses()) {
        let (hosts, own) = (&first.matches.hosts, &route.matches.hosts);
        let is_shared =
            own.iter().any(|host| hosts.contains(host)) || (own.is_empty() && hosts.is_empty());
        if !is_shared || (guard >= Guard::Guarded && !have_same_paths(first, route)) {
            continue;
        }
        if guard == Guard::Guarded && guard_of(first, all) < Guard::Guarded {
            let above = first.matches.priority.saturating_add(1);
            rest.matches.priority = rest.matches.priority.max(above);
            continue;
        }
        rest.matches.hosts.retain(|host| !hosts.contains(host));
        if rest.matches.hosts.is_empty() {
            return None;
        }
    }
    Some(rest)
}

/// Returns the strongest guard among the routes that come from the same labels as this one.
fn guard_of(route: &Route, all: &[Route]) -> Guard {
    let guard = |one: &Route| {
        let least = if one.matches.clients.is_empty() { Guard::Open } else { Guard::Guarded };
        one.guard().max(least)
    };
    let siblings =
        all.iter().filter(|one| (one.dialect, &one.name) == (route.dialect, &route.name));
    let served = siblings.filter(|one| one.refuses() == route.refuses());
    served.map(guard).max().unwrap_or(Guard::Open)
}

fn have_same_paths(first: &Route, second: &Route) -> bool {
    fn paths(route: &Route) -> BTreeSet<&str> {
        let texts = route.matches.paths.iter().map(|path| path.text().trim_end_matches('/'));
        texts.filter(|text| !text.is_empty()).collect()
    }
    paths(first) == paths(second) && !second.matches.conditions.iter().any(Condition::names_paths)
}

fn contradiction(first: &Route, second: &Route) -> Problem {
    let prefix = second.dialect.prefix();
    let name = |route: &Route| {
        if route.name.is_empty() {
            "the unnamed route".to_owned()
        } else {
            format!("the route {}", route.name)
        }
    };
    Problem {
        label: format!("{prefix}*"),
        message: format!(
            "{} and {} match the same requests but handle them differently: give them different \
             hosts or paths",
            name(first),
            name(second)
        ),
        fatal: second.dialect.is_strict(),
        is_mistake: true,
    }
}
