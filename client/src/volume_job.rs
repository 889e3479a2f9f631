//! Starts volume jobs, and says how far one is.

use crate::{Client, Control, RequestError};
use std::time::Duration;
use tokio::time::sleep;
use weft_proto::object::{JobPhase, VolumeJob};
use weft_proto::wire;

/// Time between two looks at a job.
pub const POLL_INTERVAL: Duration = Duration::from_millis(150);
/// How long tasks may take to be ready on their new data: to pull an image, and to recover a database.
const READY_TIMEOUT: Duration = Duration::from_secs(10 * 60);

/// Returns the request for an action on volumes.
pub fn request(action: &str, volumes: Vec<String>) -> wire::StartVolumeJobRequest {
    wire::StartVolumeJobRequest { action: action.to_owned(), volumes, ..Default::default() }
}

/// Starts a job, once no other job has its volumes. Until then, `say` gets what it waits for.
pub async fn start(
    client: &Client,
    mut request: wire::StartVolumeJobRequest,
    request_id: impl Fn() -> String,
    mut say: impl FnMut(String),
) -> Result<wire::JobListing, RequestError> {
    loop {
        request.request_id = request_id();
        let sent = client.send(&request, Control::start_volume_job);
        match sent.await {
            Err(busy) if busy.is_outdated() => say(format!("waiting: {busy}")),
            started => return Ok(started?.job.unwrap_or_default()),
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Says why a job, which is called `what`, has not succeeded; `None` if it has, or still may.
pub fn failure(job: &VolumeJob, what: &str) -> Option<String> {
    let error = &job.error;
    if job.phase == JobPhase::Waiting && job.to.is_some() {
        Some(format!("the {what} failed, and is tried again while its tasks wait: {error}"))
    } else if job.phase == JobPhase::Failed {
        Some(format!("the {what} failed: {error}"))
    } else {
        (job.phase == JobPhase::Cancelled).then(|| format!("the {what} was cancelled"))
    }
}

/// Says why the tasks of a job that is done do not come back; `None` while they still may.
pub fn task_failure(starting: &[String], error: &str, waited: Duration) -> Option<String> {
    match error {
        "" if waited < READY_TIMEOUT => None,
        "" => Some(format!("{} is still not ready", starting.join(", "))),
        error => Some(error.to_owned()),
    }
}

/// Says what an active job is doing.
pub fn step(job: &VolumeJob) -> String {
    let step = match job.phase {
        JobPhase::Waiting => "waiting for a node",
        JobPhase::Preparing => "preparing the tasks",
        JobPhase::Stopping => "the tasks stop until the copy is complete",
        JobPhase::Switching => "switching to the new copy",
        JobPhase::Copying | JobPhase::Finishing if job.progress.step.is_empty() => "starting",
        JobPhase::Copying
        | JobPhase::Finishing
        | JobPhase::Done
        | JobPhase::Failed
        | JobPhase::Cancelled => job.progress.step.as_str(),
    };
    if job.error.is_empty() { step.to_owned() } else { format!("{step} ({})", job.error) }
}
