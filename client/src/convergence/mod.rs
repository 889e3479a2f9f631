//! Waits for the outcome of a change, by the same rules for the command line and the console.

mod down_nodes;
pub mod drain;
mod drain_dns;
mod intent;
pub mod removal;
pub mod secret_or_config;
pub mod service;

use crate::{Client, Control, RequestError, release};
pub use intent::Intent;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};
pub use weft_deploy::progress::{Goal, Progress};
use weft_proto::object::{Node, Task};
use weft_proto::wire;

/// The polling interval is this fraction of the time waited so far, so that it adds little latency.
/// It is clamped to limit the load on the managers.
const POLL_DIVISOR: u32 = 10;
const POLL_MIN: Duration = Duration::from_millis(20);
const POLL_MAX: Duration = Duration::from_millis(200);

/// Interval at which progress extends a timeout.
const PROGRESS_CHECK: Duration = Duration::from_secs(1);
/// How long a wait goes on without progress.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// Shows a wait to the user.
pub trait Observer {
    /// Shows how far a service is.
    fn show(&mut self, progress: &Progress);
    /// Shows an error of the last poll, which is repeated.
    fn show_error(&mut self, reason: &str);
}

/// Resolves after `limit`, which starts anew whenever `progressed` is set.
pub async fn timeout(limit: Duration, progressed: Option<&AtomicBool>) {
    let mut deadline = Instant::now() + limit;
    while Instant::now() < deadline {
        sleep_until(deadline.min(Instant::now() + PROGRESS_CHECK)).await;
        if progressed.is_some_and(|flag| flag.swap(false, Ordering::Relaxed)) {
            deadline = Instant::now() + limit;
        }
    }
}

/// Returns the last lines of a task, indented, to follow the error about it.
pub async fn last_output(client: &Client, task: &str) -> String {
    if task.is_empty() {
        return String::new();
    }
    let lines = release::last_lines(client, task).await;
    lines.iter().flat_map(|line| ["\n    | ", line]).collect()
}

/// Returns the time until the next poll, for a wait that started at `begun`.
pub fn poll_interval(started: Instant) -> Duration {
    (started.elapsed() / POLL_DIVISOR).clamp(POLL_MIN, POLL_MAX)
}

/// Shows an error that may pass, and returns any other.
fn tolerate(error: anyhow::Error, observer: &mut impl Observer) -> anyhow::Result<()> {
    match error.downcast_ref::<RequestError>() {
        Some(refused) if refused.is_transient() => observer.show_error(&refused.to_string()),
        Some(_) | None => return Err(error),
    }
    Ok(())
}

/// Fetches a service, or all with an empty target.
async fn services(client: &Client, target: &str) -> anyhow::Result<Vec<wire::ServiceListing>> {
    let request =
        wire::ListServicesRequest { target: target.to_owned(), read: client.read_options() };
    let response = client.read(&request, Control::list_services).await?;
    client.report_revision(response.shown.as_ref());
    Ok(response.services)
}

/// Fetches the tasks of a service, and their nodes.
async fn tasks_and_nodes(client: &Client, service: &str) -> anyhow::Result<(Vec<Task>, Vec<Node>)> {
    let request = wire::ListTasksRequest {
        service: service.to_owned(),
        read: client.read_options(),
        ..wire::ListTasksRequest::all()
    };
    let mut response = client.read(&request, Control::list_tasks).await?;
    client.report_revision(response.shown.as_ref());
    let tasks = response.read_tasks()?;
    let nodes: Result<Vec<_>, _> = response.nodes.into_iter().map(Node::try_from).collect();
    Ok((tasks, nodes?))
}
