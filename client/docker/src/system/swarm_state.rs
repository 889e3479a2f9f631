//! Describes the node's cluster membership, as `docker info` shows it.

use crate::cluster::Cluster;
use crate::swarm::ClusterInfo;
use serde::Serialize;
use tonic::Code;
use weft_client::STALE;
use weft_proto::wire;

/// State of this node, in Docker's terms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LocalNodeState {
    /// Not part of a cluster.
    Inactive,
    /// Joining a cluster.
    Pending,
    /// Part of a cluster.
    Active,
    /// Waiting for its unlock key.
    Locked,
}

impl LocalNodeState {
    /// Parses the state that the daemon reports.
    pub(crate) fn read(state: &str) -> Self {
        match state {
            "none" => Self::Inactive,
            "joining" => Self::Pending,
            "locked" => Self::Locked,
            _ => Self::Active,
        }
    }

    /// Returns Docker's name for the state.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Inactive => "inactive",
            Self::Pending => "pending",
            Self::Active => "active",
            Self::Locked => "locked",
        }
    }
}

/// `Swarm` in the response to `/info`.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct SwarmState {
    #[serde(rename = "NodeID")]
    node_id: String,
    node_addr: String,
    local_node_state: LocalNodeState,
    control_available: bool,
    error: String,
    remote_managers: Option<Vec<RemoteManager>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    nodes: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    managers: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster: Option<ClusterInfo>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct RemoteManager {
    #[serde(rename = "NodeID")]
    node_id: String,
    addr: String,
}

impl SwarmState {
    /// Queries this node's manager, if it is one. Uses stale reads, since `docker info` must work
    /// without a leader.
    pub(super) async fn fetch(cluster: &Cluster, local: wire::InfoResponse) -> Self {
        let mut state = Self::of(local);
        if !state.control_available {
            return state;
        }
        let request = wire::ListNodesRequest { read: STALE };
        let nodes = cluster.control().list_nodes(request).await;
        match (nodes, ClusterInfo::fetch(cluster, STALE).await) {
            (Ok(nodes), Ok(info)) => state.add(&nodes.into_inner(), info),
            // Users who are restricted to a stack may use the manager, but not list nodes.
            (Err(error), _) if error.code() == Code::PermissionDenied => {}
            (Err(error), _) => error.message().clone_into(&mut state.error),
            (_, Err(error)) => state.error = error.message,
        }
        state
    }

    /// Builds the state from only what the local daemon knows.
    fn of(local: wire::InfoResponse) -> Self {
        let managers: Vec<_> = local
            .manager_addrs
            .into_iter()
            .map(|addr| RemoteManager { node_id: String::new(), addr })
            .collect();
        SwarmState {
            node_id: local.node_id,
            node_addr: local.data_addr,
            local_node_state: LocalNodeState::read(&local.state),
            control_available: local.state == "manager",
            error: String::new(),
            remote_managers: Some(managers).filter(|managers| !managers.is_empty()),
            nodes: None,
            managers: None,
            cluster: None,
        }
    }

    fn add(&mut self, nodes: &wire::ListNodesResponse, info: ClusterInfo) {
        let managers = nodes.members.iter().map(|member| RemoteManager {
            node_id: member.node_id.clone(),
            addr: member.addr.clone(),
        });
        self.remote_managers = Some(managers.collect());
        self.nodes = Some(nodes.nodes.len());
        self.managers = Some(nodes.members.len());
        self.cluster = Some(info);
    }
}
