//! Removes this node from its cluster (`weft cluster leave`).

use crate::node::handle::{NodeHandle, Running};
use anyhow::{Context, bail};
use std::time::Duration;
use tokio::time::timeout;
use tonic::Code;
use weft_pki::{Expect, channel};
use weft_proto::wire;
use weft_proto::wire::membership_client::MembershipClient;

/// Timeout per manager.
const TIMEOUT: Duration = Duration::from_secs(12);

impl NodeHandle {
    /// Notifies the managers, stops the node's tasks, removes its networks and deletes the
    /// cluster's state. With `force`, does so even if no manager responds or this is the last
    /// manager.
    pub(crate) async fn leave(
        &self,
        request: wire::LeaveRequest,
    ) -> anyhow::Result<wire::LeaveResponse> {
        let mut running = self.running.lock().await;
        if self.leave_locked(request.force).await? {
            return Ok(wire::LeaveResponse::default());
        }
        let Some(node) = running.as_ref() else { bail!("this node is not part of a cluster") };
        let response = match request_removal(node, request.force).await {
            Ok(response) => response,
            Err(why) if !request.force => return Err(why),
            Err(why) => {
                tracing::warn!(
                    why = format!("{why:#}"),
                    "leaving the cluster without confirmation from the managers"
                );
                wire::LeaveResponse::default()
            }
        };
        let Some(node) = running.take() else { bail!("this node is not part of a cluster") };
        self.control().refuse(|| "this node is leaving its cluster".to_owned());
        let problems = node.worker.clear().await;
        node.stop().await;
        self.config.paths.forget(&self.vault)?;
        crate::node::paths::remove_dir(&self.config.paths.images())?;
        self.mark_left();
        if problems.is_empty() {
            return Ok(response);
        }
        bail!(
            "this node left the cluster, but not everything could be removed: {}",
            problems.join("; ")
        )
    }
}

/// Asks the managers to remove this node, and returns the remaining quorum. With `force`, volumes
/// on the node do not prevent it.
async fn request_removal(node: &Running, force: bool) -> anyhow::Result<wire::LeaveResponse> {
    let own = node.file.advertise_addr;
    let others: Vec<_> = node
        .worker
        .managers()
        .into_iter()
        .filter(|addr| !(node.is_manager() && *addr == own))
        .collect();
    if node.is_manager() && others.is_empty() {
        bail!(
            "this is the last manager: if it leaves, the cluster and everything in it is deleted; \
             use --force to do so"
        );
    }
    let mut last = anyhow::anyhow!("no manager is known");
    for addr in others {
        let to = channel(addr, node.credentials.clone(), Expect::any_manager());
        let mut membership = MembershipClient::new(to);
        match timeout(TIMEOUT, membership.depart(wire::DepartRequest { force })).await {
            Ok(Ok(response)) => {
                let wire::DepartResponse { note, warnings } = response.into_inner();
                let note = if node.is_manager() { note } else { String::new() };
                return Ok(wire::LeaveResponse { note, warnings });
            }
            // Other managers would refuse too.
            Ok(Err(status)) if status.code() == Code::FailedPrecondition => {
                bail!("{}; use --force to leave anyway", status.message())
            }
            Ok(Err(status)) => {
                let why = weft_pki::explain(&status).unwrap_or_else(|| status.message().to_owned());
                last = anyhow::anyhow!("{addr}: {why}");
            }
            Err(_) => last = anyhow::anyhow!("{addr} is not responding"),
        }
    }
    Err(last).context(
        "no manager confirmed that this node leaves; use --force to leave anyway, and remove the \
         node with \"weft node rm\" on a manager if it is still listed there",
    )
}
