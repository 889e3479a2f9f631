//! Refuses routes whose access control is among the labels of their containers, which no router of
//! Weft reads. Other labels there may be for a proxy that runs in the cluster.

use super::RouteError;
use weft_core::store::State;
use weft_proto::object::Service;
use weft_proto::spec::ServiceSpec;
use weft_routes::{Guard, Route};

/// Checks a spec that has these `routes`. A service that was published with the same labels on its
/// containers stays operable.
pub(super) fn check(
    state: &State,
    old: Option<&Service>,
    spec: &ServiceSpec,
    routes: &[Route],
) -> Result<(), RouteError> {
    let was_published = |before: &ServiceSpec| {
        route_labels(before).eq(route_labels(spec))
            && state.expected_routes_of(before).is_some_and(|it| !it.read().routes.is_empty())
    };
    let mut stored = old.into_iter().flat_map(|old| [Some(&old.spec), old.previous.as_deref()]);
    let unread = route_labels(spec).filter(|(key, value)| spec.labels.get(*key) != Some(value));
    let unread: Vec<_> = unread.map(|(key, value)| (key.clone(), value.clone())).collect();
    if routes.is_empty() || unread.is_empty() || stored.any(|it| it.is_some_and(was_published)) {
        return Ok(());
    }
    let keys = Vec::from_iter(unread.iter().map(|(key, _)| key.as_str())).join(", ");
    let mut meant = spec.clone();
    // It may turn off what the containers say for another provider, but not the service's routes.
    meant.labels.extend(unread.into_iter().filter(|(key, _)| key != "traefik.enable"));
    let is_lost = |route: &Route| {
        (route.guard() >= Guard::Guarded || !route.matches.clients.is_empty())
            && !routes.contains(route)
    };
    match state.expected_routes_of(&meant) {
        Some(meant) if meant.read().routes.iter().any(is_lost) => {
            Err(RouteError::OnContainers(keys))
        }
        Some(_) | None => Ok(()),
    }
}

/// Lists the route labels of its containers.
fn route_labels(spec: &ServiceSpec) -> impl Iterator<Item = (&String, &String)> {
    spec.task.options.labels.iter().filter(|(key, _)| weft_routes::is_route_label(key))
}
