//! Gives the room back that jobs no longer need. It deletes no complete copy that has not been given up.

use crate::volume_jobs::{backup, receive, remove_dir};
use crate::volumes::{NodeData, Role, Spare, SpareId, read_id};
use tokio::task::spawn_blocking;
use tracing::warn;
use weft_proto::time::Timestamp;

/// Deletes what jobs were filling when the daemon ended. No job may run meanwhile.
pub(super) async fn after_crash(data: &NodeData) {
    for spare in data.spares().await.into_values() {
        let tidy = move || receive::drop_journal(&spare).and(backup::drop_unfinished(&spare));
        if let Ok(Err(error)) = spawn_blocking(tidy).await {
            warn!(%error, "cannot delete what an interrupted job has left");
        }
    }
}

/// Deletes all that is due, including the data of removed volumes.
pub(super) async fn sweep(data: &NodeData, now: Timestamp) {
    loop {
        sweep_spares(data, now).await;
        match data.expire_removed(now).await {
            Ok(true) => {}
            Ok(false) => return,
            Err(error) => return warn!(error, "cannot delete the data of a removed volume"),
        }
    }
}

/// Deletes the spares that were given up, and work directories that have expired. Records the ID of
/// the data in new spares, by which the managers judge them.
async fn sweep_spares(data: &NodeData, now: Timestamp) {
    for (id, spare) in data.spares().await {
        let has_expired = spare.role == Role::Work && spare.expires.is_some_and(|at| at <= now);
        let swept = if spare.role == Role::Trash || has_expired {
            delete(data, id, spare).await
        } else if spare.is_complete() && spare.lineage == 0 {
            identify(data, id, spare).await
        } else {
            Ok(())
        };
        if let Err(error) = swept {
            warn!(error, "cannot tidy a spare copy up");
        }
    }
}

async fn delete(data: &NodeData, id: SpareId, spare: Spare) -> Result<(), String> {
    data.update_spares(|all| _ = all.entry(id).and_modify(|it| it.role = Role::Trash)).await?;
    let removed = spawn_blocking(move || remove_dir(&spare.dir)).await;
    removed.map_err(|it| it.to_string())?.map_err(|it| it.to_string())?;
    data.update_spares(|all| _ = all.remove(&id)).await
}

async fn identify(data: &NodeData, id: SpareId, spare: Spare) -> Result<(), String> {
    let Ok(Some(found)) = spawn_blocking(move || read_id(&spare.data())).await else {
        return Ok(());
    };
    data.update_spares(|all| _ = all.entry(id).and_modify(|it| it.lineage = found.0)).await
}
