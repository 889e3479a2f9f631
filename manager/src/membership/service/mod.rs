//! Implements `weft.v1.Membership`: nodes leave the cluster, query their role, and announce their
//! address.

#[cfg(test)]
mod tests;

use crate::blobs::Blobs;
use crate::consensus::propose::Proposer;
use crate::consensus::propose::retry::transact;
use crate::grpc_status::status;
use crate::membership::members::Members;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tonic::{Request, Response, Status};
use weft_commands::enrollment::addr::check_advertise;
use weft_commands::node::departure::plan_departure;
use weft_core::membership::quorum::{BrokenLinks, Managers};
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_pki::{peer_of, removed_status};
use weft_proto::command::Change;
use weft_proto::object::{Cluster, ManagerStatus, Node, NodeCondition, NodeState};
use weft_proto::quorum::Margin;
use weft_proto::spec::Availability;
use weft_proto::wire::membership_server::Membership;
use weft_proto::{NodeId, Role, wire};

/// Timeout for the other managers to remove a leaving one from the Raft group.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(8);
/// Polling interval for that.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Implements the gRPC service `weft.v1.Membership`, the same on every manager.
#[derive(Clone)]
pub(crate) struct MembershipService {
    proposer: Arc<dyn Proposer>,
    members: Arc<dyn Members>,
    blobs: Option<Arc<Blobs>>,
}

impl MembershipService {
    /// Creates the service. Changes go through `proposer`; `members` knows the managers.
    pub(crate) fn new(proposer: Arc<dyn Proposer>, members: Arc<dyn Members>) -> Self {
        MembershipService { proposer, members, blobs: None }
    }

    /// Adds the data of stored images, of which a manager must not take the only copy along.
    #[must_use]
    pub(crate) fn with_blobs(self, blobs: Arc<Blobs>) -> Self {
        MembershipService { blobs: Some(blobs), ..self }
    }

