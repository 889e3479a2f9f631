//! Copies blobs between managers: to a majority before an image is stored, and then to all.

use crate::blobs::{BlobPeer, Blobs, POLL_TIMEOUT, POLL_WAIT};
use futures::stream::FuturesUnordered;
use futures::{StreamExt, TryStreamExt, future};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use tonic::transport::Channel;
use tonic::{Code, Status};
use tracing::{debug, warn};
use weft_core::images::{lookup_and_expiry, packs};
use weft_core::store::State;
use weft_proto::object::{Blob, ImageOrigin};
use weft_proto::packs::MAX_PACK_BYTES;
use weft_proto::time::next_poll;
use weft_proto::wire::blobs_client::BlobsClient;
use weft_proto::{ImageId, NodeId, wire};

/// Delay before a blob is fetched again after a failure.
pub(super) const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Interval at which the records are checked for changes.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which the disk is compared with unchanged records, and the same after a failure.
const SYNC_INTERVAL: Duration = Duration::from_secs(60);
const FAILED_SYNC_INTERVAL: Duration = Duration::from_secs(10);
/// Timeout for asking a manager which images it has.
const LIST_TIMEOUT: Duration = Duration::from_secs(2);
/// Number of small blobs that are fetched at a time. Each mostly waits for a response and for the disk.
const SMALL_FETCHES: usize = 8;

/// An image or a file tree.
struct Record {
    /// What managers call it when they list what they have.
    key: String,
    /// What users call it.
    name: String,
    blobs: Vec<Blob>,
    /// No registry has it.
    is_original: bool,
}

fn records(state: &State) -> Vec<Record> {
    let images = state.images().map(|image| Record {
        key: image.id.to_string(),
        name: format!("image {}", image.name),
        blobs: image.blobs.clone(),
        is_original: image.origin != ImageOrigin::Cached,
    });
    let trees = packs::trees(state).into_iter().map(|tree| Record {
        name: format!("the files of secret {}", tree.secret),
        blobs: tree.blobs(),
        key: tree.key,
        is_original: true,
    });
    images.chain(trees).collect()
}

/// Changes whenever the [`records`] do.
fn fingerprint(state: &State) -> [(usize, Option<u64>); 2] {
    [lookup_and_expiry::fingerprint(state), packs::fingerprint(state)]
}

impl Blobs {
    /// Keeps the disk in step with the records, until the manager stops.
    pub async fn run(self: Arc<Self>) {
        let sync = async {
            let (mut synced, mut due, mut lacking) = (None, Instant::now(), 0);
            loop {
                let records = Some(fingerprint(&self.config.proposer.local_view()));
                if records != synced || Instant::now() >= due {
                    let pause = if self.sync(&mut lacking).await {
                        SYNC_INTERVAL
                    } else {
                        FAILED_SYNC_INTERVAL
                    };
                    (synced, due) = (records, Instant::now() + pause);
                }
                tokio::select! {
                    () = next_poll(CHECK_INTERVAL) => {}
                    () = self.damaged.notified() => synced = None,
                }
            }
        };
        self.config.stop.run_until_cancelled(sync).await;
    }

    /// Removes garbage, and fetches what is missing. Returns whether all of that succeeded.
    /// `lacking` is the number of records that the last time left incomplete.
    async fn sync(self: &Arc<Self>, lacking: &mut usize) -> bool {
        let collected = self.collect_garbage().await;
        if let Err(status) = &collected {
            debug!(why = status.message(), "cannot remove unused blobs");
        }
        let view = self.config.proposer.local_view();
        let mut failed = Vec::new();
        for record in records(&view) {
            if let Err(status) = self.fetch_all(record.blobs).await {
                failed.push((record.name, status));
            }
        }
        let is_news = std::mem::replace(lacking, failed.len()) != failed.len();
        if let Some((name, status)) = failed.first().filter(|_| is_news) {
            let (count, why) = (failed.len(), status.message());
            warn!(count, first = %name, why, "this manager lacks the data of stored images or files");
        }
        collected.is_ok() && failed.is_empty()
    }

    /// Has the other managers copy the blobs of an image or a tree, which this one has and has pinned. Returns
    /// whether a majority has them; if not, they are still copying.
    ///
    /// # Errors
    /// Too many managers cannot copy them.
    pub async fn replicate(&self, image: ImageId, blobs: &[Blob]) -> Result<bool, Status> {
        let request = wire::ReplicateBlobsRequest {
            image_id: image.to_string(),
            blobs: blobs.iter().map(Into::into).collect(),
        };
        let ask = async |peer: BlobPeer| {
            let Some(channel) = peer.channel else {
                return (peer.node, Ok(true));
            };
            let mut client = BlobsClient::new(channel);
            let response = timeout(POLL_TIMEOUT, client.replicate_blobs(request.clone())).await;
            let response = response.unwrap_or_else(|_| Err(Status::unavailable("timeout")));
            (peer.node, response.map(|response| response.into_inner().complete))
        };
        let voters = self.config.peers.managers().into_iter().filter(|peer| peer.voter);
        let mut responses: FuturesUnordered<_> = voters.map(ask).collect();
        let (total, mut complete, mut failures) = (responses.len(), 0, Vec::new());
        let majority = total / 2 + 1;
        while let Some((node, response)) = responses.next().await {
            match response {
                Ok(done) => complete += usize::from(done),
                Err(status) => failures.push((node, status)),
            }
            if complete >= majority {
                return Ok(true);
            }
        }
        if total - failures.len() >= majority {
            return Ok(false);
        }
        let is_full = failures.iter().any(|(_, status)| status.code() == Code::ResourceExhausted);
        let reasons: Vec<String> = failures
            .iter()
            .map(|(node, status)| format!("{}: {}", self.hostname(*node), reason(status)))
            .collect();
        Err(Status::new(
            if is_full { Code::ResourceExhausted } else { Code::Unavailable },
            format!("{majority} of {total} managers must store it. {}", reasons.join("; ")),
        ))
    }

