//! Names the client of a connection to the Docker socket, for the audit log.

use std::fs;
use tokio::net::UnixStream;
use weft_docker::TaskContainer;

/// Returns the task that a client runs in, or else its user. `None` for root outside of tasks,
/// which is what the daemon itself is.
pub(super) fn of(client: &UnixStream, containers: &[TaskContainer]) -> Option<String> {
    let Ok(peer) = client.peer_cred() else {
        return Some("local".to_owned());
    };
    let cgroups = peer.pid().and_then(|pid| fs::read_to_string(format!("/proc/{pid}/cgroup")).ok());
    // Every engine names a container's cgroup after its ID.
    let cgroups = cgroups.unwrap_or_default();
    match containers.iter().find(|found| cgroups.contains(found.container.id.as_str())) {
        Some(found) => Some(format!("task/{}", found.task.container_name())),
        None => (peer.uid() != 0).then(|| format!("local/uid/{}", peer.uid())),
    }
}
