//! Decides which pages of a service's routes are probed, and by which router.

use crate::service::probe_label::ProbeLabel;
use std::collections::BTreeMap;
use weft_core::http_routing::router_nodes;
use weft_core::store::State;
use weft_proto::object::{NodeState, ReleaseStep, Task};
use weft_proto::{NodeId, wire};
use weft_routes::{Action, Forward, Route};

/// Checks whether a node can be asked.
pub(super) fn is_ready(state: &State, node: NodeId) -> bool {
    state.node(node).is_some_and(|it| it.status.state == NodeState::Ready)
}

/// Returns the probes of a step's routes, which `task` should answer.
pub(super) fn probes(
    state: &State,
    step: &ReleaseStep,
    task: &Task,
) -> Option<Vec<(NodeId, wire::Probe)>> {
    let http = &state.cluster()?.settings.http;
    let path = match ProbeLabel::of(&step.spec) {
        ProbeLabel::Absent => None,
        ProbeLabel::Path(path) => Some(path),
        ProbeLabel::Off | ProbeLabel::Url { .. } => return None,
    };
    let mut probes = BTreeMap::new();
    for route in &state.service_routes(step.id)?.read().routes {
        let node = router_nodes(state, &route.service_cluster).find(|id| is_ready(state, *id));
        let (Some(url), Some(node)) = (url(route, (http.port, http.tls_port)), node) else {
            continue;
        };
        let (origin, own) =
            url.split_at(url.match_indices('/').nth(2).map_or(url.len(), |(at, _)| at));
        let path = path.unwrap_or(if own.is_empty() { "/" } else { own });
        // Without the host, so that a new one is held to the answers of the old one.
        let endpoint = match route.name.as_str() {
            "" => format!("GET {path}"),
            name => format!("GET {path} of route {name}"),
        };
        let probe = wire::Probe {
            service: step.spec.name.to_string(),
            endpoint: endpoint.clone(),
            url: format!("{origin}{path}"),
            task_id: task.id.to_string(),
            ..Default::default()
        };
        probes.entry(endpoint).or_insert((node, probe));
    }
    Some(probes.into_values().collect())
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
