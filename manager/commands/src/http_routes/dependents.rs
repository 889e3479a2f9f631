//! Warns when a change takes away what the routes of other services use. Pure.

use std::collections::BTreeSet;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::ServiceId;
use weft_routes::Context;

/// Maximum number of services that are named.
const MAX_LISTED: usize = 20;

/// Names the services that have lost something between two states, besides the one that `changed`.
/// A request that was repeated lacks one of the states.
pub fn warnings(
    old: Option<&State>,
    new: Option<&State>,
    scope: &Scope,
    changed: Option<ServiceId>,
) -> Vec<String> {
    affected(old, new, scope, changed).1
}

/// Returns those warnings, after the services that they name, in the same order.
pub fn affected(
    old: Option<&State>,
    new: Option<&State>,
    scope: &Scope,
    changed: Option<ServiceId>,
) -> (Vec<ServiceId>, Vec<String>) {
    let Some((old, new)) = old.zip(new) else {
        return Default::default();
    };
    let mut services = Vec::new();
    let mut warnings = Vec::new();
    for id in new.changed_routes(old).filter(|id| Some(*id) != changed) {
        let (Some(service), Some(was), Some(is)) =
            (new.service(id), old.service_routes(id), new.service_routes(id))
        else {
            continue;
        };
        // Others may have changed their own labels in the meantime.
        if was.labels() != is.labels() || !scope.has(&service.spec.labels) {
            continue;
        }
        let (had, has) = (used(was.context()), used(is.context()));
        let mut lost: Vec<String> = had.difference(&has).cloned().collect();
        let unmapped = was.context().entry_points.keys().filter(|name| {
            !is.context().entry_points.contains_key(*name) && is.names_entry_point(name)
        });
        lost.extend(unmapped.map(|name| format!("the entry point {name}")));
        // Nothing is refused if a chain has merely stopped naming a middleware.
        if !lost.is_empty() && !is.read().problems.is_empty() {
            services.push(id);
            warnings.push(format!(
                "service {} can no longer use {}: the routes that need it are refused; see \"weft \
                 route ls\"",
                service.spec.name,
                lost.join(", ")
            ));
        }
    }
    let more = warnings.len().saturating_sub(MAX_LISTED);
    services.truncate(MAX_LISTED);
    warnings.truncate(MAX_LISTED);
    if more > 0 {
        warnings.push(format!("the routes of {more} more services are affected"));
    }
    (services, warnings)
}

fn used(context: &Context) -> BTreeSet<String> {
    let names = context.middlewares.keys().filter_map(|key| key.split('.').next());
    let hosts = context.services.keys().map(|host| format!("the authentication service {host}"));
    names.map(|name| format!("the middleware {name}")).chain(hosts).collect()
}
