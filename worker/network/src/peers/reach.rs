//! Decides which backends of published ports and routes can answer this node. Pure.

use super::ejection::{slice, slices};
use super::peer_health::PeerHealth;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use weft_desired::Desired;
use weft_proto::{NodeId, TaskId};

/// What a node knows about the backends of the routing mesh.
#[derive(Debug)]
pub struct Reach<'a> {
    desired: &'a Desired,
    health: &'a PeerHealth,
    me: NodeId,
    slices: BTreeMap<Ipv4Addr, NodeId>,
    unresponsive: BTreeSet<NodeId>,
}

impl<'a> Reach<'a> {
    /// Combines the assignments of node `me` with its probes.
    pub fn new(desired: &'a Desired, health: &'a PeerHealth, me: NodeId) -> Self {
        Reach { desired, health, me, slices: slices(desired), unresponsive: health.unresponsive() }
    }

    /// Checks whether published ports or routes have backends, and none of them can answer.
    pub fn has_no_backend(&self) -> bool {
        let mut backends = self.desired.mesh_backends().peekable();
        backends.peek().is_some() && !backends.any(|(task, addr)| self.answers(task, addr))
    }

    /// Checks whether a backend of a published port can answer; `None` if the port is not published.
    pub fn serves_port(&self, port: u16) -> Option<bool> {
        let mut published = self.desired.published.values().filter(|it| it.port == port).peekable();
        published.peek()?;
        Some(published.flat_map(|it| &it.backends).any(|to| self.answers(to.task, to.addr)))
    }

    fn answers(&self, task: TaskId, addr: Ipv4Addr) -> bool {
        let Some(&node) = self.slices.get(&slice(addr)) else { return true };
        // Probes need the tunnel.
        let is_probed = node != self.me
            && self.desired.peers.get(&node).is_some_and(|peer| peer.encrypted && peer.encrypts);
        (!is_probed || self.health.answered.contains(node))
            && !self.unresponsive.contains(&node)
            && !self.health.news.dead_tasks.contains(&(node, task))
    }
}
