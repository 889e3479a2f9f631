//! Reads the hello of an agent, and records its node's description, addresses and tunnel key.

use crate::agents::dispatcher::SessionTimings;
use crate::consensus::propose::{ProposeError, Proposer};
use std::convert::Infallible;
use std::net::IpAddr;
use tokio::sync::watch;
use tonic::Status;
use weft_core::membership::recovery_check;
use weft_core::network::nat;
use weft_core::store::{Claim, State};
use weft_proto::command::Change;
use weft_proto::key::TunnelKey;
use weft_proto::object::{
    ExternalAddrs, MAX_PEER_PATHS, Node, NodeDescription, NodeState, ObjectKey, PeerPath, PeerPaths,
};
use weft_proto::protocol::ProtocolVersion;
use weft_proto::resume::Digests;
use weft_proto::spec::{GenericResources, is_volume_name};
use weft_proto::{Name, NodeId, VolumeId, wire};

/// Maximum length of a host name (RFC 1035 s. 2.3.4), and far more than the other strings need.
/// They are replicated, so a node must not be able to fill the log with them.
const MAX_TEXT: usize = 253;

/// Maximum number of kinds of generic resources: far more than a machine has.
const MAX_GENERIC: usize = 64;

/// Maximum additional addresses per family. Tasks on all nodes are blocked from reaching each of
/// them.
const MAX_ADDRS: usize = 64;

/// Maximum volumes per node; its agent has the same limit.
const MAX_VOLUMES: usize = 4_000;

/// Maximum size of a node's report on its data: several times what its volumes need.
const MAX_DATA_REPORT: usize = 2 << 20;

/// Validated hello of an agent.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct NodeHello {
    description: NodeDescription,
    data_addr: IpAddr,
    tunnel_key: Option<TunnelKey>,
    /// Volumes that it has deleted.
    removed_volumes: Vec<VolumeId>,
    /// It has listed its volumes since it started.
    volumes_listed: bool,
    /// Random number that the agent picked at startup.
    pub(super) instance: u64,
    /// Whether it has another session.
    pub(super) is_handover: bool,
    /// What it can resume from.
    pub(super) offered: Digests,
    /// What it ran when the session began, for as long as that is needed.
    pub(super) workload: Option<wire::Workload>,
    /// It wants to hear when a quorum has confirmed its assignments.
    pub(super) wants_confirmation: bool,
}

impl NodeHello {
    /// Validates the first message of a session whose connection comes from `source`.
    pub(super) fn read(mut hello: wire::Hello, source: Option<IpAddr>) -> Result<Self, Status> {
        let mut description = hello
            .description
            .ok_or_else(|| Status::invalid_argument("hello.description is missing"))?;
        let data_addr: IpAddr = hello.data_addr.parse().map_err(|_| {
            Status::invalid_argument("hello.data_addr is not an IP address such as 192.0.2.7")
        })?;
        if data_addr.is_unspecified() || data_addr.is_multicast() {
            return Err(Status::invalid_argument(format!(
                "hello.data_addr is {data_addr}, where no packets can be sent to: use an address \
                 of the node"
            )));
        }
        let oversized =
            |data: &wire::DataReport| prost::Message::encoded_len(data) > MAX_DATA_REPORT;
        if description.data.take_if(|data| oversized(data)).is_some() {
            tracing::warn!(
                node = description.hostname,
                "ignoring an oversized report on a node's data"
            );
        }
        let mut description = NodeDescription::from(description);
        // Before its lists of addresses are truncated.
        description.external.observed = nat::observe(&description, data_addr, source);
        for text in [
            &mut description.hostname,
            &mut description.os,
            &mut description.arch,
            &mut description.version,
        ] {
            shorten(text, MAX_TEXT);
        }
        description.runtimes.dedup();
        description.ipv4_nets.truncate(MAX_ADDRS);
        description.ipv6_addrs.truncate(MAX_ADDRS);
        description.generic = known(std::mem::take(&mut description.generic));
        description.volumes = std::mem::take(&mut description.volumes)
            .into_iter()
            .filter(|name| is_volume_name(name))
            .take(MAX_VOLUMES)
            .collect();
        let tunnel_key =
            match hello.tunnel_key.as_slice() {
                [] => None,
                bytes => Some(TunnelKey::try_from(bytes).map_err(|error| {
                    Status::invalid_argument(format!("hello.tunnel_key {error}"))
                })?),
            };
        Ok(NodeHello {
            description,
            data_addr,
            tunnel_key,
            removed_volumes: hello
                .removed_volumes
                .iter()
                .filter_map(|id| id.parse().ok())
                .collect(),
            volumes_listed: hello.volumes_listed,
            instance: hello.instance,
            is_handover: hello.is_handover.unwrap_or_default(),
            workload: hello.resume.as_mut().and_then(|resume| resume.workload.take()),
            wants_confirmation: hello.resume.as_ref().is_some_and(|it| it.wants_confirmation),
            offered: hello.resume.map(Digests::from).unwrap_or_default(),
        })
    }

