//! Refuses labels of Traefik and Docker Flow Proxy that the router would not serve as written, unless
//! that proxy runs in the cluster and may serve them. Pure.

use super::{RouteError, conflict_among, listed};
use crate::error::ApiError;
use std::collections::BTreeSet;
use weft_core::caller::Scope;
use weft_core::http_routing::publisher;
use weft_core::store::{ServiceRoutes, State};
use weft_proto::object::Service;
use weft_proto::spec::stack_of;
use weft_routes::shared::{defined_middlewares, used_middlewares};
use weft_routes::{Matches, Route, is_misspelling};

/// The last parts of the names of those proxies' images.
const PROXY_IMAGES: [&str; 2] = ["traefik", "docker-flow-proxy"];

/// Checks a service that is written to `before`. `after` has the services that are written with it,
/// which may define its middlewares, or be its proxy. What was wrong with it before may stay so.
pub fn check(before: &State, after: &State, scope: &Scope, new: &Service) -> Result<(), ApiError> {
    let Some(routes) = after.expected_routes_of(&new.spec) else { return Ok(()) };
    let old = before.service(new.id).and_then(|old| before.expected_routes_of(&old.spec));
    // A service that is stopped or withholds its ports is still served elsewhere, as in a migration.
    if !new.takes_its_ports() || old.as_ref().is_some_and(|old| old.labels() == routes.labels()) {
        return Ok(());
    }
    // A message may quote a borrowed middleware.
    let shown = |it: ServiceRoutes| if scope.only().is_some() { it.without_secrets() } else { it };
    let old = old.map(shown);
    let routes = shown(routes);
    let mut texts = Vec::new();
    if routes.read().routes.iter().any(Route::refuses) {
        texts = new_mistakes(old.as_ref(), &routes);
        texts.extend(misspelled_middlewares(after, scope, old.as_ref(), &routes));
    }
    let refusal = if texts.is_empty() {
        taken_route(after, scope, new, old.as_ref(), &routes).map(RouteError::Taken)
    } else {
        Some(RouteError::NotServed(listed(texts)))
    };
    // Last, since it goes through all services.
    refusal.filter(|_| !has_proxy(after, new)).map_or(Ok(()), |refusal| Err(refusal.into()))
}

/// Describes a new route that a service outside of its stack has too. Within a stack, Traefik's users
/// share a route on purpose.
fn taken_route(
    state: &State,
    scope: &Scope,
    service: &Service,
    old: Option<&ServiceRoutes>,
    new: &ServiceRoutes,
) -> Option<String> {
    let known = old.map(claims).unwrap_or_default();
    let mut added = claims(new);
    let requests = |route: &Route| Matches { priority: 0, rank: None, ..route.matches.clone() };
    added.retain(|route| known.iter().all(|old| requests(old) != requests(route)));
    added.first()?;
    let stack = stack_of(&service.spec.labels);
    let others: Vec<_> = state
        .routed_services_at(&added)
        .into_iter()
        .filter(|(other, _)| other.id != service.id)
        .filter(|(other, _)| stack.is_none() || stack_of(&other.spec.labels) != stack)
        .map(|(other, routes)| (&**other, claims(routes)))
        .collect();
    let others = others.iter().map(|(other, routes)| (*other, routes.as_slice()));
    conflict_among(scope, &added, others).map(|(_, text)| text)
}

/// Returns the routes in the labels of those proxies, without the priorities that come from the length
/// of a rule: a rule that also names another host does not mean to take this one over.
fn claims(routes: &ServiceRoutes) -> Vec<Route> {
    let mut claims = routes.read().routes.clone();
    claims.retain(|route| !route.dialect.is_strict());
    for rank in claims.iter_mut().filter_map(|route| route.matches.rank.as_mut()) {
        if !rank.explicit {
            rank.priority = 0;
        }
    }
    claims
}

fn has_proxy(state: &State, new: &Service) -> bool {
    let is_proxy = |service: &Service| {
        let image = service.spec.task.image.as_ref();
        let name = image.and_then(|it| it.reference.path().rsplit('/').next());
        name.is_some_and(|name| PROXY_IMAGES.contains(&name))
    };
    // An image of any name may be one, if it gets the router's requests.
    let http = state.cluster().map(|cluster| &cluster.settings.http);
    let mut ports = http.into_iter().flat_map(|http| [http.port, http.tls_port]);
    is_proxy(new)
        || ports.any(|port| publisher(state, port).is_some_and(|it| it.id != new.id))
        || state.services().any(|service| !service.stopped && is_proxy(service))
}

fn new_mistakes(old: Option<&ServiceRoutes>, new: &ServiceRoutes) -> Vec<String> {
    let known = old.map(|old| old.read().problems.as_slice()).unwrap_or_default();
    let mistakes = new.read().problems.iter().filter(|it| it.is_mistake && !known.contains(it));
    mistakes.map(ToString::to_string).collect()
}

/// Finds the middlewares that do not exist, but resemble one that does. Any other may be defined by a
/// later deployment.
fn misspelled_middlewares(
    state: &State,
    scope: &Scope,
    old: Option<&ServiceRoutes>,
    new: &ServiceRoutes,
) -> Vec<String> {
    let others = state.routed_services().filter(|(other, _)| scope.has(&other.spec.labels));
    let labels = others.map(|(_, routes)| routes.labels()).chain([new.labels()]);
    let of_services: BTreeSet<String> = labels.flat_map(defined_middlewares).collect();
    let options = state.cluster().into_iter().flat_map(|it| it.settings.routes.middlewares.keys());
    let of_cluster: BTreeSet<String> =
        options.filter_map(|key| Some(key.split_once('.')?.0.to_owned())).collect();
    let known = old.map(|old| used_middlewares(old.labels())).unwrap_or_default();
    let describe = |used: &String| {
        let (name, provider) = used.split_once('@')?;
        let defined = if provider == "file" { &of_cluster } else { &of_services };
        let prefix = format!("{used}.");
        let is_borrowed = new.context().middlewares.keys().any(|key| key.starts_with(&prefix));
        if is_borrowed || defined.contains(name) {
            return None;
        }
        let meant = defined.iter().find(|other| is_misspelling(name, other))?;
        Some(format!("the middleware {name} is not defined: write {meant}, or define it first"))
    };
    used_middlewares(new.labels()).difference(&known).filter_map(describe).collect()
}
