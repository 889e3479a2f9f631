//! Recovers a cluster that has permanently lost its quorum (`weft cluster init
//! --force-new-cluster`): this manager continues alone, with the state it has.

use crate::node::addresses::{LocalNetwork, forwarding_note};
use crate::node::handle::{NodeHandle, Running};
use crate::node::node_file::NodeFile;
use crate::node::paths::{Paths, copy_dir};
use anyhow::{Context, bail};
use std::time::Duration;
use tokio::time::{sleep, timeout};
use weft_commands::recovery::takeover::{RecoveredCluster, RecoveringNode, take_over};
use weft_manager::membership::recovery::{StoppedManager, create_log, read_offline_state};
use weft_manager::request_context;
use weft_manager::run::Manager;
use weft_proto::wire;

/// How long to check for a quorum, which would make recovery unnecessary. Covers several elections.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(5);

/// Delay between checks.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Checks for a quorum repeatedly. On a busy machine a single check may miss it, and a new cluster
/// must never be created next to a working one.
async fn finds_quorum(manager: &Manager) -> bool {
    let found = async {
        while !manager.has_quorum().await {
            sleep(RETRY_DELAY).await;
        }
    };
    timeout(QUORUM_TIMEOUT, found).await.is_ok()
}

impl NodeHandle {
    /// Forces a new cluster. Everything is prepared on disk first; one atomic write then commits
    /// the recovery, and the remaining steps are idempotent and repeated after a crash.
    pub(super) async fn force_new_cluster(
        &self,
        request: &wire::InitRequest,
    ) -> anyhow::Result<wire::InitResponse> {
        let mut running = self.running.lock().await;
        self.ensure_unlocked().await?;
        let Some(node) = running.as_mut() else {
            bail!(
                "this node is not part of a cluster, so there is nothing to recover: create one \
                 without --force-new-cluster, or restore a backup with \"weft cluster restore\""
            )
        };
        let Some(raft_id) = node.file.raft_id else {
            bail!(
                "this node is a worker and has no copy of the cluster's state: run this on a \
                 manager"
            )
        };
        let mut file = LocalNetwork::read()?.moved_node(&node.file, &request.advertise_addr, "")?;
        if let Some(manager) = node.manager.as_ref()
            && finds_quorum(manager).await
        {
            bail!(
                "this cluster has a quorum and needs no recovery: check it with \"weft node ls\", \
                 and remove permanently lost managers with \"weft node rm --force\""
            );
        }
        self.control()
            .refuse(|| "this cluster is being recovered: try again in a moment".to_owned());
        if let Some(manager) = node.take_manager() {
            manager.shutdown().await;
        }
        let created = self.prepare(node, &file, raft_id).await;
        if let Ok(taken) = &created {
            file.raft_id = Some(taken.raft_id);
            // Role assignments from before the recovery are obsolete.
            file.standing = taken.snapshot.revision;
            file.managers = vec![file.advertise_addr];
            file.manager_aliases.clear();
            file.switch_log = true;
            // Commit point of the recovery.
            file.store(&self.config.paths.node_file())?;
            node.file = file;
            finish(&self.config.paths, &mut node.file)?;
        }
        // Restart from the old or the new state. Restart the worker too, since it has the manager's
        // old address.
        let file = node.file.clone();
        self.restart(&mut running, file).await?;
        let taken = created.context("nothing was changed")?;
        let node = running.as_ref().context("the node is not running")?;
        let ready = node.manager.as_ref().context("the manager is not running")?;
        if !ready.has_quorum().await {
            bail!(
                "the cluster was recovered, but its manager is not responding yet: check the \
                 daemon log"
            );
        }
        let mut fenced: Vec<String> =
            taken.fenced.iter().map(|node| node.description.hostname.clone()).collect();
        fenced.sort();
        let note = forwarding_note(&node.file, taken.cluster.settings.data_ports.wireguard);
        Ok(wire::InitResponse {
            node_id: node.identity.node.to_string(),
            cluster_id: node.identity.cluster.to_string(),
            worker_token: taken.cluster.worker_token.expose().to_owned(),
            addr: node.file.advertise_addr.to_string(),
            fenced,
            revision: taken.snapshot.revision,
            warnings: note.into_iter().chain(taken.warnings.iter().cloned()).collect(),
            ..wire::InitResponse::default()
        })
    }

    /// Builds the new log next to the current one, which is not modified.
    async fn prepare(
        &self,
        node: &Running,
        file: &NodeFile,
        raft_id: u64,
    ) -> anyhow::Result<RecoveredCluster> {
        let paths = self.config.paths.clone();
        let spare = paths.spare_log();
        let copied = {
            let paths = paths.clone();
            tokio::task::spawn_blocking(move || {
                paths.sweep()?;
                copy_dir(&paths.log(), &paths.spare_log()).context("cannot copy the Raft log")
            })
        };
        copied.await??;
        let survivor = StoppedManager {
            node: node.identity.node,
            cluster: node.identity.cluster,
            raft_id,
            addr: file.advertise_addr,
        };
        let state = read_offline_state(survivor, &spare, &self.vault).await?;
        let founder = RecoveringNode {
            actor: request_context::current_actor,
            node: node.identity.node,
            description: self.description(file),
            data_addr: file.data_addr,
            advertise_addr: file.advertise_addr,
            at: self.clock.now().into(),
            id: rand::random(),
        };
        request_context::set_summary("recovered the cluster without its lost managers");
        let taken = take_over(&state, &founder)?;
        create_log(&taken, founder.node, file.advertise_addr, &paths.new_log(), &self.vault)
            .await?;
        Ok(taken)
    }
}

/// Completes a committed recovery, or cleans up after an aborted one.
pub(super) fn finish(paths: &Paths, file: &mut NodeFile) -> anyhow::Result<()> {
    if file.switch_log {
        paths.switch_log()?;
        file.switch_log = false;
        file.store(&paths.node_file())?;
    }
    paths.sweep()
}
