//! Compares the replicas of the state by their hashes.

use crate::manager_client::ManagerClient;
use anyhow::{Context, bail};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use weft_proto::wire;

/// Interval of comparisons under load: hashing takes a manager some milliseconds.
const POLL_INTERVAL: Duration = Duration::from_millis(150);

/// Timeout for all managers to reach the same revision after the last write.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(60);

/// Known hashes by revision, from all managers.
#[derive(Debug, Default)]
struct KnownHashes {
    hashes: BTreeMap<u64, String>,
    compared: u64,
    differs: Option<String>,
}

impl KnownHashes {
    fn add(&mut self, reported: wire::StateHashResponse) {
        let revision = reported.revision;
        let Some(known) = self.hashes.get(&revision) else {
            self.hashes.insert(revision, reported.sha256);
            return;
        };
        self.compared += 1;
        if *known != reported.sha256 {
            let differs = format!(
                "revision {revision} is {known} on one manager and {} on {}",
                reported.sha256, reported.node_id
            );
            self.differs.get_or_insert(differs);
        }
    }
}

/// Compares the hashes of all managers in the background.
#[derive(Debug)]
pub struct HashMonitor {
    nodes: Vec<ManagerClient>,
    known: Arc<Mutex<KnownHashes>>,
    task: JoinHandle<()>,
    stop: CancellationToken,
}

/// Result of the comparison.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HashComparison {
    /// Final revision of all managers.
    pub revision: u64,
    /// Number of successful comparisons.
    pub times: u64,
}

impl HashMonitor {
    /// Starts comparing. Must be called in a tokio runtime.
    pub fn start(sockets: &[PathBuf]) -> HashMonitor {
        let nodes: Vec<ManagerClient> =
            sockets.iter().map(|socket| ManagerClient::new(socket)).collect();
        let known = Arc::new(Mutex::new(KnownHashes::default()));
        let stop = CancellationToken::new();
        let asking = ask(nodes.clone(), Arc::clone(&known));
        let stopped = stop.clone();
        let task = tokio::spawn(async move {
            stopped.run_until_cancelled(asking).await;
        });
        HashMonitor { nodes, known, task, stop }
    }

    /// Waits until all managers have the same revision, and compares them.
    ///
    /// # Errors
    /// Two managers had different states at one revision, or they do not reach the same revision.
    pub async fn finish(self) -> anyhow::Result<HashComparison> {
        self.stop.cancel();
        drop(self.task.await);
        let started = Instant::now();
        let revision = loop {
            let mut revisions = Vec::new();
            for node in &self.nodes {
                let request = wire::StateHashRequest { revision: 0 };
                let reported = node
                    .control()
                    .state_hash(request)
                    .await
                    .context("the hash of a manager's state")?
                    .into_inner();
                revisions.push(reported.revision);
                self.known.lock().add(reported);
            }
            match revisions.first() {
                Some(first) if revisions.iter().all(|revision| revision == first) => break *first,
                _ if started.elapsed() > CONVERGENCE_TIMEOUT => {
                    bail!("managers do not converge: {revisions:?}")
                }
                _ => tokio::time::sleep(POLL_INTERVAL).await,
            }
        };
        let known = self.known.lock();
        match &known.differs {
            Some(differs) => bail!("replicas differ: {differs}"),
            None => Ok(HashComparison { revision, times: known.compared }),
        }
    }
}

async fn ask(nodes: Vec<ManagerClient>, known: Arc<Mutex<KnownHashes>>) {
    for node in nodes.iter().cycle() {
        // Requests the newest known revision, so that the same revision is compared.
        let newest = known.lock().hashes.keys().next_back().copied();
        let request = wire::StateHashRequest { revision: newest.unwrap_or(0) };
        if let Ok(reported) = node.control().state_hash(request).await {
            known.lock().add(reported.into_inner());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(revision: u64, sha256: &str) -> wire::StateHashResponse {
        wire::StateHashResponse { revision, sha256: sha256.to_owned(), node_id: "n".to_owned() }
    }

    #[test]
    fn one_revision_with_two_hashes_is_noticed() {
        let mut known = KnownHashes::default();
        known.add(told(1, "a"));
        known.add(told(2, "b"));
        known.add(told(1, "a"));
        assert_eq!((known.compared, known.differs.is_none()), (1, true));
        known.add(told(2, "c"));
        assert!(known.differs.is_some());
    }
}
