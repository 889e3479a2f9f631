//! Stores the data of images and large file trees on every manager, outside the Raft log.
//!
//! The state has a small record for each, which lists its blobs: for a tree, a version of its secret. A
//! record is written only once a majority of the managers has them. Each manager then copies from the
//! others what records list and it lacks, which also fills a new manager and replaces a damaged file.
//!
//! ```text
//! client ──layers──► manager ◄──copy── other managers
//! registry ──cache──► leader           any manager ──► node ──► its engine
//! ```

mod cache;
mod disk;
mod garbage;
mod replication;
mod server;
mod single_flight;
#[cfg(test)]
pub(crate) mod tests;
mod transfer;

pub use cache::{DocumentKind, Upstream};
pub use disk::{BlobError, BlobStore, DiskSpace, Upload};
pub use server::BlobService;
pub use transfer::BlobWriter;

use crate::consensus::propose::Proposer;
use parking_lot::Mutex;
use single_flight::SingleFlight;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;
use weft_proto::spec::Digest;
use weft_proto::time::Clock;
use weft_proto::{ImageId, NodeId};

/// How long a call waits for a copy before it responds that the caller should ask again.
const POLL_WAIT: Duration = Duration::from_secs(5);
/// Timeout of such a call.
const POLL_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest silence within a transfer.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// A manager of the cluster.
#[derive(Clone, Debug)]
pub struct BlobPeer {
    /// Its node.
    pub node: NodeId,
    /// Whether it counts toward the majority.
    pub voter: bool,
    /// Whether it is the leader.
    pub leader: bool,
    /// A connection for bulk data; `None` for this manager itself.
    pub channel: Option<Channel>,
}

/// Knows the managers.
pub trait BlobPeers: Send + Sync {
    /// Lists all of them, this one included.
    fn managers(&self) -> Vec<BlobPeer>;
}

/// The parts that [`Blobs`] works with.
pub struct BlobsConfig {
    /// This manager's disk.
    pub store: BlobStore,
    /// Reads and changes the state.
    pub proposer: Arc<dyn Proposer>,
    /// The managers.
    pub peers: Arc<dyn BlobPeers>,
    /// Downloads from registries; with `None` nothing is cached.
    pub upstream: Option<Arc<dyn Upstream>>,
    /// Decides what has expired.
    pub clock: Arc<dyn Clock>,
    /// Ends all transfers.
    pub stop: CancellationToken,
}

impl fmt::Debug for BlobsConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BlobsConfig").field("store", &self.store).finish_non_exhaustive()
    }
}

/// The blobs of this manager, and their transfers.
#[derive(Debug)]
pub struct Blobs {
    config: BlobsConfig,
    fetches: SingleFlight<Digest>,
    caching: SingleFlight<ImageId>,
    /// Notified when a damaged file was removed.
    damaged: Notify,
    /// The manager that the last blob came from.
    last_source: Mutex<Option<NodeId>>,
}

impl Blobs {
    /// Creates it. Nothing is copied or removed without [`Blobs::run`].
    pub fn new(config: BlobsConfig) -> Arc<Self> {
        Arc::new(Blobs {
            fetches: SingleFlight::new(replication::RETRY_DELAY, config.stop.clone()),
            caching: SingleFlight::new(cache::RETRY_DELAY, config.stop.clone()),
            damaged: Notify::new(),
            last_source: Mutex::new(None),
            config,
        })
    }

    /// Works with the disk on a thread that may block, so that Raft's threads never do.
    pub async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&BlobStore) -> Result<T, BlobError> + Send + 'static,
    ) -> Result<T, BlobError> {
        let store = self.config.store.clone();
        blocking(move || work(&store)).await
    }

    /// Names a node for messages.
    fn hostname(&self, node: NodeId) -> String {
        let view = self.config.proposer.local_view();
        view.node(node).map_or_else(|| node.to_string(), |node| node.description.hostname.clone())
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, BlobError> + Send + 'static,
) -> Result<T, BlobError> {
    tokio::task::spawn_blocking(work).await.map_err(|error| BlobError::Io(error.into()))?
}
