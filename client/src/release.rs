//! Reads the releases of a stack, and says how one has ended. Managers plan and roll out a release,
//! so a client only submits and watches it.

use crate::{Client, Control, RequestError};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::timeout;
use weft_proto::object::{ReleaseState, StepState};
use weft_proto::wire;

/// Lines of a failed task that are shown: enough for the end of a stack trace.
const LAST_LINES: u32 = 20;
/// How long a node may take to send them.
const LOG_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the history of a stack.
pub async fn history(
    client: &Client,
    stack: &str,
) -> Result<wire::ListReleasesResponse, RequestError> {
    let request = wire::ListReleasesRequest { stack: stack.to_owned(), ..Default::default() };
    client.send(&request, Control::list_releases).await
}

/// Returns the newest release of a stack, without its changes.
pub async fn newest(
    client: &Client,
    stack: &str,
) -> Result<Option<wire::ReleaseListing>, RequestError> {
    let request =
        wire::ListReleasesRequest { stack: stack.to_owned(), number: 0, without_changes: true };
    Ok(client.send(&request, Control::list_releases).await?.releases.pop())
}

/// Returns one release with its progress.
pub async fn get(
    client: &Client,
    stack: &str,
    number: u64,
) -> Result<wire::ReleaseListing, RequestError> {
    poll(client, stack, number, &[]).await
}

/// The same for a caller that may know the `changes` from an earlier call. In a large stack, listing them
/// is most of the manager's work.
pub async fn poll(
    client: &Client,
    stack: &str,
    number: u64,
    changes: &[wire::ServiceDifference],
) -> Result<wire::ReleaseListing, RequestError> {
    let without_changes = !changes.is_empty();
    let request = wire::ListReleasesRequest { stack: stack.to_owned(), number, without_changes };
    let mut response = client.control().list_releases(request).await?.into_inner();
    let mut release = response.releases.pop().unwrap_or_default();
    if without_changes {
        release.changes = changes.to_vec();
    }
    Ok(release)
}

/// Returns the state of a release; `None` if only newer clients know it.
pub fn state(release: &wire::ReleaseListing) -> Option<ReleaseState> {
    release.state.parse().ok()
}

/// Checks whether a release has written every service that it changes.
pub fn is_applied(release: &wire::ReleaseListing) -> bool {
    let changed: BTreeSet<&String> = release.changes.iter().map(|it| &it.service).collect();
    let is_pending = |step: &wire::StepListing| {
        step.state.parse() == Ok(StepState::Pending) && changed.contains(&step.service)
    };
    state(release) == Some(ReleaseState::Running)
        && release.steps.iter().all(|step| !is_pending(step) && step.error.is_empty())
}

/// Returns the steps that have failed, and then those that were skipped, each with a sentence.
pub fn errors(release: &wire::ReleaseListing) -> Vec<(&wire::StepListing, String)> {
    let is_skipped = |step: &wire::StepListing| step.state.parse() == Ok(StepState::Skipped);
    let mut steps: Vec<_> =
        release.steps.iter().chain(&release.undo).filter(|it| !it.error.is_empty()).collect();
    steps.sort_by_key(|step| is_skipped(step));
    let sentence = |step: &wire::StepListing| {
        let verb = if is_skipped(step) { "" } else { " cannot converge:" };
        format!("service {}{verb} {}", step.service, step.error)
    };
    steps.into_iter().map(|step| (step, sentence(step))).collect()
}

/// Says why a release waits, or has not succeeded.
pub fn reasons(release: &wire::ReleaseListing) -> Vec<String> {
    let own = Some(release.reason.clone()).filter(|reason| !reason.is_empty());
    errors(release).into_iter().map(|(_, sentence)| sentence).chain(own).collect()
}

/// Returns the last lines of a task's output, as far as they can be read.
pub async fn last_lines(client: &Client, task: &str) -> Vec<String> {
    let request = wire::ServiceLogsRequest {
        target: task.to_owned(),
        tail: LAST_LINES,
        ..Default::default()
    };
    let mut lines = Vec::new();
    let read = async {
        let Ok(response) = client.control().service_logs(request).await else { return };
        let mut stream = response.into_inner();
        while let Ok(Some(line)) = stream.message().await {
            let text = String::from_utf8_lossy(&line.line);
            lines.extend(line.note.is_empty().then(|| text.trim_end_matches('\n').to_owned()));
        }
    };
    // They only add to an error, which must not wait for a node that is down.
    timeout(LOG_TIMEOUT, read).await.ok();
    lines
}
