//! Reads routes from labels, in the dialects of several proxies.

mod address;
mod docker_flow;
mod extended_units;
mod interlock;
mod keys;
mod limits;
mod overlaps;
mod parts;
mod routing_mesh;
mod traefik;
mod values;
mod weft;

pub(crate) use address::Address;
pub use extended_units::label_with_extended_units;

use crate::route::{Action, Certificate, Route};
use std::collections::{BTreeMap, BTreeSet};

/// The routes of a service, and what was wrong with its labels.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reading {
    /// Routes that can be served as they were meant.
    pub routes: Vec<Route>,
    /// Labels that cannot be honoured. A route that needs one of them is not among the routes.
    pub problems: Vec<Problem>,
}

/// A label that cannot be honoured.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("label {label}: {message}")]
pub struct Problem {
    /// The label's key.
    pub label: String,
    /// What is wrong, and what to write instead.
    pub message: String,
    /// The service must be refused. Otherwise a warning: the labels are those of a proxy that may run
    /// here itself and honour them.
    pub fatal: bool,
}

type Labels = BTreeMap<String, String>;

/// Returns true for labels that describe routes.
pub fn is_route_label(key: &str) -> bool {
    const FAMILIES: [&str; 5] = [
        weft::PREFIX,
        interlock::PREFIX,
        routing_mesh::PREFIX,
        docker_flow::PREFIX,
        traefik::PREFIX,
    ];
    FAMILIES.iter().any(|family| key.starts_with(family)) || key == routing_mesh::ONLY
}

/// Reads the routes of a service from its labels. `ports`: those that its tasks publish, for labels that
/// name none.
pub fn read(labels: &BTreeMap<String, String>, ports: &[u16]) -> Reading {
    let mut reading = Reading::default();
    // In the order in which they decide where two say the same.
    weft::read(labels, ports, &mut reading);
    interlock::read(labels, ports, &mut reading);
    routing_mesh::read(labels, ports, &mut reading);
    docker_flow::read(labels, ports, &mut reading);
    traefik::read(labels, ports, &mut reading);
    limits::check(&mut reading);
    overlaps::settle(&mut reading);
    reading
}

/// Returns the names of the secrets that routes need: certificates, keys and users.
pub fn secrets(reading: &Reading) -> BTreeSet<&str> {
    let mut names = BTreeSet::new();
    for route in &reading.routes {
        if let Some(Certificate::Secret { certificate, key }) =
            route.tls.as_ref().map(|tls| &tls.certificate)
        {
            names.insert(certificate.as_str());
            names.extend(key.as_deref());
        }
        if let Action::Forward(forward) = &route.action {
            let users = forward.users.as_ref();
            names.extend(users.and_then(|users| users.secret.as_deref()));
        }
    }
    names
}

/// Returns the ports of the tasks that routes send requests to.
pub fn ports(reading: &Reading) -> BTreeSet<u16> {
    let port = |route: &Route| match &route.action {
        Action::Forward(forward) => Some(forward.port),
        Action::Passthrough(passthrough) => Some(passthrough.port),
        Action::Redirect(_) | Action::Deny(_) => None,
    };
    reading.routes.iter().filter_map(port).collect()
}

#[cfg(test)]
mod tests;
