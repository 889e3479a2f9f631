//! Applies a role change to this node. Its tasks keep running, unless it was removed.

use crate::node::handle::{NodeHandle, Running, not_a_manager};
use crate::node::paths::remove_dir;
use anyhow::Context;

impl NodeHandle {
    /// Starts the manager with a Raft ID that this node has never used.
    pub(super) async fn become_manager(&self, raft_id: u64, standing: u64) -> anyhow::Result<()> {
        let mut running = self.running.lock().await;
        let Some(node) = running.as_mut() else {
            return Ok(());
        };
        let mut file = node.file.clone();
        if file.raft_id != Some(raft_id) {
            // The log of an earlier Raft ID must not be reused.
            remove_dir(&self.config.paths.log())?;
            file.raft_id = Some(raft_id);
            file.standing = standing;
            file.managers = node.worker.managers();
            file.store(&self.config.paths.node_file())?;
            node.file = file;
        }
        self.run_manager(node).await
    }

    /// Starts the manager of the node file, if that could not start before.
    pub(super) async fn resume_manager(&self) -> anyhow::Result<()> {
        match self.running.lock().await.as_mut().filter(|node| node.manager.is_none()) {
            Some(node) if node.is_manager() => self.run_manager(node).await,
            Some(_) | None => Ok(()),
        }
    }

    async fn run_manager(&self, node: &mut Running) -> anyhow::Result<()> {
        let manager = self
            .start_manager(&node.file, node.credentials.clone())
            .await
            .context("cannot start the manager on this node")?;
        if let Some(manager) = manager {
            self.control().connect(&manager);
            node.put_manager(manager, self);
        }
        tracing::info!(raft_id = node.file.raft_id, "this node is a manager now");
        Ok(())
    }

    /// Stops the manager. The others have removed it, so its log is obsolete.
    pub(super) async fn become_worker(&self, standing: u64) -> anyhow::Result<()> {
        let mut running = self.running.lock().await;
        let Some(node) = running.as_mut() else {
            return Ok(());
        };
        let mut file = node.file.clone();
        file.raft_id = None;
        file.standing = standing;
        file.managers = node.worker.managers();
        file.managers.retain(|addr| *addr != file.advertise_addr);
        let worker = node.worker.clone();
        self.control().refuse(move || not_a_manager(&worker.managers()));
        if let Some(manager) = node.take_manager() {
            manager.shutdown().await;
        }
        // Do this before the demotion is final: nothing can decrypt the private key afterwards.
        self.unseal().await?;
        file.store(&self.config.paths.node_file())?;
        node.file = file;
        remove_dir(&self.config.paths.log())?;
        self.vault.destroy()?;
        remove_dir(&self.config.paths.images())?;
        tracing::info!("this node is a worker now");
        Ok(())
    }

    /// Stops the tasks and networks of a removed node, since their addresses may be reassigned.
    pub(super) async fn handle_removal(&self, why: &str) {
        let mut running = self.running.lock().await;
        let Some(node) = running.take() else {
            return;
        };
        tracing::warn!(%why, "this node was removed from its cluster; clearing tasks and networks");
        self.control().refuse(|| "this node was removed from its cluster".to_owned());
        let cluster = node.identity.cluster;
        let problems = node.worker.clear().await;
        node.stop().await;
        for problem in &problems {
            tracing::warn!(%problem, "cannot remove some tasks or networks");
        }
        let paths = &self.config.paths;
        let forgotten = paths
            .retire_log()
            .and_then(|()| paths.forget(&self.vault))
            .and_then(|()| remove_dir(&paths.images()));
        if let Err(why) = forgotten {
            tracing::error!(why = format!("{why:#}"), "cannot remove the state of the cluster");
        }
        self.mark_left();
        self.note(format!(
            "this node was removed from cluster {}, and its tasks were stopped: join again with \
             \"weft cluster join\" and a token",
            cluster.short()
        ));
    }
}
