//! Stops the tasks whose mount of the engine's socket no longer works, so that they are replaced.
//!
//! A restarted engine creates a new socket, while a bind mount keeps the deleted one. Without
//! `live-restore`, the restart itself would have stopped these tasks. Mounts of Weft's own socket are
//! [repaired](crate::socket_remount) instead, and their tasks are stopped only if that has failed.

use crate::TaskObservation;
use crate::engine::Shared;
use crate::engine::client::Engine;
use crate::socket_remount::{Source, mount_table};
use bollard::query_parameters::StopContainerOptions;
use std::fs;
use std::path::Path;
use tokio::task::JoinSet;
use tracing::{info, warn};
use weft_proto::spec::{Mount, MountSource};

const REASON: &str =
    "stopped because it mounts the socket of its container engine, which restarted";
const UNREPAIRED: &str = "stopped because its mount of Weft's Docker socket could not be renewed";

/// Stops these tasks in the background, each with its stop signal and grace period.
pub(super) fn stop_disconnected(shared: &Shared, engine: &Engine) -> JoinSet<()> {
    let mut stops = JoinSet::new();
    let Ok(socket) = engine.socket.canonicalize() else {
        return stops;
    };
    let is_socket = |mount: &Mount| {
        matches!(&mount.source, MountSource::Bind(bind)
            if fs::canonicalize(&bind.path).is_ok_and(|source| source == socket))
    };
    let own = Source::of(&shared.config.api_socket).ok();
    let is_bind = |mount: &Mount| matches!(mount.source, MountSource::Bind(_));
    let reason = |mounts: &[Mount], table: &str| {
        if own.as_ref().is_some_and(|own| !own.stale_in(table).is_empty()) {
            return Some(UNREPAIRED);
        }
        (mounts.iter().any(is_socket) && has_deleted(table, &socket)).then_some(REASON)
    };
    for task in shared.tasks.ids() {
        if let Ok(entry) = shared.tasks.get(task)
            && let TaskObservation::Running { pid, .. } = entry.observation
            && let Some(container) = entry.launch.as_ref().and_then(|launch| launch.image.as_ref())
            && container.mounts.iter().any(is_bind)
            && let Ok(table) = mount_table(&pid.to_string())
            && let Some(reason) = reason(&container.mounts, &table)
        {
            info!(%task, reason, "stopping a task that mounts a deleted socket");
            shared.tasks.set_outcome(task, shared.lost(reason));
            let docker = engine.docker.clone();
            stops.spawn(async move {
                let stop = docker.stop_container(&entry.container, None::<StopContainerOptions>);
                if let Err(error) = stop.await {
                    warn!(%task, %error, "cannot stop a container");
                }
            });
        }
    }
    stops
}

/// Checks whether `mountinfo` has a mount of a deleted file with the name of `socket`.
fn has_deleted(mountinfo: &str, socket: &Path) -> bool {
    mountinfo
        .lines()
        .filter_map(|line| line.split(' ').nth(3)?.strip_suffix("//deleted"))
        .any(|root| Path::new(root).file_name() == socket.file_name())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_socket_that_outlived_the_restart_is_left_alone() {
        let deleted = |root: &str| {
            let line = format!("9 8 0:25 {root} /run/docker.sock rw - tmpfs tmpfs rw\n");
            has_deleted(&line, Path::new("/run/docker.sock"))
        };
        assert!(deleted("/docker.sock//deleted"));
        assert!(!deleted("/docker.sock"), "systemd keeps it open");
        assert!(!deleted("/weft/permit//deleted"));
    }
}
