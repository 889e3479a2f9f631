//! Warns of nodes whose release drops a route that it cannot guard, so that a weaker route takes
//! its requests. Pure.

use weft_core::caller::Scope;
use weft_core::http_routing::cluster_of_router;
use weft_core::store::{ServiceRoutes, State};
use weft_proto::object::Feature;

/// Maximum number of nodes that are named.
const MAX_LISTED: usize = 10;

/// Returns warnings about the nodes that would not serve these routes as they are meant.
pub(super) fn warnings(state: &State, scope: &Scope, routes: &ServiceRoutes) -> Vec<String> {
    let Some(what) = needs_guards(routes) else {
        return Vec::new();
    };
    let all = &routes.read().routes;
    let older: Vec<&str> = state
        .nodes()
        .filter(|node| !node.description.features.contains(&Feature::RouteGuards))
        .filter(|node| {
            cluster_of_router(state, node.id).is_some_and(|cluster| {
                all.is_empty() || all.iter().any(|route| route.service_cluster == cluster)
            })
        })
        .map(|node| node.description.hostname.as_str())
        .collect();
    let mut warnings = Vec::new();
    if let Some(first) = older.first() {
        // Users of a stack cannot list nodes either.
        let (who, example) = match scope.only() {
            Some(_) => ("some routing nodes".to_owned(), "NODE"),
            None => (format!("the routing nodes {}", listed(&older)), *first),
        };
        warnings.push(format!(
            "{who} run an older release, which does not honor {what}, and may serve guarded paths \
             without their guard: upgrade them, or stop each from routing, as in \"weft cluster \
             update --http-node-add 'node.hostname!={example}'\""
        ));
    }
    if let Some(manager) = state.manager_without(Feature::RouteGuards) {
        warnings.push(format!(
            "manager {} runs release {}, which does not tell its nodes about {what}: upgrade it",
            manager.description.hostname, manager.description.version
        ));
    }
    warnings
}

/// Names something in the routes that older releases get wrong.
fn needs_guards(routes: &ServiceRoutes) -> Option<&'static str> {
    let has =
        |is: fn(&str) -> bool| routes.labels().keys().any(|key| is(&key.to_ascii_lowercase()));
    let (context, reading) = (routes.context(), routes.read());
    if reading.routes.is_empty() && reading.problems.is_empty() {
        None
    } else if has(|key| {
        ["forwardauth.", "forward-auth", "auth.forward."].iter().any(|part| key.contains(part))
    }) {
        Some("forward authentication")
    } else if !context.middlewares.is_empty() {
        Some("shared middlewares")
    } else if context.entry_points.keys().any(|name| routes.names_entry_point(name)) {
        Some("mapped entry points")
    } else if !reading.problems.is_empty() {
        Some("the refusal of routes that cannot be served")
    } else {
        has(|key| key.starts_with("traefik.") && key.ends_with(".priority"))
            .then_some("Traefik's priorities")
    }
}

fn listed(names: &[&str]) -> String {
    match names.split_at_checked(MAX_LISTED) {
        Some((first, more)) if !more.is_empty() => {
            format!("{} and {} more", first.join(", "), more.len())
        }
        _ => names.join(", "),
    }
}
