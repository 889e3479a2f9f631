//! Assembles snapshots, without the sections that an agent has. The parts that many nodes have in
//! common are encoded and hashed when a session first needs them, and stay until a change touches
//! them.

use crate::agents::dispatcher::assignment::{of_network, peer, ports, tasks};
use crate::agents::dispatcher::delta::AssignmentDelta;
use crate::agents::dispatcher::encoded::{Part, upserts};
use crate::agents::dispatcher::http_routes::ClusterRoutes;
use bytes::Bytes;
use prost::Message;
use rpds::RedBlackTreeMapSync;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use weft_core::http_routing::ServiceCluster;
use weft_core::network::keys::{Contact, Tunnels};
use weft_core::network::node_addresses;
use weft_core::store::{State, View};
use weft_proto::assignment::{Assignment, AssignmentKey, TunnelRecord};
use weft_proto::resume::{BUCKETS, Digest, Digests, Section, bucket};
use weft_proto::{NetworkId, NodeId, wire};

type Cell<T> = Arc<OnceLock<T>>;

/// A state, and the shared parts of its snapshots. States in which a part is equal share its cell.
#[derive(Clone, Debug)]
pub(super) struct SnapshotParts {
    pub(super) view: View,
    ports: Cell<Part>,
    /// By block, since each node that joins changes one.
    addresses: RedBlackTreeMapSync<u16, Cell<Part>>,
    routes: Cell<BTreeMap<ServiceCluster, ClusterRoutes>>,
    buckets: [Cell<Bucket>; BUCKETS],
    /// These outlast their bucket, which changes with every node that joins it.
    peers: RedBlackTreeMapSync<NodeId, Cell<Arc<Peer>>>,
    networks: RedBlackTreeMapSync<NetworkId, Cell<NetworkPart>>,
}

#[derive(Debug)]
struct NetworkPart {
    records: Part,
    nodes: Vec<NodeId>,
}

#[derive(Debug)]
struct Bucket {
    /// By ID.
    peers: Vec<Arc<Peer>>,
    all: Part,
}

#[derive(Debug)]
struct Peer {
    id: NodeId,
    record: Part,
    /// With the digest of any node's tunnel to it; `None` if it has no public key.
    tunnel: Option<(Contact, Digest)>,
}

impl Peer {
    fn of(view: &State, id: NodeId) -> Peer {
        let tunnel = view.node(id).and_then(|node| {
            let (public_key, data_addr) = (node.tunnel_key?, node.data_addr);
            let record = TunnelRecord { node: id, public_key, data_addr, keys: BTreeMap::new() };
            Some(((public_key, data_addr), Digest::of(&Assignment::Tunnel(record))))
        });
        Peer { id, record: Part::of(peer(view, id)), tunnel }
    }
}

/// The encoded records of all nodes in one state.
#[derive(Debug)]
pub(super) struct PeerRecords(RedBlackTreeMapSync<NodeId, Cell<Arc<Peer>>>);

impl PeerRecords {
    /// Returns `None` if there is no such node.
    pub(super) fn upsert(&self, view: &State, id: NodeId) -> Option<Bytes> {
        Some(self.0.get(&id)?.get_or_init(|| Arc::new(Peer::of(view, id))).record.bytes.clone())
    }
}

impl Bucket {
    fn of(parts: &SnapshotParts, number: usize) -> Bucket {
        let view = &parts.view;
        let mut peers = Vec::new();
        for node in view.nodes().filter(|node| bucket(node.id) == number) {
            let cell = parts.peers.get(&node.id).cloned().unwrap_or_default();
            peers.push(Arc::clone(cell.get_or_init(|| Arc::new(Peer::of(view, node.id)))));
        }
        let digest = peers.iter().map(|peer| peer.record.digest).sum();
        Bucket { all: Part { digest, bytes: records(peers.iter().map(Arc::as_ref)) }, peers }
    }

    /// Returns those with these IDs, by ID.
    fn select(&self, ids: &[NodeId]) -> Vec<&Peer> {
        let mut selected = vec![None; self.peers.len()];
        for id in ids {
            if let Ok(at) = self.peers.binary_search_by(|peer| peer.id.cmp(id)) {
                selected[at] = self.peers.get(at).map(Arc::as_ref);
            }
        }
        selected.into_iter().flatten().collect()
    }
}

fn records<'a>(peers: impl IntoIterator<Item = &'a Peer>) -> Bytes {
    joined(peers.into_iter().map(|peer| &peer.record))
}

fn joined<'a>(parts: impl IntoIterator<Item = &'a Part>) -> Bytes {
    let parts: Vec<&[u8]> = parts.into_iter().map(|part| &part.bytes[..]).collect();
    parts.concat().into()
}

impl SnapshotParts {
    pub(super) fn of(view: View) -> SnapshotParts {
        let networks = view.networks().map(|network| (network.id, Arc::default())).collect();
        let peers = view.nodes().map(|node| (node.id, Arc::default())).collect();
        let blocks = node_addresses::blocks(&view).into_iter();
        SnapshotParts {
            view,
            peers,
            ports: Arc::default(),
            addresses: blocks.map(|block| (block, Arc::default())).collect(),
            routes: Arc::default(),
            buckets: Default::default(),
            networks,
        }
    }

