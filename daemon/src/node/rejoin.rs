//! Tells a worker where its managers are, after all of them have changed their addresses.

use crate::node::address_book;
use crate::node::handle::{NodeHandle, Running};
use crate::node::node_file::NodeFile;
use futures::future::join_all;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use weft_pki::{Expect, JoinToken, channel};
use weft_proto::wire::membership_client::MembershipClient;
use weft_proto::{Role, wire};

/// Timeout for a manager's response.
const TIMEOUT: Duration = Duration::from_secs(3);

impl NodeHandle {
    /// Restarts a worker that reaches none of its managers, if one of them is at `remote`. It keeps
    /// its identity and its tasks. `None` if this is not such a case.
    pub(super) async fn rejoin(
        &self,
        running: &mut Option<Running>,
        token: &str,
        remote: SocketAddr,
    ) -> anyhow::Result<Option<wire::JoinResponse>> {
        let cluster = JoinToken::parse(token).ok().map(|token| token.cluster());
        let is_its_worker =
            |node: &&Running| !node.is_manager() && Some(node.identity.cluster) == cluster;
        let Some(node) = running.as_ref().filter(is_its_worker) else {
            return Ok(None);
        };
        let known = node.worker.managers();
        let reached = join_all(known.iter().map(|addr| answers(node, *addr))).await;
        if reached.contains(&true) || !answers(node, remote).await {
            return Ok(None);
        }
        let manager_aliases = address_book::aliases(&known, remote);
        let (identity, file) = (node.identity, NodeFile { manager_aliases, ..node.file.clone() });
        file.store(&self.config.paths.node_file())?;
        self.restart(running, file).await?;
        Ok(Some(wire::JoinResponse {
            node_id: identity.node.to_string(),
            cluster_id: identity.cluster.to_string(),
            role: wire::NodeRole::from(Role::Worker).into(),
            warnings: vec![format!(
                "this node was a member already, and now reaches its managers at {remote}"
            )],
            ..wire::JoinResponse::default()
        }))
    }
}

/// Returns true if a manager of the node's cluster is at `addr`, even if it has no leader.
async fn answers(node: &Running, addr: SocketAddr) -> bool {
    let to = channel(addr, Arc::clone(&node.credentials), Expect::any_manager());
    let mut client = MembershipClient::new(to);
    match timeout(TIMEOUT, client.get_standing(wire::GetStandingRequest {})).await {
        Ok(Ok(_)) => true,
        Ok(Err(status)) => weft_pki::explain(&status).is_none(),
        Err(_) => false,
    }
}
