//! Defines the aliases that mark our links with the network or task they belong to.

use weft_kernel::netlink::{Alias, BadName, Link};
use weft_proto::{NetworkId, TaskId};

/// Returns the alias of links that belong to a network.
pub(crate) fn network(id: NetworkId) -> Result<Alias, BadName> {
    Alias::new(format!("net-{id}"))
}

/// Returns the alias of a network's bridge port to a task.
pub(crate) fn port(task: TaskId) -> Result<Alias, BadName> {
    Alias::new(format!("task-{task}"))
}

/// Returns the task that a bridge port leads to.
pub(super) fn task_of(link: &Link) -> Option<TaskId> {
    link.purpose()?.strip_prefix("task-")?.parse().ok()
}
