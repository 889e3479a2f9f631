//! Handles locked managers (autolock): they start without taking part in the cluster, and wait for
//! the unlock key. Their workers keep running the last assignments.

use crate::node::handle::{NodeHandle, Running, watch_worker};
use crate::node::node_file::NodeFile;
use crate::node::worker::Worker;
use anyhow::{Context, anyhow, bail};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio_util::sync::CancellationToken;
use weft_manager::run::{KeyFileError, Manager};
use weft_pki::{NodeIdentity, UnlockKey};
use weft_proto::wire;

const LOCKED: &str = "this manager is locked, as after every restart: unlock it with \"weft \
                      cluster unlock\" and the unlock key, which \"weft cluster unlock-key\" \
                      shows on a running manager. Its tasks keep running";

/// Node whose private key is still encrypted.
pub(super) struct LockedNode {
    identity: NodeIdentity,
    file: NodeFile,
    worker: Worker,
    stop: CancellationToken,
    watcher: JoinHandle<()>,
}

impl NodeHandle {
    /// Returns why this node must stay locked; `None` if its keys need no unlock key.
    pub(super) async fn lock_reason(&self) -> anyhow::Result<Option<String>> {
        let (vault, keystore) = (self.vault.clone(), self.keystore.clone());
        spawn_blocking(move || match vault.open(None) {
            Err(KeyFileError::Locked { .. }) => Ok(Some(LOCKED.to_owned())),
            Err(why) if keystore.is_sealed() => Ok(Some(lost_keys(why.into()))),
            // Errors in the log's keys are reported when the log is opened.
            Ok(()) | Err(_) if !keystore.is_sealed() => Ok(None),
            Ok(()) | Err(_) => Ok(keystore.load().err().map(|why| lost_keys(why.into()))),
        })
        .await?
    }

    /// Starts the components that need no keys.
    pub(super) async fn start_locked(&self, file: NodeFile, why: String) -> anyhow::Result<()> {
        let identity = self.keystore.identity()?;
        let worker = self.start_worker(identity, &file, None).await?;
        let stop = CancellationToken::new();
        let watched = watch_worker(worker.clone(), stop.clone(), self.fatal());
        tracing::warn!("{why}");
        self.note(why.clone());
        self.control().refuse(move || why.clone());
        *self.locked.lock().await =
            Some(LockedNode { identity, file, worker, stop, watcher: tokio::spawn(watched) });
        Ok(())
    }

    /// Returns the worker of a locked node.
    pub(super) async fn locked_worker(&self) -> Option<Worker> {
        let locked = self.locked.lock().await;
        locked.as_ref().map(|node| node.worker.clone())
    }

    /// Unlocks the keys and resumes this node's membership.
    pub(super) async fn unlock(&self, key: &str) -> anyhow::Result<()> {
        let key = UnlockKey::parse(key)?;
        let mut running = self.running.lock().await;
        let mut locked = self.locked.lock().await;
        let Some(node) = locked.as_ref() else { bail!("this node is not locked") };
        let file = node.file.clone();
        let vault = self.vault.clone();
        let opened = spawn_blocking(move || vault.open(Some(&key))).await?;
        opened.map_err(|why| match why {
            KeyFileError::WrongKey { .. } => anyhow!(
                "wrong unlock key: if the key was rotated while this manager was down, it still \
                 needs the previous one"
            ),
            why @ (KeyFileError::Missing { .. }
            | KeyFileError::Locked { .. }
            | KeyFileError::Read { .. }
            | KeyFileError::Write { .. }
            | KeyFileError::Line { .. }) => {
                anyhow::Error::from(why).context("cannot read this manager's keys")
            }
        })?;
        tracing::info!("this manager was unlocked");
        if let Some(node) = locked.take() {
            node.stop().await;
        }
        self.note(String::new());
        let taken = self.resume_membership(&mut running, file).await;
        if let Err(why) = &taken {
            // Only a restart of the process recovers from this.
            self.fail(format!("this node was unlocked, but cannot start: {why:#}"));
        }
        taken
    }

    /// Leaves the cluster without notifying the managers, which a locked node cannot do.
    pub(super) async fn leave_locked(&self, force: bool) -> anyhow::Result<bool> {
        let mut locked = self.locked.lock().await;
        if locked.is_none() {
            return Ok(false);
        }
        if !force {
            bail!(
                "this manager is locked and cannot notify the others that it is leaving: unlock \
                 it first (weft cluster unlock); or use --force to leave anyway, and remove the \
                 node with \"weft node rm --force\" on another manager"
            );
        }
        if let Some(node) = locked.take() {
            self.control().refuse(|| "this node is leaving its cluster".to_owned());
            let problems = node.worker.clear().await;
            node.stop().await;
            self.config.paths.forget(&self.vault)?;
            self.mark_left();
            self.note(String::new());
            if !problems.is_empty() {
                bail!(
                    "this node left the cluster, but not everything could be removed: {}",
                    problems.join("; ")
                );
            }
        }
        Ok(true)
    }

