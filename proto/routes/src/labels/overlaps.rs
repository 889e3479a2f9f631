//! Settles what happens when a service says several things about the same requests.

use super::{Problem, Reading};
use crate::claims::Claims;
use crate::route::{HostPattern, Route};
use std::collections::BTreeSet;

/// Drops routes that say the same as an earlier one. Where labels for several proxies name the same host,
/// the first dialect counts: people write them side by side while they move from one to the other.
/// Routes of one dialect that contradict each other are a problem.
pub(crate) fn settle(reading: &mut Reading) {
    let routes = std::mem::take(&mut reading.routes);
    let mut claims = Claims::default();
    let mut kept = Vec::with_capacity(routes.len());
    let mut contradicted: Vec<&Route> = Vec::new();
    for (at, route) in routes.iter().enumerate() {
        let before = routes.get(..at).unwrap_or_default();
        if before.iter().any(|other| decides(other, route)) {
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
    // Either of them may be the one that asks for a password.
    kept.retain(|route| !contradicted.contains(&route));
    reading.routes = kept;
}

/// An earlier dialect speaks of the same host.
fn decides(first: &Route, second: &Route) -> bool {
    if first.dialect == second.dialect {
        return false;
    }
    let hosts: BTreeSet<&HostPattern> = first.matches.hosts.iter().collect();
    let own = &second.matches.hosts;
    own.iter().any(|host| hosts.contains(host)) || (own.is_empty() && hosts.is_empty())
}

fn contradiction(first: &Route, second: &Route) -> Problem {
    let prefix = second.dialect.prefix();
    let name = |route: &Route| match route.name.is_empty() {
        true => "the route without a name".to_owned(),
        false => format!("the route {}", route.name),
    };
    Problem {
        label: format!("{prefix}*"),
        message: format!(
            "{} and {} take the same requests and do different things with them: give them different \
             hosts or paths",
            name(first),
            name(second)
        ),
        fatal: second.dialect.refuses(),
    }
}