    /// Takes over a later hello of the same session.
    pub(super) fn update(&mut self, next: NodeHello) {
        // Only the first one has these.
        let (workload, wants_confirmation) = (self.workload.take(), self.wants_confirmation);
        *self = NodeHello { workload, wants_confirmation, ..next };
    }

    /// Returns the protocol of the agent's release.
    pub(super) fn protocol(&self) -> ProtocolVersion {
        self.description.protocol()
    }

    /// Returns true if this may be a different machine than the node that is currently ready.
    pub(super) fn is_another(&self, view: &State, node: NodeId) -> bool {
        view.node(node).is_some_and(|node| {
            node.status.state == NodeState::Ready
                && (node.description.hostname != self.description.hostname
                    || node.data_addr != self.data_addr)
        })
    }

    /// Returns the updated node; `None` if the node is gone, or if nothing changed.
    fn change(&self, view: &State, node: NodeId) -> Option<Change> {
        let node = view.node(node)?;
        // Another node has this key: the files were copied, or the agent is malicious.
        let tunnel_key = self.tunnel_key.filter(|key| {
            let holder = view.holder(&Claim::TunnelKey(*key));
            holder.is_none_or(|holder| holder == ObjectKey::Node(node.id))
        });
        if tunnel_key != self.tunnel_key {
            tracing::warn!(node = %node.id, "node reported the tunnel key of another node; ignoring it");
        }
        let data_addr = self.address(view, node);
        if data_addr != self.data_addr {
            tracing::warn!(node = %node.id, addr = %self.data_addr, "node reported an address of another node or of tasks; keeping the old one");
        }
        let mut description = self.description.clone();
        (description.external, description.peer_paths) = self.connectivity(view, node);
        if let (Some(addr), None) = (self.description.external.public, description.external.public)
        {
            tracing::warn!(node = %node.id, %addr, "node reported a public address that cannot be its own; ignoring it");
        }
        if !view.is_finalized() {
            description.left_ports.clear();
            description.errors.clear();
            description.data.skipped_files.clear();
            description.data.stored_files.clear();
            description.data.foreign_writers.clear();
        }
        if !self.volumes_listed {
            description.volumes.clone_from(&node.description.volumes);
        }
        // The agent has not inspected its data yet.
        if description.data.is_empty() {
            description.data.clone_from(&node.description.data);
        }
        let mut choices = node.data_choices.clone();
        choices.retain(|source, choice| {
            description.data.copies.get(source).is_none_or(|copy| copy.choice != choice.id)
        });
        if node.recovery.as_ref().is_none_or(|check| check.differences.is_some())
            && node.data_choices == choices
            && node.description == description
            && node.data_addr == data_addr
            && node.tunnel_key == tunnel_key
            && !self.removed_volumes.iter().any(|id| node.volume_removals.contains_key(id))
        {
            return None;
        }
        let mut node = Node::clone(node);
        node.description = description;
        node.data_choices = choices;
        node.data_addr = data_addr;
        node.tunnel_key = tunnel_key;
        for id in &self.removed_volumes {
            node.volume_removals.remove(id);
        }
        recovery_check::compare(view, &mut node, self.workload.as_ref());
        Some(weft_core::store::status_update(node))
    }

