//! Parses routes from labels, in the dialects of several proxies.

mod address;
mod cluster_https;
mod dialect_switch;
mod docker_flow;
mod interlock;
mod keys;
mod limits;
mod overlaps;
mod refusals;
mod route_builder;
mod routing_mesh;
mod tls_domains;
mod traefik;
mod values;
mod weft;

pub(crate) use address::Address;
pub use keys::is_misspelling;
pub use traefik::check_middlewares;

pub use traefik::is_enabled as is_traefik_enabled;

use crate::context::Context;
use crate::route::{Action, Certificate, Route};
use std::collections::{BTreeMap, BTreeSet};

/// The routes parsed from a service's labels, and the problems found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reading {
    /// Routes that can be served exactly as specified, and refusals in place of the others.
    pub routes: Vec<Route>,
    /// Invalid or unsupported labels. Routes that depend on them are refusals.
    pub problems: Vec<Problem>,
}

/// An invalid or unsupported label.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("label {label}: {message}")]
pub struct Problem {
    /// The label's key.
    pub label: String,
    /// What is wrong, and how to fix it.
    pub message: String,
    /// Whether the service must be rejected. Otherwise this is a warning: the label is for a proxy
    /// that may itself run in the cluster and support it.
    pub fatal: bool,
    /// Whether a route is refused for it, and only other labels can end that. Not so if it lacks
    /// something that the cluster or another service may get later.
    pub is_mistake: bool,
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

/// Parses a service's routes from its labels.
pub fn read(labels: &BTreeMap<String, String>, context: &Context) -> Reading {
    let mut reading = Reading::default();
    // In order of precedence.
    weft::read(labels, context, &mut reading);
    let given =
        weft::additions::port(labels).map(|port| Context { ports: vec![port], ..context.clone() });
    let context = given.as_ref().unwrap_or(context);
    let ports = &context.ports;
    interlock::read(labels, ports, &mut reading);
    routing_mesh::read(labels, ports, &mut reading);
    docker_flow::read(labels, ports, &mut reading);
    traefik::read(labels, context, &mut reading);
    refusals::place(&mut reading);
    weft::additions::apply(labels, context, &mut reading);
    limits::check(&mut reading);
    overlaps::resolve(&mut reading);
    for route in &mut reading.routes {
        route.owner.clone_from(&context.owner);
    }
    tls_domains::apply(labels, context, &mut reading);
    cluster_https::apply(labels, context.https, &mut reading.routes);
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
        Action::Forward(forward) => Some(forward.port).filter(|port| *port != 0),
        Action::Passthrough(passthrough) => Some(passthrough.port),
        Action::Redirect(_) | Action::Deny(_) | Action::Refuse(_) => None,
    };
    reading.routes.iter().filter_map(port).collect()
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod unreadable_tests;
