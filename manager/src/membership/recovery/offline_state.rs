//! Reads the state from the log of a stopped manager.

use crate::consensus::vault::Vault;
use crate::consensus::{StoreMachine, raft_config};
use crate::store::Store;
use async_recursion::async_recursion as boxed;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use tonic::transport::{Channel, Endpoint};
use weft_core::store::View;
use weft_proto::{ClusterId, NodeId};
use weft_raft::{Dialer, Member, RaftId, RaftNode, force_new_cluster};

/// Timeout for a lone member to elect itself and apply its log: an election, and ten thousand
/// entries.
const READY_TIMEOUT: Duration = Duration::from_secs(30);

/// Explains why the state could not be read.
#[derive(Debug, thiserror::Error)]
pub enum OfflineStateError {
    /// The log is not usable.
    #[error("the log in {dir} cannot be used")]
    Log {
        /// Its directory.
        dir: PathBuf,
        /// The cause.
        #[source]
        source: Box<weft_raft::StartError>,
    },
    /// The member did not become ready in time.
    #[error("the log was opened, but its state was not ready within {0:?}")]
    NotReady(Duration),
    /// The log's key is not usable.
    #[error("cannot decrypt the log in {dir}")]
    Key {
        /// Its directory.
        dir: PathBuf,
        /// The cause.
        #[source]
        source: weft_raft::KeyFileError,
    },
    /// The blocking I/O task failed.
    #[error("the disk I/O task failed")]
    Thread(#[from] tokio::task::JoinError),
}

/// Identifies a stopped manager.
#[derive(Clone, Copy, Debug)]
pub struct StoppedManager {
    /// Its node.
    pub node: NodeId,
    /// Its cluster.
    pub cluster: ClusterId,
    /// Its Raft ID.
    pub raft_id: u64,
    /// Its advertise address.
    pub addr: SocketAddr,
}

/// Reads everything in the manager's log in `dir`, including entries that no majority acknowledged.
/// The directory is modified and unusable afterwards: pass a copy.
///
/// # Errors
/// The log is damaged, or belongs to another member.
#[boxed]
pub async fn read_offline_state(
    manager: StoppedManager,
    dir: &Path,
    vault: &Arc<Vault>,
) -> Result<View, OfflineStateError> {
    let log = |source| OfflineStateError::Log { dir: dir.to_owned(), source: Box::new(source) };
    let me = Member { raft_id: RaftId(manager.raft_id), node_id: manager.node, addr: manager.addr };
    let config = raft_config(me, manager.cluster, dir, vault)
        .map_err(|source| OfflineStateError::Key { dir: dir.to_owned(), source })?;
    let forced = config.clone();
    tokio::task::spawn_blocking(move || force_new_cluster(&forced)).await?.map_err(log)?;
    let store = Arc::new(Store::default());
    let machine = Arc::new(StoreMachine::new(store.clone()));
    let node = RaftNode::start(config, machine, Arc::new(NoPeers)).await.map_err(log)?;
    let complete = async {
        let mut status = node.status();
        loop {
            if let Ok(index) = node.read_index().await {
                return store.wait_applied(index).await;
            }
            // It elects itself soon; retry on the next status change.
            drop(timeout(Duration::from_millis(100), status.changed()).await);
        }
    };
    let view = timeout(READY_TIMEOUT, complete).await;
    node.shutdown().await;
    view.map_err(|_| OfflineStateError::NotReady(READY_TIMEOUT))
}

/// A dialer that always fails: there are no other members.
struct NoPeers;

impl Dialer for NoPeers {
    fn channel(&self, _: &Member) -> Channel {
        Endpoint::from_static("http://127.0.0.1:1").connect_lazy()
    }
}