    /// Returns the parts of the description that depend on other nodes.
    fn connectivity(&self, view: &State, node: &Node) -> (ExternalAddrs, PeerPaths) {
        // Otherwise one dead node would make every other node write its description.
        let paths = self
            .description
            .peer_paths
            .iter()
            .filter(|(peer, _)| **peer != node.id && is_ready(view, **peer))
            .take(MAX_PEER_PATHS)
            .map(|(peer, path)| (*peer, *path));
        (self.external(view, node), paths.collect())
    }

    /// Returns true if the node reaches a peer that is not ready, which is then about to be.
    fn awaits_peer(&self, view: &State) -> bool {
        let mut paths = self.description.peer_paths.iter();
        paths.any(|(peer, path)| *path != PeerPath::Unreachable && !is_ready(view, *peer))
    }

    fn external(&self, view: &State, node: &Node) -> ExternalAddrs {
        let ExternalAddrs { public, observed } = self.description.external;
        let listens = node.manager.map(|manager| manager.addr);
        ExternalAddrs {
            public: public.filter(|addr| {
                public == node.description.external.public
                    || nat::may_be_public(view, *addr, listens, |id| id == node.id)
            }),
            observed: nat::next_observed(view, node, self.data_addr, observed),
        }
    }

    /// Returns the address where others send the node's packets: the one it claims, unless that
    /// belongs to another node or to tasks. A stolen node certificate must not divert another
    /// node's traffic.
    fn address(&self, view: &State, node: &Node) -> IpAddr {
        let addr = self.data_addr;
        if addr == node.data_addr {
            return addr;
        }
        let external = self.external(view, node);
        let theirs = view.nodes().find(|other| {
            // Two nodes that have exchanged their addresses would wait for each other.
            let holds_it = other.status.state != NodeState::Down && !other.lacks_data_addr();
            other.id != node.id && nat::is_same_place(other, addr, external) && holds_it
        });
        let of_tasks = view.ingress_overlap(addr.into()).is_some()
            || view
                .networks()
                .flat_map(|network| network.subnets().all())
                .any(|subnet| subnet.contains(&addr));
        if theirs.is_some() || of_tasks { node.data_addr } else { addr }
    }

    /// Checks whether the state lacks something that it would take from this hello now.
    fn is_overdue(&self, view: &State, node: NodeId) -> bool {
        view.node(node).is_some_and(|it| {
            it.is_awaited()
                || self.address(view, it) != it.data_addr
                || view.is_finalized() && self.has_withheld_fields(&it.description)
        })
    }

    /// Checks whether a `stored` description lacks what is left out until an upgrade is finalized.
    fn has_withheld_fields(&self, stored: &NodeDescription) -> bool {
        let data = &self.description.data;
        let has_other_data = data.stored_files != stored.data.stored_files
            || data.foreign_writers != stored.data.foreign_writers;
        // An empty report does not replace the stored one.
        stored.left_ports != self.description.left_ports
            || stored.errors != self.description.errors
            || has_other_data && !data.is_empty()
    }

    /// Checks whether the state has another address of the node.
    fn awaits_address(&self, view: &State, node: NodeId) -> bool {
        view.node(node).is_some_and(|node| node.data_addr != self.data_addr)
    }

    /// Writes the description to the state, retrying until it succeeds. The session continues in the
    /// meantime.
    async fn record(&self, proposer: &dyn Proposer, node: NodeId, timings: &SessionTimings) {
        loop {
            let done = match proposer.fresh_view().await {
                Err(error) => Err(error),
                Ok(view) => match self.change(&view, node) {
                    None => Ok(0),
                    Some(change) => proposer.propose(vec![change]).await,
                },
            };
            match done {
                Ok(_) => return,
                Err(ProposeError::Conflict(conflict)) => {
                    tracing::debug!(%node, %conflict, "node changed concurrently; retrying its description");
                }
                Err(
                    error @ (ProposeError::NoLeader(_)
                    | ProposeError::Unseen
                    | ProposeError::Behind),
                ) => {
                    tracing::debug!(%node, %error, "node description not recorded yet");
                }
                Err(error @ (ProposeError::TooLarge(_) | ProposeError::Stopping)) => {
                    tracing::warn!(%node, %error, "node description not recorded");
                    return;
                }
            }
            tokio::time::sleep(timings.retry).await;
        }
    }
}

