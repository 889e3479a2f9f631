//! Warns about HTTP routes that are not served, or not as intended.

use crate::http_routes::{conflict, open_ports, waits_for_certificate};
use weft_core::caller::Scope;
use weft_core::http_routing;
use weft_core::http_routing::{NODE_LABEL, find_secret, named_secrets, publisher};
use weft_core::store::{ServiceRoutes, State};
use weft_proto::object::Service;
use weft_routes::PLACEHOLDER_PORT;
use weft_routes::shared::{defined_guards, used_middlewares};

/// Maximum number of warnings about one service.
const MAX_LISTED: usize = 5;

/// Checks whether the last update of a service may have changed its routes or ports, so that
/// warnings are not repeated on every update.
pub fn may_have_changed(service: &Service) -> bool {
    let now = &service.spec;
    service.previous.as_deref().is_none_or(|before| {
        (&before.labels, &before.ports, &before.task.host_ports)
            != (&now.labels, &now.ports, &now.task.host_ports)
    })
}

/// Returns warnings about the routes of a service, and about published ports that collide with the
/// router's.
pub fn warnings(state: &State, scope: &Scope, service: &Service) -> Vec<String> {
    let cluster = state.cluster();
    let settings = cluster.map(|cluster| cluster.settings.http.clone()).unwrap_or_default();
    let routes = state.expected_routes_of(&service.spec);
    let routes =
        if scope.only().is_some() { routes.map(ServiceRoutes::without_secrets) } else { routes };
    let routes = routes.as_ref();
    let mut warnings = match routes {
        Some(routes) => of_routes(state, scope, service, routes),
        None => Vec::new(),
    };
    let serves = routes.is_some_and(|routes| !routes.read().routes.is_empty());
    for port in [settings.port, settings.tls_port] {
        let Some(holder) = publisher(state, port) else {
            continue;
        };
        if holder.id == service.id && state.routed_services().next().is_some() {
            warnings.push(format!(
                "port {port} is also used for HTTP routes: they are not served on it where this \
                 service has it; publish another one, or change theirs with \"weft cluster \
                 update\""
            ));
        } else if serves && holder.id != service.id {
            let whose = if scope.has(&holder.spec.labels) {
                format!("service {}", holder.spec.name)
            } else {
                "another service".to_owned()
            };
            warnings.push(format!(
                "port {port} is published by {whose}: connections to it go there, and not to HTTP \
                 routes; publish another port there, or change theirs with \"weft cluster update\""
            ));
        }
    }
    let more = warnings.len().saturating_sub(MAX_LISTED);
    warnings.truncate(MAX_LISTED);
    if more > 0 {
        warnings.push(format!("{more} more warnings about HTTP routes"));
    }
    warnings
}

fn of_routes(
    state: &State,
    scope: &Scope,
    service: &Service,
    labels: &ServiceRoutes,
) -> Vec<String> {
    let reading = labels.read();
    let mut warnings: Vec<String> = reading
        .problems
        .iter()
        .map(|problem| format!("{problem}; the affected routes are not served"))
        .collect();
    if labels.context().ports == [PLACEHOLDER_PORT]
        && weft_routes::ports(reading).contains(&PLACEHOLDER_PORT)
    {
        warnings.push(
            "a route names no port, so it uses the lowest that the image exposes, and is not served \
             if there is none: check with \"weft route ls\""
                .to_owned(),
        );
    }
    warnings.extend(unused_guards(state, labels));
    warnings.extend(open_ports::warnings(state, &service.spec));
    let taken = conflict(state, scope, service.id, &reading.routes);
    warnings.extend(taken.map(|(_, text)| text));
    for route in &reading.routes {
        let address = route.address();
        let missing = |name: &&str| find_secret(state, &service.spec.labels, name).is_none();
        if let Some(secret) = named_secrets(route).find(missing) {
            warnings
                .push(format!("the route {address} needs secret {secret}, which does not exist"));
        }
        if waits_for_certificate(state, route) {
            warnings.push(format!(
                "the route {address} needs an automatic certificate, but ACME is not enabled: \
                 enable it with \"weft cluster update --acme-email YOUR_EMAIL\""
            ));
        }
    }
    for cluster in http_routing::clusters_of(state, service.id) {
        if http_routing::router_nodes(state, &cluster).next().is_none() {
            warnings.push(match cluster {
                Some(name) if state.has_ingress_nodes() => format!(
                    "no ingress node serves service cluster {name}: add one with \"weft node \
                     update --label-add weft.ingress=true --label-add {NODE_LABEL}={name} NODE\""
                ),
                None if state.has_ingress_nodes() => "no node routes HTTP requests: none with the \
                     label weft.ingress=true meets the constraints in \"weft cluster info\""
                    .to_owned(),
                Some(name) => format!(
                    "no node serves service cluster {name}: add nodes with \"weft node update \
                     --label-add {NODE_LABEL}={name} NODE\""
                ),
                None => {
                    "no node routes HTTP requests: \"weft cluster update --http-node-add\" has \
                         excluded them"
                        .to_owned()
                }
            });
        }
    }
    warnings
}

/// Warns of access control that a service defines beside its routes, and that no router uses.
fn unused_guards(state: &State, own: &ServiceRoutes) -> Vec<String> {
    if own.read().routes.is_empty() {
        return Vec::new();
    }
    let used = used_middlewares(own.labels());
    let is_borrowed = |name: &str| {
        let prefix = format!("{name}@swarm.");
        let mut keys = state.routed_services().flat_map(|(_, it)| it.context().middlewares.keys());
        keys.any(|key| key.starts_with(&prefix))
    };
    defined_guards(own.labels())
        .into_iter()
        .filter(|name| !used.contains(&format!("{name}@swarm")) && !is_borrowed(name))
        .map(|name| {
            format!(
                "no router uses the middleware {name}, so it protects nothing yet: name it in \
                 traefik.http.routers.ROUTER.middlewares"
            )
        })
        .collect()
}
