//! Creates a Raft log that starts from a given state.

use crate::consensus::raft_config;
use crate::consensus::vault::Vault;
use async_recursion::async_recursion as boxed;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use weft_commands::recovery::takeover::RecoveredCluster;
use weft_proto::NodeId;
use weft_raft::{Member, RaftId, new_cluster_with_state};

/// Explains why the log was not created.
#[derive(Debug, thiserror::Error)]
pub enum CreateLogError {
    /// The log could not be written.
    #[error("the new log in {dir} cannot be written")]
    Log {
        /// Its directory.
        dir: PathBuf,
        /// The cause.
        #[source]
        source: Box<weft_raft::StartError>,
    },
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

/// Creates the log of manager `node` at `addr` in `dir`, which must not exist, starting from this
/// state. After a crash the incomplete directory must be removed before the next attempt.
///
/// # Errors
/// The disk failed.
#[boxed]
pub async fn create_log(
    taken: &RecoveredCluster,
    node: NodeId,
    addr: SocketAddr,
    dir: &Path,
    vault: &Arc<Vault>,
) -> Result<(), CreateLogError> {
    let me = Member { raft_id: RaftId(taken.raft_id), node_id: node, addr };
    let config = raft_config(me, taken.cluster.id, dir, vault)
        .map_err(|source| CreateLogError::Key { dir: dir.to_owned(), source })?;
    let (index, state) = (taken.snapshot.revision, taken.snapshot.encode());
    tokio::task::spawn_blocking(move || new_cluster_with_state(&config, index, &state))
        .await?
        .map_err(|source| CreateLogError::Log { dir: dir.to_owned(), source: Box::new(source) })
}
