//! Finds the nodes whose sessions must be woken for a change of the state. Pure.
//!
//! These are the nodes with other assignments than before, and those that a command or a draining
//! task may wait for. Every session also catches up at its agent's next heartbeat, so this decides
//! only when a node learns of a revision, not what it learns. In a large cluster, that is soon
//! enough for a node that is joining: it has no tasks yet.

use crate::agents::dispatcher::assignment::peer;
use crate::agents::dispatcher::delta::AssignmentDelta;
use std::collections::BTreeSet;
use weft_core::http_routing::clusters_of;
use weft_core::network::keys::SMALL_CLUSTER;
use weft_core::store::State;
use weft_core::volume_jobs;
use weft_proto::assignment::Assignment;
use weft_proto::object::{ObjectKey, Task};
use weft_proto::task_state::TaskState;
use weft_proto::{NetworkId, NodeId, ServiceId};

/// Nodes that a change concerns, besides those that its delta names.
#[derive(Debug)]
pub(super) enum Audience {
    All,
    Nodes(BTreeSet<NodeId>),
}

impl Audience {
    /// `changed` has every object that differs between the states.
    pub(super) fn of(
        old: &State,
        new: &State,
        changed: &BTreeSet<ObjectKey>,
        delta: &AssignmentDelta,
    ) -> Audience {
        // Waking every node for each one that joins would cost the square of their number.
        let can_wait = |id: NodeId| {
            new.count_nodes() > SMALL_CLUSTER
                && new.node(id).is_some()
                && old.node(id).is_none_or(|node| node.tunnel_key.is_none())
        };
        // Nor do the ports of another node hurry one: they only let its tasks connect there.
        let only_lists_ports = |id: NodeId| {
            new.count_nodes() > SMALL_CLUSTER && without_ports(old, id) == without_ports(new, id)
        };
        if !delta.peers.iter().all(|id| can_wait(*id) || only_lists_ports(*id))
            || (!delta.addresses.is_empty() && delta.peers.is_empty())
            || !delta.rescoped.is_empty()
            || !delta.tunnels.changes_only(can_wait)
            || delta.managers
            || changed.contains(&ObjectKey::Cluster)
            || !old.data_sources().is_same(new.data_sources())
        {
            return Audience::All;
        }
        let mut nodes = BTreeSet::new();
        let mut networks: BTreeSet<NetworkId> = delta.networks.keys().copied().collect();
        let mut services = BTreeSet::new();
        for key in changed {
            if let ObjectKey::Node(id) = key {
                nodes.insert(*id);
            } else if let ObjectKey::VolumeJob(id) = key {
                let jobs = [old, new].into_iter().filter_map(|state| state.volume_job(*id));
                nodes.extend(jobs.flat_map(|job| volume_jobs::participants(new, job)));
            } else if let ObjectKey::Service(id) = key
                && let Some(service) = new.service(*id)
            {
                services.insert(*id);
                networks.extend(service.spec.task.networks.iter().map(|network| network.id));
            } else if let ObjectKey::Task(id) = key
                && let Some(task) = new.task(*id).filter(|task| is_awaited(task))
            {
                services.insert(task.service);
                networks.extend(task.addresses.keys());
            }
        }
        if !delta.ports.is_empty()
            || !delta.routes.is_empty()
            || services.into_iter().any(|service| has_ingress(new, service))
        {
            if !new.has_ingress_nodes() {
                return Audience::All;
            }
            nodes.extend(new.ingress_nodes());
        }
        if new.has_ingress_nodes() {
            networks.extend(delta.membership.keys());
        }
        let attached = networks.into_iter().flat_map(|id| new.tasks_of_network(id));
        nodes.extend(attached.filter_map(|task| task.node));
        Audience::Nodes(nodes)
    }

    /// Returns true if the session of this node must be woken.
    pub(super) fn includes(&self, delta: &AssignmentDelta, node: NodeId) -> bool {
        match self {
            Audience::All => true,
            Audience::Nodes(nodes) => {
                nodes.contains(&node) || delta.nodes.contains_key(&node) || delta.rebuilds(node)
            }
        }
    }
}

fn without_ports(state: &State, node: NodeId) -> Option<Assignment> {
    let mut record = peer(state, node)?;
    if let Assignment::Peer(peer) = &mut record {
        peer.public_ports.clear();
        peer.mesh_ports.clear();
    }
    Some(record)
}

/// Returns true if someone may wait until the nodes that send to a task have this version of it:
/// it takes traffic, or is draining.
fn is_awaited(task: &Task) -> bool {
    let state = task.status.state;
    !state.is_terminal() && !task.released && (state == TaskState::Running || !task.is_wanted())
}

fn has_ingress(state: &State, service: ServiceId) -> bool {
    state.service(service).is_some_and(|service| !service.ports.is_empty())
        || !clusters_of(state, service).is_empty()
}
