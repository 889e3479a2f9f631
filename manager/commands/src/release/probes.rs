//! Decides which sites a release watches, which pages it requests itself, and what it asks each node.

mod ports;
mod routes;

use routes::is_ready;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use weft_core::http_routing::cluster_of_router;
use weft_core::store::State;
use weft_proto::object::{Direction, ReleaseState, ReleaseStep, StackRelease, Task};
use weft_proto::{NodeId, wire};

/// Requests before a release: enough to tell a page that fails now and then from one that fails often.
pub(super) const BASELINE_PROBES: u32 = 20;
/// Requests per second while some fail. Otherwise it is one.
const PROBES_IN_DOUBT: u32 = 4;
/// Maximum number of routes or ports of a service that are probed.
const MAX_PROBES: usize = 8;
/// Maximum number of endpoints that a release compares, and so of its probes and watched services.
const MAX_ENDPOINTS: usize = 512;
/// Maximum number of those for one service.
const MAX_ENDPOINTS_OF_SERVICE: usize = 64;

/// What to ask each node.
pub type Queries = BTreeMap<NodeId, wire::SampleQuery>;

/// Returns the steps whose answers a release watches: those with a route, or with a site on a published
/// port. Its automatic rollback has nowhere else to go.
pub(super) fn routed<'a>(
    state: &State,
    release: &'a StackRelease,
) -> impl ExactSizeIterator<Item = &'a ReleaseStep> + use<'a> {
    let is_watched = |step: &&ReleaseStep| {
        release.direction() != Direction::UndoAfterFailure
            && (state.service_routes(step.id).is_some() || ports::are_probed(state, step))
            && state.service(step.id).is_some_and(|it| weft_deploy::progress::slots(it) != Some(0))
    };
    let mut steps: Vec<_> = release.services.iter().filter(is_watched).collect();
    if steps.len() > MAX_ENDPOINTS {
        let is_changed = |it: &ReleaseStep| it.before.as_ref().is_some_and(|old| *old != it.spec);
        steps.sort_by_cached_key(|step| !is_changed(step));
        steps.truncate(MAX_ENDPOINTS);
    }
    steps.into_iter()
}

/// Returns how many endpoints each service may have if so many are `watched`.
pub(super) fn share(watched: usize) -> usize {
    (MAX_ENDPOINTS / watched.max(1)).clamp(1, MAX_ENDPOINTS_OF_SERVICE)
}

/// Returns the probes of a step, each with the node that sends it. A new service has none, since
/// there is nothing to compare them with.
pub(super) fn of_step(
    state: &State,
    step: &ReleaseStep,
    share: usize,
    random: &dyn Fn() -> u128,
) -> Vec<(NodeId, wire::Probe)> {
    if step.before.is_none() {
        return Vec::new();
    }
    let running = state.tasks_of_service(step.id).filter(|it| it.is_running());
    let mut tasks: Vec<&Task> = running.map(|it| &**it).collect();
    // The new tasks first, if there are any.
    tasks.sort_by_cached_key(|it| {
        Reverse((step.has_acted() && it.spec == step.spec.task, random()))
    });
    let mut probes = if ports::are_probed(state, step) {
        tasks.retain(|it| it.node.is_some_and(|node| is_ready(state, node)));
        ports::probes(state, step, &tasks)
    } else {
        tasks.first().and_then(|task| routes::probes(state, step, task)).unwrap_or_default()
    };
    probes.truncate(share.min(MAX_PROBES));
    probes
}

/// Adds what a release needs to know.
pub(crate) fn add_queries(
    state: &State,
    release: &StackRelease,
    random: &dyn Fn() -> u128,
    queries: &mut Queries,
) {
    let watched = routed(state, release);
    let share = share(watched.len());
    let is_in_doubt = release.services.iter().any(|step| step.requests_fail);
    let mut routers = None;
    for step in watched {
        let mut asked = BTreeSet::new();
        if state.service_routes(step.id).is_some() {
            asked.extend(routers.get_or_insert_with(|| ready_routers(state)).iter().copied());
        }
        if ports::are_probed(state, step) {
            let nodes = state.tasks_of_service(step.id).filter_map(|task| task.node);
            asked.extend(nodes.filter(|node| is_ready(state, *node)));
        }
        for node in asked {
            queries.entry(node).or_default().services.push(step.spec.name.to_string());
        }
        let count = match step.baseline {
            _ if !release.started => continue,
            _ if is_in_doubt => PROBES_IN_DOUBT,
            // It may hold for days.
            _ if release.state == ReleaseState::Canary => continue,
            None => BASELINE_PROBES,
            Some(_) => 1,
        };
        for (node, probe) in of_step(state, step, share, random) {
            let query = queries.entry(node).or_default();
            let list = if probe.port == 0 { &mut query.probes } else { &mut query.port_probes };
            list.push(wire::Probe { count, ..probe });
        }
    }
}

fn ready_routers(state: &State) -> Vec<NodeId> {
    let nodes = state.nodes().map(|node| node.id);
    nodes.filter(|id| is_ready(state, *id) && cluster_of_router(state, *id).is_some()).collect()
}
