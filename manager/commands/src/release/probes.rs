//! Decides which pages a release requests itself, and what it asks each router.

use std::collections::BTreeMap;
use weft_core::http_routing::{cluster_of_router, router_nodes};
use weft_core::store::State;
use weft_proto::label::KnownLabel;
use weft_proto::object::{Direction, Node, NodeState, ReleaseState, ReleaseStep, StackRelease};
use weft_proto::{NodeId, wire};
use weft_routes::{Action, Forward, Route};

const LABEL: &str = KnownLabel::Probe.key();
/// Requests before a release: enough to tell a page that fails now and then from one that fails often.
pub(super) const BASELINE_PROBES: u32 = 20;
/// Requests per second while some fail. Otherwise it is one.
const PROBES_IN_DOUBT: u32 = 4;
/// Maximum number of routes of a service that are probed.
const MAX_ROUTES: usize = 8;

/// What to ask each node.
pub type Queries = BTreeMap<NodeId, wire::SampleQuery>;

/// Returns the steps whose routes a release watches. Its automatic rollback has nowhere else to go.
pub(super) fn routed<'a>(
    state: &'a State,
    release: &'a StackRelease,
) -> impl Iterator<Item = &'a ReleaseStep> {
    release.services.iter().filter(|step| {
        release.direction() != Direction::UndoAfterFailure
            && state.service_routes(step.id).is_some()
            && state.service(step.id).is_some_and(|it| weft_deploy::progress::slots(it) != Some(0))
    })
}

fn answers(node: &Node) -> bool {
    node.status.state == NodeState::Ready
}

/// Returns the probes of a step's routes, each with the node that sends it. A new service has none,
/// since there is nothing to compare them with.
pub(super) fn of_step(state: &State, step: &ReleaseStep) -> Option<Vec<(NodeId, wire::Probe)>> {
    let http = &state.cluster()?.settings.http;
    let path = step.spec.labels.get(LABEL);
    let is_on = path.is_none_or(|it| it.starts_with('/'));
    if !is_on || step.before.is_none() || !state.tasks_of_service(step.id).any(|it| it.is_running())
    {
        return None;
    }
    let mut probes = BTreeMap::new();
    for route in &state.service_routes(step.id)?.read().routes {
        let node = router_nodes(state, &route.service_cluster)
            .find(|id| state.node(*id).is_some_and(|it| answers(it)));
        let (Some(url), Some(node)) = (url(route, (http.port, http.tls_port)), node) else {
            continue;
        };
        let (origin, own) =
            url.split_at(url.match_indices('/').nth(2).map_or(url.len(), |(at, _)| at));
        let path = path.map_or(if own.is_empty() { "/" } else { own }, String::as_str);
        // Without the host, so that a new one is held to the answers of the old one.
        let endpoint = match route.name.as_str() {
            "" => format!("GET {path}"),
            name => format!("GET {path} of route {name}"),
        };
        let probe = wire::Probe {
            service: step.spec.name.to_string(),
            endpoint: endpoint.clone(),
            url: format!("{origin}{path}"),
            ..Default::default()
        };
        probes.entry(endpoint).or_insert((node, probe));
    }
    Some(probes.into_values().take(MAX_ROUTES).collect())
}

/// A route that is refused is probed as well, since it may have worked before.
fn url(route: &Route, ports: (u16, u16)) -> Option<String> {
    let forwarding = Route { action: Action::Forward(Box::new(Forward::to(80))), ..route.clone() };
    match &route.action {
        Action::Forward(_) => route.url(ports),
        Action::Refuse(refusal) if !refusal.connections => forwarding.url(ports),
        Action::Refuse(_) | Action::Redirect(_) | Action::Passthrough(_) | Action::Deny(_) => None,
    }
}

/// Adds what a release needs to know.
pub(crate) fn add_queries(
    state: &State,
    release: &StackRelease,
    random: &dyn Fn() -> u128,
    queries: &mut Queries,
) {
    let is_in_doubt = release.services.iter().any(|step| step.requests_fail);
    for step in routed(state, release) {
        for node in
            state.nodes().filter(|it| answers(it) && cluster_of_router(state, it.id).is_some())
        {
            queries.entry(node.id).or_default().services.push(step.spec.name.to_string());
        }
        let count = match step.baseline {
            _ if is_in_doubt => PROBES_IN_DOUBT,
            // It may hold for days.
            _ if release.state == ReleaseState::Canary => continue,
            None => BASELINE_PROBES,
            Some(_) => 1,
        };
        // One of the new tasks, if there are any.
        let task = state
            .tasks_of_service(step.id)
            .filter(|it| it.is_running())
            .max_by_key(|it| (step.has_acted() && it.spec == step.spec.task, random()));
        let Some(task) = task else { continue };
        for (node, probe) in of_step(state, step).unwrap_or_default() {
            queries.entry(node).or_default().probes.push(wire::Probe {
                task_id: task.id.to_string(),
                count,
                ..probe
            });
        }
    }
}