    /// Removes the node, and waits until a manager is no longer a voter: if it stopped earlier, its
    /// vote could be missing for its own removal. An unknown node counts as removed. Returns
    /// warnings about its data.
    async fn remove_node(&self, id: NodeId, force: bool) -> Result<Vec<String>, Status> {
        if let Some(blobs) = self.blobs.as_ref().filter(|_| !force) {
            blobs.check_departure(id).await?;
        }
        let members = || self.members.members();
        let name = id.to_string();
        let broken_links = match members().iter().any(|member| member.node_id == name) {
            true => self.members.broken_links().await,
            false => BrokenLinks::new(),
        };
        let managers = || Managers { members: members(), broken_links: broken_links.clone() };
        let removed =
            transact(&*self.proposer, |state| plan_departure(state, id, force, &managers()))
                .await
                .map_err(status)?;
        let gone = async {
            while members().iter().any(|member| member.node_id == name) {
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(REMOVAL_TIMEOUT, gone).await.map(|()| removed.outcome).map_err(|_| {
            Status::unavailable(
                "the other managers have not removed this node from the Raft \
                                 group yet: try again",
            )
        })
    }

    /// Stores the address of a manager, and assigns a Raft ID to a node that is being promoted.
    /// Returns the node's role.
    pub(crate) async fn announce(
        &self,
        id: NodeId,
        addr: SocketAddr,
    ) -> Result<wire::AnnounceResponse, Status> {
        check_advertise(addr).map_err(|reason| Status::invalid_argument(reason.to_string()))?;
        self.follow_moved_member(id, addr);
        let plan = |state: &State| plan_announcement(state, id, addr, &self.not_at_their_address());
        let done = transact(&*self.proposer, plan).await?;
        let view = done.view;
        let cluster = view.cluster();
        let key = cluster.and_then(|cluster| cluster.unlock_key.as_ref());
        Ok(wire::AnnounceResponse {
            standing: Some(standing(&view, id)?),
            unlock_key: key.map_or_else(Vec::new, |key| key.to_vec()),
        })
    }

    /// Calls a manager that does not answer at the address which it announces. If a majority has
    /// moved, this manager may be the only one whose log can win an election.
    fn follow_moved_member(&self, id: NodeId, addr: SocketAddr) {
        let members = self.members.members();
        if let Some(member) = members.iter().find(|member| member.node_id == id.as_str())
            && !member.reachable
            && member.addr != addr.to_string()
        {
            self.members.call_at(member.raft_id, addr);
        }
    }

    /// Lists the managers that do not answer at their recorded address.
    fn not_at_their_address(&self) -> Vec<NodeId> {
        let members = self.members.members().into_iter();
        members
            .filter(|member| !member.reachable || self.members.has_moved(member.raft_id))
            .filter_map(|member| member.node_id.parse().ok())
            .collect()
    }
}

fn plan_announcement(
    state: &State,
    id: NodeId,
    addr: SocketAddr,
    absent: &[NodeId],
) -> Result<Decision<()>, Status> {
    let node = find(state, id)?;
    let taken = state.nodes().find(|other| {
        // Two managers that have exchanged their addresses would wait for each other. If one of them
        // leads, nobody can even report to it.
        let has_lost_it = absent.contains(&other.id);
        other.id != id
            && other.status.state != NodeState::Down
            && !has_lost_it
            && other.manager.is_some_and(|manager| manager.addr == addr)
    });
    if let Some(other) = taken {
        let other = &other.description.hostname;
        return Err(Status::already_exists(format!(
            "address {addr} belongs to manager {other}: give this node an address of its own"
        )));
    }
    let mut changes = Vec::new();
    let mut new = Node::clone(node);
    match (node.manager, node.spec.role) {
        (Some(manager), _) => new.manager = Some(ManagerStatus { addr, ..manager }),
        (None, Role::Manager) => {
            let cluster = state.cluster().ok_or_else(|| Status::unavailable("no cluster yet"))?;
            let mut cluster = Cluster::clone(cluster);
            let raft_id = cluster.next_raft_id;
            cluster.next_raft_id += 1;
            changes.push(Change::update(cluster));
            new.manager = Some(ManagerStatus { raft_id, addr });
        }
        (None, Role::Worker) => {
            return Err(Status::failed_precondition(
                "this node is a worker: make it a manager with `weft node promote`",
            ));
        }
    }
    if new != **node {
        changes.push(Change::update(new));
    }
    Ok(Decision { changes, outcome: () })
}

fn find(state: &State, id: NodeId) -> Result<&Arc<Node>, Status> {
    state.node(id).ok_or_else(|| match state.removed_node(id) {
        Some(_) => removed_status(REMOVED),
        None => Status::not_found(format!("there is no node {id} in this cluster")),
    })
}

/// Error message for removed nodes.
pub(crate) const REMOVED: &str = "this node was removed from the cluster: its tasks stop; join it again with a token (`weft \
     cluster join`) to make it a new node";

fn standing(state: &State, id: NodeId) -> Result<wire::Standing, Status> {
    let node = find(state, id)?;
    Ok(wire::Standing {
        version: node.meta.version,
        role: wire::NodeRole::from(node.spec.role).into(),
        raft_id: node.manager.map_or(0, |manager| manager.raft_id),
        drained: node.spec.availability == Availability::Drain,
        isolated: node.has(NodeCondition::Isolated),
    })
}

fn caller<T>(request: &Request<T>) -> Result<NodeId, Status> {
    let caller = peer_of(request.extensions())
        .and_then(|peer| peer.node)
        .ok_or_else(|| Status::unauthenticated("no certificate"))?;
    Ok(caller.node)
}

#[tonic::async_trait]
impl Membership for MembershipService {
    async fn depart(
        &self,
        request: Request<wire::DepartRequest>,
    ) -> Result<Response<wire::DepartResponse>, Status> {
        let node = caller(&request)?;
        let force = request.get_ref().force;
        let warnings = self.remove_node(node, force).await?;
        tracing::info!(%node, "node left");
        let note = Margin::of(&self.members.members()).to_string();
        Ok(Response::new(wire::DepartResponse { note, warnings }))
    }

    async fn get_standing(
        &self,
        request: Request<wire::GetStandingRequest>,
    ) -> Result<Response<wire::GetStandingResponse>, Status> {
        let node = caller(&request)?;
        // Linearizable, so that no manager steps down because of a stale state.
        let view = self.proposer.fresh_view().await?;
        Ok(Response::new(wire::GetStandingResponse { standing: Some(standing(&view, node)?) }))
    }

    async fn announce(
        &self,
        request: Request<wire::AnnounceRequest>,
    ) -> Result<Response<wire::AnnounceResponse>, Status> {
        let node = caller(&request)?;
        let addr = &request.get_ref().advertise_addr;
        let addr = addr.parse().map_err(|_| {
            Status::invalid_argument(format!(
                "invalid advertise address {addr:?}: expected \
                                              IP:PORT, such as 192.0.2.1:2377"
            ))
        })?;
        let response = MembershipService::announce(self, node, addr).await?;
        tracing::info!(%node, %addr, "manager announced its address");
        Ok(Response::new(response))
    }
}
