//! Registers a joining machine as a node.

use crate::enrollment::addr;
use crate::enrollment::error::CaError;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use weft_core::allocator::choose_node_number;
use weft_core::network::nat;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_proto::command::Change;
use weft_proto::object::{
    Cluster, ManagerStatus, Meta, Node, NodeDescription, NodeState, NodeStatus,
};
use weft_proto::spec::{Availability, Labels, NodeSpec};
use weft_proto::time::Timestamp;
use weft_proto::{JoinTokenId, NodeId, Role, wire};

/// Maximum length of a host name (RFC 1035 s. 2.3.4), and far more than the other strings need.
/// They are replicated, so a joining machine must not be able to fill the log with them.
const MAX_TEXT: usize = 253;
/// Maximum number of kinds of generic resources: far more than a machine has.
const MAX_GENERIC: usize = 64;

/// Describes a machine that is joining.
#[derive(Clone, Debug)]
pub struct JoiningNode {
    /// Its ID.
    pub id: NodeId,
    /// Description of its machine.
    pub description: NodeDescription,
    /// Its data path address.
    pub data_addr: IpAddr,
    /// Set only for a manager.
    pub advertise_addr: Option<SocketAddr>,
    /// Node labels that its token assigns.
    pub labels: Labels,
    /// Whether it gets tasks from the start.
    pub(super) availability: Availability,
}

impl JoiningNode {
    /// Validates the join request, whose connection comes from `source`.
    pub fn read(
        id: NodeId,
        role: Role,
        request: &wire::IssueRequest,
        source: Option<IpAddr>,
    ) -> Result<Self, CaError> {
        let mut description: NodeDescription = request
            .description
            .clone()
            .ok_or(CaError::Incomplete("description of the node"))?
            .into();
        if description.hostname.is_empty() {
            return Err(CaError::Incomplete("host name"));
        }
        truncate_texts(&mut description);
        let advertise_addr = match role {
            Role::Manager => Some(addr::read_advertise(&request.advertise_addr)?),
            Role::Worker => None,
        };
        let data_addr = addr::read_data(&request.data_addr)?;
        description.external.observed = nat::observe(&description, data_addr, source);
        // It has no peers yet.
        description.peer_paths.clear();
        description.small_mtu_peers.clear();
        description.left_ports.clear();
        description.errors.clear();
        description.data.skipped_files.clear();
        description.data.stored_files.clear();
        description.data.foreign_writers.clear();
        Ok(Self {
            id,
            description,
            data_addr,
            advertise_addr,
            labels: Labels::new(),
            availability: read_availability(request.availability)?,
        })
    }
}

/// Reads the availability of a new node; the default is active.
fn read_availability(number: i32) -> Result<Availability, CaError> {
    match wire::Availability::try_from(number) {
        Ok(wire::Availability::Unspecified | wire::Availability::Active) => {
            Ok(Availability::Active)
        }
        Ok(wire::Availability::Pause) => Ok(Availability::Pause),
        Ok(wire::Availability::Drain) => Ok(Availability::Drain),
        Err(_) => Err(CaError::Incomplete("known availability")),
    }
}

/// Truncates an oversized description.
fn truncate_texts(description: &mut NodeDescription) {
    for text in [
        &mut description.hostname,
        &mut description.os,
        &mut description.arch,
        &mut description.version,
    ] {
        text.truncate(text.floor_char_boundary(MAX_TEXT));
    }
    description.runtimes.dedup();
    let generic = std::mem::take(&mut description.generic);
    description.generic = generic.into_iter().take(MAX_GENERIC).collect();
}

/// Creates the node object. A node with an advertise address becomes a manager, with a Raft ID that
/// was never used before.
pub fn enroll(
    state: &State,
    cluster: &Cluster,
    joining: &JoiningNode,
    token: JoinTokenId,
    now: Timestamp,
) -> Result<Decision<Node>, CaError> {
    let JoiningNode { id, description, data_addr, advertise_addr, labels, availability } = joining;
    weft_core::upgrade::check_member(state, description.protocol()).map_err(CaError::TooOld)?;
    addr::check_networks(state, *data_addr)?;
    let (external, earlier) =
        addr::check_against_nodes(state, description, *data_addr, *advertise_addr)?;
    let mut changes: Vec<Change> =
        earlier.into_iter().map(|node| Change::remove(node.clone())).collect();
    let manager = advertise_addr.map(|addr| ManagerStatus { raft_id: cluster.next_raft_id, addr });
    if manager.is_some() {
        let mut cluster = cluster.clone();
        cluster.next_raft_id += 1;
        changes.push(Change::update(cluster));
    }
    let number = choose_node_number(state, description, *data_addr)?;
    // A manager's transaction writes the cluster anyway.
    changes.extend(state.guard_ingress_ranges(&[number]).filter(|_| manager.is_none()));
    let mut node = new_node(*id, description.clone(), number, *data_addr, manager, now);
    node.description.external = external;
    node.spec.labels = labels.clone();
    node.spec.availability = *availability;
    node.join_token = state.is_finalized().then_some(token);
    changes.push(Change::create(node.clone()));
    Ok(Decision { changes, outcome: node })
}

/// Builds a node whose agent has not connected yet.
pub fn new_node(
    id: NodeId,
    description: NodeDescription,
    number: weft_proto::addr::NodeNumber,
    data_addr: IpAddr,
    manager: Option<ManagerStatus>,
    now: Timestamp,
) -> Node {
    Node {
        meta: Meta::default(),
        id,
        spec: NodeSpec {
            role: match manager {
                Some(_) => Role::Manager,
                None => Role::Worker,
            },
            availability: Availability::Active,
            labels: Labels::new(),
        },
        description,
        status: NodeStatus {
            away: false,
            conditions: Default::default(),
            state: NodeState::Unknown,
            message: "joined; its agent has not connected yet".to_owned(),
            since: now,
        },
        number,
        extra_numbers: Vec::new(),
        data_addr,
        manager,
        certificate: None,
        // Reported by its agent.
        tunnel_key: None,
        volume_removals: std::collections::BTreeMap::new(),
        recovery: None,
        data_choices: std::collections::BTreeMap::new(),
        spec_version: None,
        join_token: None,
    }
}

/// Returns the cluster object.
pub fn cluster(state: &State) -> Result<Arc<Cluster>, CaError> {
    state.cluster().cloned().ok_or(CaError::NoCluster)
}
