//! Tells clients the contexts of route labels, so that they see the routes that routers see. Pure.

use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::object::ClusterSettings;
use weft_proto::wire;
use weft_routes::shared::hide_secrets;
use weft_routes::{Context, Problem};

/// Returns the contexts of those listed services that have route labels.
pub fn of_services(
    state: &State,
    scope: &Scope,
    listed: &[wire::ServiceListing],
) -> Vec<wire::RouteContext> {
    let context = |listing: &wire::ServiceListing| {
        let id = &listing.service.as_ref()?.id;
        let routes = state.service_routes(id.parse().ok()?)?;
        let shown = shown(scope, routes.context().clone(), routes.unresolved());
        Some(wire::RouteContext { service_id: id.clone(), ..shown })
    };
    listed.iter().filter_map(context).collect()
}

/// Returns what the cluster offers to any service, with all of its middlewares.
pub fn of_cluster(state: &State, scope: &Scope) -> wire::RouteContext {
    let options = state.cluster().into_iter().flat_map(|one| &one.settings.routes.middlewares);
    let middlewares = options.map(|(key, value)| (key.replacen('.', "@file.", 1), value.clone()));
    shown(
        scope,
        Context { middlewares: middlewares.collect(), ..state.cluster_route_context() },
        &[],
    )
}

/// Converts the settings of the cluster for the current caller.
pub fn settings_for_caller(scope: &Scope, settings: &ClusterSettings) -> wire::ClusterSettings {
    if sees_secrets(scope) { settings.into() } else { settings_without_secrets(settings) }
}

/// Converts the settings of the cluster for anyone who may read them.
pub(crate) fn settings_without_secrets(settings: &ClusterSettings) -> wire::ClusterSettings {
    let mut settings = settings.clone();
    hide_secrets(&mut settings.routes.middlewares);
    (&settings).into()
}

/// Checks whether the current caller may read the secrets in middlewares.
fn sees_secrets(scope: &Scope) -> bool {
    scope.is_admin() && scope.only().is_none()
}

fn shown(scope: &Scope, mut context: Context, problems: &[Problem]) -> wire::RouteContext {
    if !sees_secrets(scope) {
        hide_secrets(&mut context.middlewares);
    }
    let label = |(key, value)| wire::Label { key, value };
    let problem = |problem: &Problem| label((problem.label.clone(), problem.message.clone()));
    wire::RouteContext {
        service_id: String::new(),
        ports: context.ports.iter().map(|port| (*port).into()).collect(),
        context: context.encode().into_iter().map(label).collect(),
        problems: problems.iter().map(problem).collect(),
    }
}
