//! Finds published ports that lead past the access control of a route. Pure.

use super::RouteError;
use crate::error::ApiError;
use ipnet::IpNet;
use std::collections::BTreeSet;
use weft_core::store::State;
use weft_proto::object::Service;
use weft_proto::spec::{Protocol, ServiceSpec};
use weft_routes::{Action, Route, Step};

/// Refuses such a port, unless the service has had it in `before`.
pub(crate) fn check(before: &State, after: &State, new: &Service) -> Result<(), ApiError> {
    let known = before.service(new.id).map(|old| targets(before, &old.spec)).unwrap_or_default();
    match targets(after, &new.spec).difference(&known).next() {
        Some(target) => Err(RouteError::Bypassed(describe(*target)).into()),
        None => Ok(()),
    }
}

/// As [`check`], for a request that writes one service. Docker's clients express `--force` only by the
/// counter in the spec.
pub fn check_request(state: &State, new: &Service, force: bool) -> Result<(), ApiError> {
    let count = new.spec.task.force_update;
    let by_counter = state.service(new.id).is_some_and(|old| count > old.spec.task.force_update);
    if force || by_counter { Ok(()) } else { check(state, state, new) }
}

/// Checks whether a service has such a port.
pub fn has_any(state: &State, service: &Service) -> bool {
    !targets(state, &service.spec).is_empty()
}

/// Describes each such port.
pub(super) fn warnings(state: &State, spec: &ServiceSpec) -> impl Iterator<Item = String> {
    targets(state, spec).into_iter().map(describe)
}

fn describe(target: u16) -> String {
    format!(
        "port {target} of the tasks is published to everybody, which bypasses the access control of \
         its route: remove the published port, or limit it to an address such as 127.0.0.1"
    )
}

/// Returns the ports of the tasks that a route guards, and that are published without an address.
fn targets(state: &State, spec: &ServiceSpec) -> BTreeSet<u16> {
    let Some(routes) = state.expected_routes_of(spec) else { return BTreeSet::new() };
    let guarded = routes.read().routes.iter().filter(|route| is_guarded(route));
    let guarded: BTreeSet<u16> = guarded.filter_map(Route::port).collect();
    let mesh = spec.ports.iter().map(|it| (it.protocol, it.address, it.target));
    let host = spec.task.host_ports.iter().map(|it| (it.protocol, it.address, it.target));
    let is_open = |address: Option<IpNet>| address.is_none_or(|it| it.addr().is_unspecified());
    mesh.chain(host)
        .filter(|(protocol, address, _)| *protocol == Protocol::Tcp && is_open(*address))
        .map(|(_, _, target)| target)
        .filter(|target| guarded.contains(target))
        .collect()
}

/// A list of allowed hosts does not count: any client can send such a name.
fn is_guarded(route: &Route) -> bool {
    let Action::Forward(forward) = &route.action else { return !route.matches.clients.is_empty() };
    let is_guard = |step: &Step| step.checks_clients() && !matches!(step, Step::AllowHosts { .. });
    !route.matches.clients.is_empty()
        || forward.users.is_some()
        || forward.steps.iter().any(is_guard)
}
