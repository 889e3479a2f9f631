//! Detects routes that conflict with those of another service.

use crate::conflict_index::{Clash, ConflictIndex};
use crate::route::{Action, Dialect, Route};
use std::fmt;

/// A route that belongs to another service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// The service that owns the route.
    pub service: String,
    /// The route, as in `app.example.com/api`.
    pub route: String,
    /// Whether the new service must be rejected in any cluster. Otherwise both routes are written
    /// for a proxy that may itself run there.
    pub fatal: bool,
    remedy: &'static str,
}

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { service, route, remedy, .. } = self;
        write!(f, "the route {route} belongs to service {service}: {remedy}")
    }
}

impl std::error::Error for Conflict {}

/// Returns the first route of a new or updated service that conflicts with another service's.
/// `others` yields the names and routes of all other services, and is iterated once.
///
/// Services may share a route if both use Interlock's labels (`com.docker.lb.*`), or if both set
/// `weft.http.weight`.
pub fn conflict<'o>(
    routes: &[Route],
    others: impl IntoIterator<Item = (&'o str, &'o [Route])>,
) -> Option<Conflict> {
    let mut claims = ConflictIndex::default();
    for route in routes {
        claims.add(route);
    }
    let mut warning = None;
    for (service, others) in others {
        let clashes = others.iter().filter_map(|route| claims.clash(route));
        for clash in clashes.filter(|clash| !may_share(clash)) {
            let found = describe(service, &clash);
            if found.fatal {
                return Some(found);
            }
            warning.get_or_insert(found);
        }
    }
    warning
}

fn may_share(clash: &Clash<'_, '_>) -> bool {
    let (first, second) = (clash.first, clash.second);
    if first.dialect.is_strict() != second.dialect.is_strict() {
        // One route takes precedence, so there is no conflict.
        return true;
    }
    if clash.tls {
        return false;
    }
    if first.scheme_redirect().is_some_and(|one| Some(one) == second.scheme_redirect()) {
        return true;
    }
    match (&first.action, &second.action) {
        (Action::Forward(one), Action::Forward(other)) => match (first.dialect, second.dialect) {
            (Dialect::Interlock, Dialect::Interlock) => true,
            (Dialect::Weft, Dialect::Weft) => one.weight.is_some() && other.weight.is_some(),
            _ => false,
        },
        (Action::Passthrough(_), Action::Passthrough(_)) => {
            first.dialect == Dialect::Interlock && second.dialect == Dialect::Interlock
        }
        // Either route sends the same response.
        (one, other) => one == other,
    }
}

fn describe(service: &str, clash: &Clash<'_, '_>) -> Conflict {
    let weights = clash.first.dialect == Dialect::Weft && clash.second.dialect == Dialect::Weft;
    let forwards = |route: &Route| matches!(route.action, Action::Forward(_));
    let remedy = if clash.tls {
        "one of them passes through TLS connections that the other terminates; choose another host"
    } else if weights && forwards(clash.first) && forwards(clash.second) {
        "choose another host or path, or set weft.http.weight on both to share the requests"
    } else {
        "choose another host or path"
    };
    Conflict {
        service: service.to_owned(),
        route: clash.first.place(),
        fatal: clash.first.dialect.is_strict(),
        remedy,
    }
}

#[cfg(test)]
#[path = "conflicts_tests.rs"]
mod tests;