/// Keeps the node's description in the state in sync with what the agent reports, for as long as
/// its session lasts. Rewrites it if another session overwrote it (a second machine with the same
/// identity, rejected too late).
pub(super) async fn record(
    mut reported: watch::Receiver<NodeHello>,
    proposer: &dyn Proposer,
    node: NodeId,
    timings: &SessionTimings,
) -> Infallible {
    loop {
        let newest = reported.borrow_and_update().clone();
        let kept = async {
            loop {
                // Read first, so that a peer's change during the write is not missed.
                let before = connectivity(&newest, &proposer.local_view(), node);
                newest.record(proposer, node, timings).await;
                overwritten(&newest, before, proposer, node, timings).await;
            }
        };
        tokio::select! {
            // The session owns the sender, and cancels this future when it closes.
            _ = reported.changed() => {}
            never = kept => match never {},
        }
    }
}

/// Returns when the node's description in the state changes, or the [`connectivity`] to write is no
/// longer the `recorded` one, or the hello is overdue.
async fn overwritten(
    hello: &NodeHello,
    recorded: Option<(ExternalAddrs, PeerPaths)>,
    proposer: &dyn Proposer,
    node: NodeId,
    timings: &SessionTimings,
) {
    let reported = || {
        let view = proposer.local_view();
        let node = view.node(node)?;
        Some((node.description.clone(), node.data_addr, node.tunnel_key))
    };
    let before = reported();
    while reported() == before {
        // Tasks on unencrypted networks may be waiting for the path to a new node.
        let view = proposer.local_view();
        let soon = hello.awaits_peer(&view) || hello.awaits_address(&view, node);
        drop(view);
        tokio::time::sleep(if soon { timings.retry } else { timings.probation }).await;
        let view = proposer.local_view();
        if connectivity(hello, &view, node) != recorded || hello.is_overdue(&view, node) {
            break;
        }
    }
}

fn connectivity(
    hello: &NodeHello,
    view: &State,
    node: NodeId,
) -> Option<(ExternalAddrs, PeerPaths)> {
    Some(hello.connectivity(view, view.node(node)?))
}

fn is_ready(view: &State, node: NodeId) -> bool {
    view.node(node).is_some_and(|node| node.status.state == NodeState::Ready)
}

/// Keeps resources with a valid name, up to the limit.
fn known(generic: GenericResources) -> GenericResources {
    generic
        .into_iter()
        .filter(|(name, count)| *count > 0 && name.parse::<Name>().is_ok())
        .take(MAX_GENERIC)
        .collect()
}

