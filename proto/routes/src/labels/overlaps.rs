//! Resolves routes of one service that match the same requests.

use super::{Problem, Reading};
use crate::conflict_index::ConflictIndex;
use crate::route::{HostPattern, Route};
use std::collections::BTreeSet;

/// Drops duplicate routes. If labels for several proxies name the same host, the first dialect
/// wins: users keep both sets while they migrate. Contradictory routes within one dialect are
/// reported as a problem.
pub(crate) fn resolve(reading: &mut Reading) {
    let routes = std::mem::take(&mut reading.routes);
    let mut claims = ConflictIndex::default();
    let mut kept = Vec::with_capacity(routes.len());
    let mut contradicted: Vec<&Route> = Vec::new();
    for (at, route) in routes.iter().enumerate() {
        let before = routes.get(..at).unwrap_or_default();
        if before.iter().any(|other| overrides(other, route)) {
            continue;
        }
        let Some(clash) = claims.clash(route) else {
            claims.add(route);
            kept.push(route.clone());
            continue;
        };
        if clash.first.action != route.action || clash.first.tls != route.tls {
            reading.problems.push(contradiction(clash.first, route));
            contradicted.push(clash.first);
        } else if clash.first.matches != route.matches {
            claims.add(route);
            kept.push(route.clone());
        }
    }
    // Drop both: either may be the one that requires a password.
    kept.retain(|route| !contradicted.contains(&route));
    reading.routes = kept;
}

/// Whether `first` is in an earlier dialect and names the same host.
fn overrides(first: &Route, second: &Route) -> bool {
    if first.dialect == second.dialect {
        return false;
    }
    let hosts: BTreeSet<&HostPattern> = first.matches.hosts.iter().collect();
    let own = &second.matches.hosts;
    own.iter().any(|host| hosts.contains(host)) || (own.is_empty() && hosts.is_empty())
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
    }
}
