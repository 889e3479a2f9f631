//! Reads the images and packs that the managers store, from whichever manager has them.

use crate::agent::{Dial, status_message};
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use rand::seq::SliceRandom;
use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;
use tonic::{Code, Status, Streaming};
use weft_desired::Desired;
use weft_proto::spec::Digest;
use weft_proto::wire::blobs_client::BlobsClient;
use weft_proto::wire::cache_image_response::State as CacheState;
use weft_proto::{TaskId, wire};
use weft_runtime::engine::{BlobData, ClusterImages};

/// Longest silence of a manager, after which the next one is asked.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(15);
/// How often all managers are asked, and the delay in between: enough for the restart of a daemon.
const ROUNDS: u32 = 5;
const ROUND_DELAY: Duration = Duration::from_secs(1);

/// Each transfer has a connection of its own, so it never delays the agent's session.
#[derive(Clone)]
pub(crate) struct ManagerImages {
    pub(crate) dial: Dial,
    pub(crate) desired: watch::Receiver<Arc<Desired>>,
    /// The address of this node's own manager.
    pub(crate) own: Option<SocketAddr>,
    /// With shared connections: the manager that has answered last. Otherwise each of a tree's hundreds of
    /// packs could wait for one that is down.
    pub(crate) last_source: Option<Arc<Mutex<Option<SocketAddr>>>>,
}

impl fmt::Debug for ManagerImages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ManagerImages").finish_non_exhaustive()
    }
}

/// A blob that is being read.
struct Transfer {
    images: ManagerImages,
    digest: Digest,
    offset: u64,
    size: u64,
    chunks: Streaming<wire::BlobChunk>,
}

impl ManagerImages {
    /// Returns the last source and the own manager first, and the others in random order, which spreads the
    /// load.
    fn managers(&self) -> Vec<SocketAddr> {
        let mut managers = self.desired.borrow().managers.clone();
        managers.shuffle(&mut rand::rng());
        let last_source = self.last_source.as_ref().and_then(|last| *last.lock());
        managers.sort_by_key(|addr| (Some(*addr) != last_source, Some(*addr) != self.own));
        managers
    }

    async fn open(&self, digest: &Digest, offset: u64) -> Result<Transfer, String> {
        let mut failures = Vec::new();
        for round in 0..ROUNDS {
            if round > 0 {
                sleep(ROUND_DELAY).await;
            }
            failures.clear();
            for addr in self.managers() {
                match unless_silent(self.open_at(addr, digest, offset)).await {
                    Ok(transfer) => return Ok(transfer),
                    Err(status) => failures.push((addr, status)),
                }
            }
            if failures.iter().all(|(_, status)| status.code() == Code::NotFound) {
                return Err(format!("none of them has {digest}: push or deploy it again"));
            }
        }
        let reasons = failures.iter().map(|(addr, it)| format!("{addr}: {}", status_message(it)));
        Err(reasons.collect::<Vec<_>>().join("; "))
    }

    async fn open_at(
        &self,
        addr: SocketAddr,
        digest: &Digest,
        offset: u64,
    ) -> Result<Transfer, Status> {
        let request = wire::GetBlobRequest { digest: digest.to_string(), offset };
        let mut chunks = BlobsClient::new((self.dial)(addr)).get_blob(request).await?.into_inner();
        let size = next(&mut chunks).await?.size;
        if let Some(last) = &self.last_source {
            *last.lock() = Some(addr);
        }
        Ok(Transfer { images: self.clone(), digest: digest.clone(), offset, size, chunks })
    }
}

impl Transfer {
    /// Returns the next chunk. Podman does not resume a download, so that is done here.
    async fn next(mut self) -> Result<Option<(bytes::Bytes, Self)>, String> {
        let mut attempt = 0;
        while self.offset < self.size {
            match unless_silent(next(&mut self.chunks)).await {
                Ok(chunk) => {
                    self.offset += chunk.data.len() as u64;
                    return Ok(Some((chunk.data, self)));
                }
                // What the engine has of a damaged blob is useless.
                Err(status) if status.code() == Code::DataLoss || attempt == ROUNDS => {
                    return Err(status_message(&status));
                }
                Err(_) => self.chunks = self.images.open(&self.digest, self.offset).await?.chunks,
            }
            attempt += 1;
        }
        Ok(None)
    }
}

async fn next(chunks: &mut Streaming<wire::BlobChunk>) -> Result<wire::BlobChunk, Status> {
    chunks.message().await?.ok_or_else(|| Status::unavailable("the transfer broke off"))
}

async fn unless_silent<T>(call: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    let response = timeout(SILENCE_TIMEOUT, call).await;
    response.unwrap_or_else(|_| Err(Status::deadline_exceeded("it is not responding")))
}

#[tonic::async_trait]
impl ClusterImages for ManagerImages {
    async fn read(&self, digest: &Digest, offset: u64) -> Result<BlobData, String> {
        let transfer = self.open(digest, offset).await?;
        Ok(BlobData {
            size: transfer.size,
            chunks: stream::try_unfold(transfer, Transfer::next).boxed(),
        })
    }

    async fn cache(&self, task: TaskId, waiting: &(dyn Fn() + Sync)) -> Result<bool, String> {
        let request = wire::CacheImageRequest { task_id: task.to_string(), forwarded: false };
        for addr in self.managers() {
            let mut manager = BlobsClient::new((self.dial)(addr));
            loop {
                let response = unless_silent(manager.cache_image(request.clone())).await;
                match response.map(|response| response.get_ref().state()) {
                    Ok(CacheState::Copying) => waiting(),
                    Ok(state) => return Ok(state == CacheState::Ready),
                    Err(status) if is_final(&status) => return Err(status_message(&status)),
                    Err(_) => break,
                }
            }
        }
        Ok(false)
    }

    fn with_shared_connections(self: Arc<Self>) -> Arc<dyn ClusterImages> {
        let (dial, channels) = (Arc::clone(&self.dial), Mutex::new(BTreeMap::new()));
        let dial: Dial = Arc::new(move |addr: SocketAddr| {
            Channel::clone(channels.lock().entry(addr).or_insert_with(|| dial(addr)))
        });
        let (desired, last_source) = (self.desired.clone(), Some(Arc::new(Mutex::new(None))));
        Arc::new(ManagerImages { dial, desired, own: self.own, last_source })
    }
}

/// Checks whether the leader has tried and failed, so that other managers would say the same.
fn is_final(status: &Status) -> bool {
    [Code::FailedPrecondition, Code::ResourceExhausted].contains(&status.code())
}