/// Truncates a string to `max` bytes, at a character boundary.
pub(super) fn shorten(text: &mut String, max: usize) {
    if text.len() > max {
        text.truncate(text.floor_char_boundary(max));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture;

    #[test]
    fn a_node_can_move_but_not_to_an_address_of_others() {
        let (one, two) = (fixture::node(1), fixture::node(2));
        let mut dead = fixture::node(3);
        dead.status.state = NodeState::Down;
        let (theirs, deads) = (one.data_addr, dead.data_addr);
        let view = fixture::state(vec![
            fixture::cluster().into(),
            one.into(),
            two.clone().into(),
            dead.into(),
            fixture::network(1).into(),
        ]);
        let known = view.node(two.id).unwrap();
        let moved = |addr: IpAddr| {
            let reported = NodeHello {
                is_handover: false,
                offered: Digests::default(),
                workload: None,
                wants_confirmation: false,
                description: two.description.clone(),
                data_addr: addr,
                tunnel_key: None,
                removed_volumes: Vec::new(),
                volumes_listed: false,
                instance: 0,
            };
            reported.address(&view, known)
        };
        assert_eq!(moved(theirs), two.data_addr, "another node's");
        for tasks in ["10.0.1.7", "10.255.3.4"] {
            assert_eq!(moved(tasks.parse().unwrap()), two.data_addr, "{tasks}");
        }
        let free = "198.51.100.7".parse().unwrap();
        assert_eq!(moved(free), free);
        assert_eq!(moved(deads), deads, "its machine may be this one's now");
    }

    fn hello_from(node: &Node, source: IpAddr) -> NodeHello {
        let hello = wire::Hello {
            description: Some((&node.description).into()),
            data_addr: node.data_addr.to_string(),
            ..wire::Hello::default()
        };
        NodeHello::read(hello, Some(source)).unwrap()
    }

    #[test]
    fn the_observed_address_comes_from_the_connection_and_not_from_the_agent() {
        let view = fixture::state(vec![fixture::node(1).into(), fixture::node(2).into()]);
        let known = view.node(fixture::node_id(2)).unwrap();
        let mut claimed = fixture::node(2);
        claimed.description.ipv4_nets = vec!["192.0.2.2/24".parse().unwrap()];
        claimed.description.external = ExternalAddrs {
            public: Some(fixture::node(1).data_addr),
            observed: Some([198, 51, 100, 9].into()),
        };
        assert!(hello_from(&claimed, claimed.data_addr).external(&view, known).is_empty());
        let router = IpAddr::from([203, 0, 113, 7]);
        let external = hello_from(&claimed, router).external(&view, known);
        assert_eq!(external, ExternalAddrs { public: None, observed: Some(router) });
        claimed.data_addr = fixture::node(1).data_addr;
        let moved = hello_from(&claimed, router).address(&view, known);
        assert_eq!(moved, claimed.data_addr, "the same address, behind a router");
    }

    #[test]
    fn an_unreachable_peer_is_recorded_only_while_it_is_ready() {
        let mut reporter = fixture::node(1);
        let gone = [1, 2, 3].map(|n| (fixture::node_id(n), PeerPath::Unreachable));
        reporter.description.peer_paths = gone.into();
        let hello = hello_from(&reporter, reporter.data_addr);
        let with_peer = |state: NodeState| {
            let mut peer = fixture::node(2);
            peer.status.state = state;
            fixture::state(vec![fixture::node(1).into(), peer.into()])
        };
        assert!(hello.change(&with_peer(NodeState::Down), reporter.id).is_none());
        let (_, paths) = connectivity(&hello, &with_peer(NodeState::Ready), reporter.id).unwrap();
        assert_eq!(paths, PeerPaths::from([(fixture::node_id(2), PeerPath::Unreachable)]));
    }

    #[test]
    fn the_uploads_that_a_node_reported_during_an_upgrade_are_recorded_after_it() {
        let mut reporter = fixture::node(1);
        let files = ("up".parse().unwrap(), weft_proto::object::StoredFiles::Uploads);
        reporter.description.data.stored_files = [files].into();
        let hello = hello_from(&reporter, reporter.data_addr);
        for (cluster, overdue) in [(fixture::oldest_cluster(), false), (fixture::cluster(), true)] {
            let view = fixture::state(vec![cluster.into(), fixture::node(1).into()]);
            assert_eq!(hello.is_overdue(&view, reporter.id), overdue);
        }
    }

    #[test]
    fn generic_resources_are_limited_and_need_valid_names() {
        let few = [("gpu", 2), ("", 1), ("No Name", 1), ("none", 0)];
        let few = few.map(|(name, count)| (name.to_owned(), count));
        assert_eq!(known(few.into()), GenericResources::from([("gpu".to_owned(), 2)]));
        let many = (0..1000).map(|n| (format!("kind{n}"), 1)).collect();
        assert_eq!(known(many).len(), MAX_GENERIC);
    }
}
