//! Runs the systems under comparison: Weft, etcd and Docker.

mod etcd;
mod http;
mod machine;
mod process;
pub(crate) mod program;
mod socket;
mod swarm;
mod swarm_service;
mod weft;

pub(crate) use etcd::Etcd;
pub(crate) use machine::{IMAGE, Machine};
pub(crate) use process::{cpu, cpu_with_children, memory};
pub(crate) use socket::connect;
pub(crate) use swarm::Swarm;
pub(crate) use swarm_service::{SERVICE_NAME, SwarmService, SwarmTask};
pub(crate) use weft::{Weft, object_size, service_spec};

use crate::load::Client;
use futures::{StreamExt, TryStreamExt};
use std::future::Future;

/// Timeout of everything that is not measured.
pub(crate) const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(120);

/// Number of clients connected at the same time.
const CONCURRENCY: usize = 16;

/// A cluster of members with a replicated log.
pub(crate) trait Group {
    /// Client type.
    type Client: Client;

    /// Number of members.
    fn size(&self) -> usize;

    /// Connects a client to a member, and creates its object.
    async fn client(&self, member: usize, number: usize) -> anyhow::Result<Self::Client>;

    /// Creates clients, each with its own connection and object, spread over all members; the first
    /// one is connected to the leader.
    async fn clients(&self, count: usize) -> anyhow::Result<Vec<Self::Client>> {
        let first = self.leader().await?;
        let created = (0..count).map(|number| self.client((first + number) % self.size(), number));
        futures::stream::iter(created).buffered(CONCURRENCY).try_collect().await
    }

    /// Creates `each` clients of every member but this one, like [`Group::clients`].
    async fn survivors(&self, dead: usize, each: usize) -> anyhow::Result<Vec<Self::Client>> {
        let alive = (0..each).flat_map(|_| 0..self.size()).filter(|member| *member != dead);
        let created = alive.enumerate().map(|(number, member)| self.client(member, number));
        futures::stream::iter(created).buffered(CONCURRENCY).try_collect().await
    }

    /// Index of the leader.
    fn leader(&self) -> impl Future<Output = anyhow::Result<usize>> + Send;

    /// Process IDs of all members.
    fn pids(&self) -> anyhow::Result<Vec<i32>>;

    /// Kills a member with SIGKILL. On return it no longer responds, but the process may not have
    /// been reaped yet.
    fn kill(&self, member: usize) -> anyhow::Result<()>;

    /// Waits until the process of a killed member has exited.
    fn wait_exited(&self, member: usize) -> anyhow::Result<()>;

    /// Restarts a member and waits until it has rejoined.
    fn restart(&self, member: usize) -> impl Future<Output = anyhow::Result<()>> + Send;
}