    /// Fails if this node is locked.
    pub(super) async fn ensure_unlocked(&self) -> anyhow::Result<()> {
        match self.locked.lock().await.as_ref() {
            None => Ok(()),
            Some(_) => Err(anyhow!(LOCKED)),
        }
    }

    /// Fills in the state of a locked node; returns whether it is locked.
    pub(super) fn describe_locked(&self, info: &mut wire::InfoResponse) -> bool {
        let Ok(locked) = self.locked.try_lock() else {
            return false;
        };
        let Some(node) = locked.as_ref() else {
            return false;
        };
        info.state = "locked".to_owned();
        info.node_id = node.identity.node.to_string();
        info.cluster_id = node.identity.cluster.to_string();
        let managers = node.file.managers.iter();
        info.manager_addrs = managers.map(ToString::to_string).collect();
        true
    }

    /// Keeps the node's private key encrypted exactly while autolock is on, as long as `manager`
    /// runs.
    pub(super) fn keep_sealed(&self, manager: &Manager) {
        let mut relocked = manager.locked();
        let (keystore, renew) = (self.keystore.clone(), self.renew.clone());
        let (agent_key, vault) = (self.agent_key.clone(), self.vault.clone());
        tokio::spawn(async move {
            loop {
                let (store, agent_key, vault) =
                    (keystore.clone(), agent_key.clone(), vault.clone());
                let sealed = spawn_blocking(move || -> anyhow::Result<bool> {
                    agent_key.settle(&*vault)?;
                    Ok(store.reseal()?)
                });
                match sealed.await {
                    Ok(Ok(true)) if keystore.is_sealed() => {
                        tracing::info!("this node's private key is sealed");
                        // The disk may still hold the unencrypted key: replace it.
                        renew.notify_one();
                    }
                    Ok(Ok(_)) => {}
                    Ok(Err(why)) => {
                        tracing::error!(
                            "cannot change how this node's private key is stored: {why:#}"
                        );
                    }
                    Err(why) => tracing::error!(%why, "the key storage thread exited"),
                }
                if relocked.changed().await.is_err() {
                    return;
                }
            }
        });
    }

    /// Decrypts the private key of a demoted manager, and deletes the keys that encrypted it.
    pub(super) async fn unseal(&self) -> anyhow::Result<()> {
        self.vault.release();
        let (keystore, agent_key, vault) =
            (self.keystore.clone(), self.agent_key.clone(), self.vault.clone());
        spawn_blocking(move || {
            agent_key.settle(&*vault)?;
            keystore.reseal().map(drop).context("cannot store this node's private key")
        })
        .await?
    }

    /// Adopts the cluster's unlock key when this node becomes a manager.
    pub(super) fn lock_with(&self, unlock_key: &[u8]) -> anyhow::Result<()> {
        if let Some(key) = UnlockKey::from_bytes(unlock_key) {
            self.vault.lock_with(Some(key))?;
        }
        Ok(())
    }

    pub(super) async fn stop_locked(&self) {
        if let Some(node) = self.locked.lock().await.take() {
            node.stop().await;
        }
    }

    /// Resumes this node's membership, with its keys unlocked.
    pub(super) async fn resume_membership(
        &self,
        running: &mut Option<Running>,
        file: NodeFile,
    ) -> anyhow::Result<()> {
        let live = weft_pki::LiveCredentials::new(self.keystore.load()?)?;
        let (manager, error) = match self.start_manager(&file, live.clone()).await {
            Ok(manager) => (manager, None),
            Err(err) if spares_the_worker(&err) => (None, Some(format!("{err:#}"))),
            Err(err) => return Err(err),
        };
        *running = Some(self.start(file, live, manager).await?);
        if let Some(why) = error {
            // Keep running: tasks are not affected, and leaving the cluster needs a daemon.
            tracing::error!("{why}; meanwhile this node is only a worker");
            self.control().refuse(move || why.clone());
        }
        Ok(())
    }
}

impl LockedNode {
    /// Stops everything except the tasks.
    async fn stop(self) {
        self.stop.cancel();
        self.worker.stop().await;
        drop(self.watcher.await);
    }
}

fn spares_the_worker(err: &anyhow::Error) -> bool {
    err.downcast_ref::<weft_manager::run::StartError>()
        .is_some_and(|error| error.must_rejoin() || error.is_unwritable())
}

/// Message for a manager whose keys are lost, so that unlocking is impossible.
fn lost_keys(why: anyhow::Error) -> String {
    format!(
        "this manager's keys are lost ({why:#}), and with them its identity. To recover this \
         node, run \"weft node rm --force\" for it on another manager, then \"weft cluster leave \
         --force\" and \"weft cluster join --token TOKEN MANAGER:2377\" here. If it was the only \
         manager, restore a backup"
    )
}
