//! Reconciles the encrypted tunnel, and decides what uses it.

use super::DataPlane;
use crate::dataplane::ingress::{IngressPlane, MeshUnderlay, TunnelUnderlay};
use crate::encryption::{SharedNetworks, Tunnels};
use crate::error::NetworkError;
use crate::node_networks::{NodeNetworks, Overlay, Tunnel};
use crate::peers::{News, Notices, Peer, PeerState, Targets, groups};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use weft_desired::Desired;
use weft_kernel::netlink::{Family, Netlink, vxlan_overhead};
use weft_proto::addr::Vni;
use weft_proto::error_chain::error_chain;
use weft_proto::{NodeId, TaskId};

impl<I: IngressPlane> DataPlane<I> {
    /// Reconciles the tunnel with the encrypted networks of this node, before any of them is
    /// joined. Returns the network namespace for their VXLAN devices, or why there is none.
    pub(super) async fn apply_encryption(
        &mut self,
        desired: &Desired,
        wanted: &NodeNetworks,
        tunnels: &Result<Tunnels, String>,
        mesh: bool,
        problems: &mut Vec<String>,
    ) -> Result<Netlink, String> {
        if !mesh && !needs_encryption(wanted) {
            return Err("this node has no encrypted network".to_owned());
        }
        // Logged when the daemon starts, and reported for each task that needs it.
        self.encryption.supported()?;
        let mut shared = SharedNetworks::new();
        for overlay in wanted.overlays.values().filter(|overlay| overlay.encrypted) {
            for node in &overlay.nodes {
                shared.entry(*node).or_default().insert(overlay.vni);
            }
        }
        for node in desired.peers.keys().filter(|node| mesh && **node != self.me) {
            shared.entry(*node).or_default().insert(Vni::INGRESS);
        }
        let tunnels = tunnels.as_ref().map_err(Clone::clone)?;
        let settled = self.encryption.reconcile(desired, tunnels, &shared).await;
        match settled {
            Ok((netlink, missing)) => {
                problems.extend(missing);
                Ok(netlink)
            }
            Err(error) => {
                let why = error_chain(&error);
                problems.push(why.clone());
                Err(why)
            }
        }
    }

    /// Publishes and returns what this node and its peers know better than its assignments.
    pub(super) fn publish_news(&mut self) -> News {
        let mut news = self.prober.news();
        news.dead_tasks.extend(self.own_tasks.dead.iter().map(|task| (self.me, *task)));
        news.restarted_tasks.extend(self.own_tasks.restarted.iter().map(|task| (self.me, *task)));
        if self.peers.borrow().news != news {
            self.settled = None;
            self.peers.send_modify(|health| health.news = news.clone());
        }
        news
    }

    /// Sets the peers to probe, and publishes which of them are unresponsive. Only the
    /// tunnel authenticates replies, so without one the last result stands.
    pub(super) fn probe_peers(
        &mut self,
        nodes: BTreeSet<NodeId>,
        unresponsive: &BTreeSet<NodeId>,
        desired: &Desired,
        tunnels: &Tunnels,
        inside: &Netlink,
    ) {
        let groups = groups(desired, self.me, &nodes, &tunnels.nodes);
        let others: BTreeMap<_, Peer> = nodes
            .into_iter()
            .filter(|node| *node != self.me)
            .filter_map(|node| {
                let hostname = desired.peers.get(&node)?.hostname.clone();
                Some((*tunnels.nodes.get(&node)?, Peer { node, hostname }))
            })
            .collect();
        let states = others.values().map(|peer| {
            let state = PeerState {
                hostname: peer.hostname.clone(),
                answers: !unresponsive.contains(&peer.node),
            };
            (peer.node, state)
        });
        self.peers.send_modify(|health| health.nodes = states.collect());
        let notices = Notices::of(desired, self.me, &self.own_tasks, &tunnels.nodes);
        let targets =
            Targets { me: tunnels.local, mtu: tunnels.mtu, backends: others, groups, notices };
        self.prober.set_peers(inside.netns(), targets, self.encryption.traffic_reader());
    }

    /// Returns the underlay of the routing mesh. With encryption its device is in the tunnel's
    /// namespace even while there is no tunnel: then it is isolated.
    pub(super) async fn mesh_underlay(
        &mut self,
        mesh: bool,
        tunnels: &Result<Tunnels, String>,
        secure: &Result<Netlink, String>,
    ) -> Result<MeshUnderlay, String> {
        let (true, Ok(tunnels)) = (mesh, tunnels) else {
            return Ok(MeshUnderlay::Direct);
        };
        let netlink = match secure {
            Ok(netlink) => netlink.clone(),
            Err(_) => self.encryption.namespace().await.map_err(|error| error_chain(&error))?,
        };
        let Tunnel { local, mtu, nodes } = tunnel(tunnels);
        Ok(MeshUnderlay::Tunnel(TunnelUnderlay { netlink, local, mtu, nodes }))
    }

    /// Reports an error for tasks on an encrypted network without a working tunnel.
    pub(super) fn fail_tasks_without_tunnel(
        &self,
        wanted: &NodeNetworks,
        secure: &Result<Netlink, String>,
        tasks: &mut BTreeMap<TaskId, Result<PathBuf, String>>,
    ) {
        let Err(why) = secure else {
            return;
        };
        for (id, net) in &wanted.tasks {
            let Ok(net) = net else {
                continue;
            };
            let missing_elements = net.links.iter().find(|link| {
                let overlay = wanted.overlays.get(&link.network);
                let held = self.overlays.contains_key(&link.network);
                overlay.is_some_and(|overlay| overlay.encrypted) && !held
            });
            if let Some(link) = missing_elements {
                let error = NetworkError::NoTunnel { network: link.network, why: why.clone() };
                tasks.insert(*id, Err(error_chain(&error)));
            }
        }
    }

    pub(super) async fn remove_encryption(&mut self, problems: &mut Vec<String>) {
        self.prober.stop();
        self.peers.send_modify(|health| health.nodes.clear());
        if let Err(error) = self.encryption.clear().await {
            problems.push(error_chain(&error));
        }
    }
}

/// Returns true if this node uses an encrypted network.
pub(super) fn needs_encryption(wanted: &NodeNetworks) -> bool {
    wanted.overlays.values().any(|overlay: &Overlay| overlay.encrypted)
}

/// Converts the tunnel's addresses and MTU for the network planner.
pub(super) fn tunnel(tunnels: &Tunnels) -> Tunnel {
    let nodes = tunnels.nodes.iter();
    Tunnel {
        local: tunnels.local.into(),
        mtu: tunnels.mtu.saturating_sub(vxlan_overhead(Family::V4)),
        nodes: nodes.map(|(node, ip)| (*node, (*ip).into())).collect(),
    }
}