    /// Returns the parts of the state that `delta` leads to.
    pub(super) fn after(&self, delta: &AssignmentDelta, view: View) -> SnapshotParts {
        let mut next = SnapshotParts { view, ..self.clone() };
        if !delta.ports.is_empty() {
            next.ports = Arc::default();
        }
        for key in delta.addresses.keys() {
            if let AssignmentKey::NodeAddresses(block) = key {
                next.addresses.insert_mut(block, Arc::default());
            }
        }
        if !delta.routes.is_empty() {
            next.routes = Arc::default();
        }
        for id in delta.peers.iter().chain(&delta.rekeyed) {
            next.buckets[bucket(*id)] = Arc::default();
            match next.view.node(*id) {
                Some(_) => next.peers.insert_mut(*id, Arc::default()),
                None => _ = next.peers.remove_mut(id),
            }
        }
        for id in delta.networks.keys().chain(delta.membership.keys()) {
            match next.view.network(*id) {
                Some(_) => next.networks.insert_mut(*id, Arc::default()),
                None => _ = next.networks.remove_mut(id),
            }
        }
        next
    }

    pub(super) fn peer_records(&self) -> PeerRecords {
        PeerRecords(self.peers.clone())
    }

    /// Returns the assignments of the nodes that route HTTP requests.
    pub(super) fn routes(&self) -> &BTreeMap<ServiceCluster, ClusterRoutes> {
        self.routes.get_or_init(|| ClusterRoutes::all(&self.view))
    }

    /// Adds all that a node on these networks gets, except for routes, secrets and configs.
    pub(super) fn add_to(&self, out: &mut Snapshot, node: NodeId, networks: &BTreeSet<NetworkId>) {
        let view: &State = &self.view;
        let digest = || tasks(view, node).map(|task| Digest::of(&task)).sum();
        out.add_section(Section::Tasks, digest, || upserts(tasks(view, node)));
        if view.is_ingress_node(node) {
            out.share(Section::Ports, self.ports.get_or_init(|| Part::of(ports(view))));
        }
        let blocks = self.addresses.iter().map(|(block, cell)| {
            cell.get_or_init(|| Part::of(node_addresses::assignment(view, *block)))
        });
        let blocks: Vec<&Part> = blocks.collect();
        let digest = || blocks.iter().map(|block| block.digest).sum();
        out.add_section(Section::Addresses, digest, || joined(blocks.iter().copied()));
        let mut known: [Vec<NodeId>; BUCKETS] = Default::default();
        let mut know = |id: NodeId| known[bucket(id)].push(id);
        view.hubs().chain([node]).for_each(&mut know);
        for id in networks {
            let cell = self.networks.get(id).cloned().unwrap_or_default();
            let network = cell.get_or_init(|| NetworkPart {
                records: Part::of(of_network(view, *id)),
                nodes: view.nodes_of_network(*id).into_iter().collect(),
            });
            out.share(Section::Network(*id), &network.records);
            network.nodes.iter().copied().for_each(&mut know);
        }
        let tunnels = Tunnels::of(view, node);
        let keys = tunnels.as_ref().map(|it| (it, it.epochs(), it.reaches()));
        out.add(keys.as_ref().map(|(_, epochs, _)| Assignment::Epochs(epochs.clone())));
        for (number, (cell, known)) in self.buckets.iter().zip(&known).enumerate() {
            let group = cell.get_or_init(|| Bucket::of(self, number));
            let mut peers: Vec<&Peer>;
            if view.knows_all_nodes(node) {
                peers = group.peers.iter().map(Arc::as_ref).collect();
                out.share(Section::Peers(number), &group.all);
            } else {
                peers = group.select(known);
                let digest = || peers.iter().map(|peer| peer.record.digest).sum();
                out.add_section(Section::Peers(number), digest, || records(peers.iter().copied()));
            }
            let Some((tunnels, epochs, reaches)) = &keys else { continue };
            peers.retain(|peer| peer.tunnel.is_some() && reaches(peer.id));
            let derived =
                || peers.iter().filter_map(|peer| Some(tunnels.to(peer.id, peer.tunnel?.0)));
            let digest = || {
                let first = derived().next().map(|first| Digest::of_keys(&first, epochs));
                peers.iter().filter_map(|peer| Some(peer.tunnel?.1)).chain(first).sum()
            };
            out.add_section(Section::Tunnels(number), digest, || {
                upserts(derived().map(Assignment::Tunnel))
            });
        }
    }
}

/// The snapshot for one agent.
#[derive(Debug)]
pub(super) struct Snapshot {
    offered: Digests,
    kept_sections: Vec<String>,
    parts: Vec<Bytes>,
}

impl Snapshot {
    pub(super) fn new(offered: Digests) -> Snapshot {
        Snapshot { offered, kept_sections: Vec::new(), parts: Vec::new() }
    }

    /// Adds assignments that are in no section.
    pub(super) fn add(&mut self, assignments: impl IntoIterator<Item = Assignment>) {
        self.parts.push(upserts(assignments));
    }

    /// Adds a section that is encoded already, unless the agent has it.
    pub(super) fn share(&mut self, section: Section, part: &Part) {
        self.add_section(section, || part.digest, || part.bytes.clone());
    }

    fn add_section(
        &mut self,
        section: Section,
        digest: impl FnOnce() -> Digest,
        encode: impl FnOnce() -> Bytes,
    ) {
        if self.offered.get(section).is_some_and(|offered| offered == digest()) {
            self.kept_sections.push(section.to_string());
        } else {
            self.parts.push(encode());
        }
    }

    pub(super) fn into_parts(self) -> Vec<Bytes> {
        let Snapshot { kept_sections, mut parts, .. } = self;
        parts
            .push(wire::Assignments { kept_sections, ..Default::default() }.encode_to_vec().into());
        parts
    }
}
