//! Decides which sets of names the cluster orders certificates for.

use crate::http_routing::find_certificate;
use crate::store::State;
use std::collections::{BTreeMap, BTreeSet};
use weft_routes::{Certificate, Route, acme_orders, certificate_name, covering_names};

/// Maximum number of names in one order, as at Let's Encrypt.
const MAX_NAMES: usize = 100;
/// After so many failed attempts to renew a wildcard, about nine hours, the names below it get
/// certificates of their own.
const MAX_WILDCARD_ATTEMPTS: u32 = 5;

/// Sets of names, each with the stack whose allowance its orders count toward: `None` unless only
/// confined routes need it.
pub type Wanted = BTreeMap<BTreeSet<String>, Option<String>>;

/// Returns the certificates that the routes of all services need. Stopped services need none; those
/// that they have are kept until they expire.
pub fn wanted(state: &State) -> Wanted {
    let wildcards =
        state.cluster().is_some_and(|it| it.settings.certificates.dns_provider.is_some());
    let started = state.routed_services().filter(|(service, _)| !service.stopped);
    let routes = || state.routed_services().flat_map(|(_, routes)| &routes.read().routes);
    let provided: BTreeSet<(&Option<String>, String)> = routes()
        .filter(|route| route.has_certificate() && !has_default(route) && !route.owner.confined)
        .flat_map(|route| {
            let names = route.matches.hosts.iter().filter_map(certificate_name);
            names.map(|name| (&route.service_cluster, name))
        })
        .collect();
    let mut wanted = Wanted::new();
    for route in started.flat_map(|(_, routes)| &routes.read().routes) {
        let stack = route.owner.confined.then(|| route.owner.stack.clone().unwrap_or_default());
        for mut names in acme_orders(route, wildcards) {
            if has_default(route) {
                names.retain(|name| !provided.contains(&(&route.service_cluster, name.clone())));
            }
            for names in split(state, names) {
                let payer = wanted.entry(names).or_insert_with(|| stack.clone());
                *payer = payer.take().min(stack.clone());
            }
        }
    }
    drop_covered(state, &mut wanted);
    wanted
}

/// Whether a route has the cluster's default certificate.
pub fn has_default(route: &Route) -> bool {
    route.tls.as_ref().is_some_and(|tls| matches!(tls.certificate, Certificate::Default(_)))
}

/// Splits a set that is too large for one order, unless the CA has accepted it before.
fn split(state: &State, names: BTreeSet<String>) -> Vec<BTreeSet<String>> {
    if names.len() > MAX_NAMES && is_issued(state, &names, u32::MAX) {
        return vec![names];
    }
    let names: Vec<String> = names.into_iter().collect();
    names.chunks(MAX_NAMES).map(|chunk| chunk.iter().cloned().collect()).collect()
}

/// Drops the sets whose names are all in certificates with wildcards. Those count only once they are
/// issued, so that trouble with the DNS provider blocks no name that can do without it.
fn drop_covered(state: &State, wanted: &mut Wanted) {
    let has_wildcard = |names: &BTreeSet<String>| names.iter().any(|name| name.starts_with('*'));
    let covered: BTreeSet<(String, Option<String>)> = wanted
        .iter()
        .filter(|(names, _)| has_wildcard(names) && is_issued(state, names, MAX_WILDCARD_ATTEMPTS))
        .flat_map(|(names, stack)| names.iter().map(|name| (name.clone(), stack.clone())))
        .collect();
    wanted.retain(|names, stack| {
        let listed = |name: String| {
            covered.contains(&(name.clone(), None)) || covered.contains(&(name, stack.clone()))
        };
        has_wildcard(names) || !names.iter().all(|name| covering_names(name).any(listed))
    });
}

fn is_issued(state: &State, names: &BTreeSet<String>, max_attempts: u32) -> bool {
    find_certificate(state, names)
        .is_some_and(|(_, known)| known.valid.is_some() && known.attempts <= max_attempts)
}
