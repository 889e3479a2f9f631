//! Retires old data encryption keys after a rotation.

use crate::consensus::vault::Vault;
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use weft_raft::{RaftNode, keys_in_use};

/// Interval between scans for data that still needs an old key. Whatever was being encrypted when
/// the key was rotated is on disk by the scan after the next.
const PERIOD: Duration = Duration::from_secs(20);

/// Until `stop`: while the vault has old keys, triggers a snapshot, which is encrypted with the new
/// key and lets old log segments go, and then deletes the unused keys.
pub(super) async fn retire(
    dir: PathBuf,
    raft: RaftNode,
    vault: Arc<Vault>,
    stop: CancellationToken,
) {
    let work = async {
        let mut known = BTreeSet::new();
        let mut before = BTreeSet::new();
        loop {
            sleep(PERIOD).await;
            let old = vault.old_keys();
            let young: BTreeSet<u32> = old.difference(&before).copied().collect();
            before.clone_from(&old);
            if old.is_empty() {
                continue;
            }
            let (dir, vault) = (dir.clone(), vault.clone());
            let looked =
                tokio::task::spawn_blocking(move || delete_unused(&dir, &vault, young)).await;
            match looked {
                Ok(Ok(in_use)) => {
                    if known != in_use {
                        tracing::info!(keys = ?in_use, "data keys in use");
                        known = in_use;
                        raft.build_snapshot().await;
                    }
                }
                Ok(Err(reason)) => tracing::warn!(why = %reason, "could not delete old data keys"),
                Err(reason) => tracing::error!(why = %reason, "the disk I/O task failed"),
            }
        }
    };
    tokio::select! {
        () = stop.cancelled() => {}
        () = work => {}
    }
}

/// Deletes the keys that neither the log nor its copies need, and returns those in use. Keys in
/// `young` count as in use.
fn delete_unused(dir: &Path, vault: &Vault, young: BTreeSet<u32>) -> io::Result<BTreeSet<u32>> {
    let mut in_use = young;
    for beside in ["", "old", "new", "work"] {
        in_use.extend(keys_in_use(&dir.with_extension(beside))?);
    }
    vault.retire(&in_use).map_err(io::Error::other)?;
    Ok(in_use)
}
