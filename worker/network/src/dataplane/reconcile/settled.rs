//! Lets a round that concerns only the routing mesh skip the tunnel, the overlay networks and the
//! tasks' namespaces.

use super::DataPlane;
use crate::dataplane::ReconcileOutcome;
use crate::dataplane::ingress::{IngressPlane, MeshUnderlay};
use crate::encryption::Tunnels;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use weft_desired::Desired;
use weft_kernel::netlink::Netlink;
use weft_proto::{NodeId, TaskId};

/// The results of a round in which everything worked. Dropped when anything that they depend on
/// changes.
#[derive(Debug)]
pub(super) struct Settled {
    pub(super) tasks: BTreeMap<TaskId, Result<PathBuf, String>>,
    pub(super) underlay_kind: MeshUnderlay,
    /// The tunnel and its namespace, if there is one.
    pub(super) tunnel: Option<(Tunnels, Netlink)>,
    /// The nodes that are probed.
    pub(super) probed: BTreeSet<NodeId>,
}

/// The arguments of a round.
#[derive(Debug, Default)]
pub(super) struct Request {
    pub(super) desired: Desired,
    active: BTreeSet<TaskId>,
}

/// How far the arguments of a round differ from those of the last one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    None,
    /// Only in what the routing mesh alone depends on.
    Mesh,
    Networks,
}

impl Request {
    /// Takes the arguments of the next round, and copies only the parts that differ.
    pub(super) fn update(&mut self, desired: &Desired, active: &BTreeSet<TaskId>) -> Change {
        fn copy<T: Clone + PartialEq>(to: &mut T, from: &T) -> bool {
            let differs = to != from;
            if differs {
                to.clone_from(from);
            }
            differs
        }
        let last = &mut self.desired;
        let mesh = copy(&mut last.published, &desired.published)
            | copy(&mut last.node_addresses, &desired.node_addresses)
            | copy(&mut last.http_router, &desired.http_router)
            | copy(&mut last.http_services, &desired.http_services)
            | copy(&mut last.managers, &desired.managers);
        if copy(&mut self.active, active) || !last.is_like(desired) {
            last.clone_from(desired);
            return Change::Networks;
        }
        if mesh { Change::Mesh } else { Change::None }
    }
}

impl<I: IngressPlane> DataPlane<I> {
    /// Runs a round on top of what is `settled`. `nodes` are the nodes to probe.
    pub(super) async fn round_of_mesh(
        &mut self,
        mut settled: Settled,
        desired: &Desired,
        nodes: BTreeSet<NodeId>,
    ) -> ReconcileOutcome {
        if let Some((tunnels, inside)) = settled.tunnel.as_ref().filter(|_| settled.probed != nodes)
        {
            let unresponsive = Arc::clone(&self.unresponsive);
            self.probe_peers(nodes.clone(), &unresponsive, desired, tunnels, inside);
            settled.probed = nodes;
        }
        let mut tasks = settled.tasks.clone();
        self.publish(desired, &settled.underlay_kind, &mut tasks).await;
        self.settled = Some(settled);
        let failure = self.ingress.failure();
        ReconcileOutcome { tasks, is_behind: failure.is_some(), problems: Vec::from_iter(failure) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_desired::fixture::{desired, task, task_id};
    use weft_proto::assignment::PublishedRecord;
    use weft_proto::spec::Protocol;

    #[test]
    fn a_published_port_concerns_only_the_mesh_and_a_task_the_networks() {
        let (mut request, mut state) = (Request::default(), desired(1, [task(1)]));
        let active = [task_id(1)].into();
        assert_eq!(request.update(&state, &active), Change::Networks);
        state.revision += 1;
        assert_eq!(request.update(&state, &active), Change::None);
        let port = PublishedRecord {
            protocol: Protocol::Tcp,
            port: 8080,
            service_name: "web".parse().unwrap(),
            target: Some(80),
            address: None,
            more_addresses: Vec::new(),
            backends: Vec::new(),
            prefer: None,
            yields: false,
        };
        state.published.insert((port.protocol, port.port), port);
        assert_eq!(request.update(&state, &active), Change::Mesh);
        assert_eq!(request.update(&state, &active), Change::None);
        assert_eq!(request.update(&state, &BTreeSet::new()), Change::Networks);
        state.published.clear();
        state.tasks.clear();
        assert_eq!(request.update(&state, &BTreeSet::new()), Change::Networks);
    }
}