    /// Serves [`Blobs::replicate`] of another manager.
    pub(super) async fn accept(
        self: &Arc<Self>,
        image: ImageId,
        blobs: Vec<Blob>,
    ) -> Result<bool, Status> {
        let pinned = blobs.clone();
        self.on_disk(move |store| store.pin(image, &pinned)).await?;
        timeout(POLL_WAIT, self.fetch_all(blobs))
            .await
            .map_or(Ok(false), |done| done.map(|()| true))
    }

    /// Returns the blobs that this manager lacks.
    pub async fn missing(&self, mut blobs: Vec<Blob>) -> Result<Vec<Blob>, Status> {
        let missing = self.on_disk(move |store| {
            blobs.retain(|blob| !store.has(blob));
            Ok(blobs)
        });
        Ok(missing.await?)
    }

    /// Copies those of the blobs that this manager lacks from the others.
    pub(crate) async fn fetch_all(self: &Arc<Self>, blobs: Vec<Blob>) -> Result<(), Status> {
        let mut running = FuturesUnordered::new();
        for blob in self.missing(blobs).await? {
            let limit = if blob.size <= MAX_PACK_BYTES { SMALL_FETCHES } else { 1 };
            let (this, digest) = (self.clone(), blob.digest.clone());
            running.push(self.fetches.run(digest, async move { this.fetch(blob).await }));
            while running.len() >= limit {
                running.next().await.transpose()?;
            }
        }
        while running.next().await.transpose()?.is_some() {}
        Ok(())
    }

    /// Asks the other managers in turn. Each continues where the last one broke off.
    async fn fetch(&self, blob: Blob) -> Result<(), Status> {
        let mut failure = Status::not_found(format!("no other manager has {}", blob.digest));
        // Otherwise each of a tree's hundreds of packs could wait for a manager that is down.
        let last_source = *self.last_source.lock();
        let mut peers = self.config.peers.managers();
        peers.sort_by_key(|peer| Some(peer.node) != last_source);
        for peer in peers {
            let Some(channel) = peer.channel else { continue };
            match self.fetch_from(channel, &blob).await {
                Ok(()) => {
                    *self.last_source.lock() = Some(peer.node);
                    return Ok(());
                }
                Err(status) if status.code() == Code::ResourceExhausted => return Err(status),
                Err(status) if status.code() == Code::NotFound => {}
                Err(status) => failure = Status::unavailable(reason(&status)),
            }
        }
        Err(failure)
    }

    async fn fetch_from(&self, channel: Channel, blob: &Blob) -> Result<(), Status> {
        let writer = self.download(blob.clone(), true).await?;
        let request =
            wire::GetBlobRequest { digest: blob.digest.to_string(), offset: writer.written() };
        let chunks = BlobsClient::new(channel).get_blob(request).await?.into_inner();
        writer.fill(chunks.map_ok(|chunk| chunk.data)).await
    }

    /// Lists the images and trees of which this manager has every blob.
    pub(super) async fn complete(&self) -> Result<Vec<String>, Status> {
        let view = self.config.proposer.fresh_view().await?;
        let complete = self.on_disk(move |store| {
            let mut records = records(&view);
            records.retain(|record| record.blobs.iter().all(|it| store.has(it)));
            Ok(records.into_iter().map(|record| record.key).collect())
        });
        Ok(complete.await?)
    }

    /// Lists, by image ID, the managers that respond and have all of it. Also returns the number of
    /// managers.
    pub async fn copies(&self) -> (BTreeMap<String, Vec<NodeId>>, usize) {
        let list = async |peer: BlobPeer| {
            let Some(channel) = peer.channel else {
                return Some((peer.node, self.complete().await.ok()?));
            };
            let mut client = BlobsClient::new(channel);
            let listed = timeout(LIST_TIMEOUT, client.list_complete(wire::ListCompleteRequest {}));
            Some((peer.node, listed.await.ok()?.ok()?.into_inner().image_ids))
        };
        let lists = future::join_all(self.config.peers.managers().into_iter().map(list)).await;
        let (mut copies, managers) = (BTreeMap::<_, Vec<_>>::new(), lists.len());
        for (node, ids) in lists.into_iter().flatten() {
            ids.into_iter().for_each(|id| copies.entry(id).or_default().push(node));
        }
        (copies, managers)
    }

    /// Checks that no pushed image or tree is lost if a node stops being a manager. A new manager votes
    /// before it has copied them.
    ///
    /// # Errors
    /// It has the only copy of one.
    pub async fn check_departure(&self, node: NodeId) -> Result<(), Status> {
        let view = self.config.proposer.local_view();
        let mut pushed = records(&view);
        pushed.retain(|record| record.is_original);
        if pushed.is_empty() || view.node(node).is_none_or(|node| node.manager.is_none()) {
            return Ok(());
        }
        let (copies, managers) = self.copies().await;
        let is_only_there = |key: &str| copies.get(key).is_some_and(|all| *all == [node]);
        match pushed.into_iter().find(|record| managers > 1 && is_only_there(&record.key)) {
            Some(record) => Err(Status::failed_precondition(format!(
                "manager {} has the only copy of {}: try again when another manager has copied it, \
                 or remove it",
                self.hostname(node),
                record.name
            ))),
            None => Ok(()),
        }
    }
}

pub(super) fn reason(status: &Status) -> String {
    weft_pki::explain(status).unwrap_or_else(|| status.message().to_owned())
}
