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
/// Number of endpoints that the sites of a release share, and the maximum number of its probes.
const MAX_ENDPOINTS: usize = 512;
/// Maximum number of those for one service.
const MAX_ENDPOINTS_OF_SERVICE: usize = 64;

/// What to ask each node.
pub type Queries = BTreeMap<NodeId, wire::SampleQuery>;

/// A step whose answers a release watches.
pub(crate) struct Site<'a> {
    pub(super) step: &'a ReleaseStep,
    /// It is among the sites that the release has probes for. Of the others, it sees only what
    /// visitors request through routes.
    pub(super) is_probed: bool,
}

impl Site<'_> {
    /// Says why a changed service goes unchecked, unless a visitor shows that it works.
    pub(crate) fn unverified(&self) -> Option<String> {
        (!self.is_probed && is_changed(self.step)).then(|| {
            format!(
                "it is unknown whether {} works: a release probes at most {MAX_ENDPOINTS} services; \
                 change fewer at a time to have all checked",
                self.step.spec.name
            )
        })
    }
}

fn is_changed(step: &ReleaseStep) -> bool {
    step.before.as_ref().is_some_and(|old| *old != step.spec)
}

/// Returns the steps whose answers a release watches: those with a route, or with a site on a published
/// port. Its automatic rollback has nowhere else to go.
pub(super) fn routed<'a>(
    state: &'a State,
    release: &'a StackRelease,
) -> impl Iterator<Item = &'a ReleaseStep> {
    release.services.iter().filter(move |step| {
        release.direction() != Direction::UndoAfterFailure
            && (state.service_routes(step.id).is_some() || ports::are_probed(state, step))
            && state.service(step.id).is_some_and(|it| weft_deploy::progress::slots(it) != Some(0))
    })
}

/// Returns the same steps, and decides which are probed. Changed services come first, and new ones,
/// which need no probes, last.
pub(crate) fn sites<'a>(state: &'a State, release: &'a StackRelease) -> Vec<Site<'a>> {
    let mut steps = Vec::from_iter(routed(state, release));
    if steps.len() > MAX_ENDPOINTS {
        steps.sort_by_cached_key(|step| (step.before.is_none(), !is_changed(step)));
    }
    let steps = steps.into_iter().enumerate();
    steps.map(|(rank, step)| Site { step, is_probed: rank < MAX_ENDPOINTS }).collect()
}

/// Returns how many endpoints each service may have if so many are `watched`.
pub(super) fn share(watched: usize) -> usize {
    (MAX_ENDPOINTS / watched.max(1)).clamp(1, MAX_ENDPOINTS_OF_SERVICE)
}

/// Returns the probes of a site, each with the node that sends it. A new service has none, since
/// there is nothing to compare them with.
pub(super) fn of_site(
    state: &State,
    site: &Site<'_>,
    share: usize,
    random: &dyn Fn() -> u128,
) -> Vec<(NodeId, wire::Probe)> {
    let step = site.step;
    if step.before.is_none() || !site.is_probed {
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
    let watched = sites(state, release);
    let share = share(watched.len());
    let is_in_doubt = release.services.iter().any(|step| step.requests_fail);
    let mut routers = None;
    for site in &watched {
        let step = site.step;
        let mut asked = BTreeSet::new();
        if state.service_routes(step.id).is_some() {
            asked.extend(routers.get_or_insert_with(|| ready_routers(state)).iter().copied());
        }
        if site.is_probed && ports::are_probed(state, step) {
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
        for (node, probe) in of_site(state, site, share, random) {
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
