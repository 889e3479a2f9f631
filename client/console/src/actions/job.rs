//! Follows a volume job.

use crate::actions::reporter::Reporter;
use crate::error::{ApiError, Result};
use tokio::time::{Instant, sleep};
use weft_client::{Client, RequestError, volume_job};
use weft_proto::object::{JobPhase, VolumeJob};
use weft_proto::wire;

/// Waits until a job has succeeded and its tasks are ready, and returns it with its warnings.
pub(super) async fn follow(
    client: &Client,
    mut listed: wire::JobListing,
    reporter: &Reporter,
) -> Result<(VolumeJob, Vec<String>)> {
    let mut switched = None;
    loop {
        let job = VolumeJob::try_from(listed.job.clone().unwrap_or_default())?;
        let what = job.describe();
        if let Some(failure) = volume_job::failure(&job, &what) {
            return Err(ApiError::failed(failure));
        }
        if job.phase != JobPhase::Done {
            let step = format!("{what}: {}", volume_job::step(&job));
            reporter.advance(step, job.progress.done_bytes, job.progress.total_bytes);
        } else if listed.starting.is_empty() && listed.task_error.is_empty() {
            listed.warnings.extend(Some(job.error.clone()).filter(|warning| !warning.is_empty()));
            return Ok((job, listed.warnings));
        } else {
            let waited = switched.get_or_insert_with(Instant::now).elapsed();
            if let Some(why) =
                volume_job::task_failure(&listed.starting, &listed.task_error, waited)
            {
                return Err(ApiError::failed(format!("the {what} is done, but {why}")));
            }
            reporter.say(format!("waiting for {} to be ready", listed.starting.join(", ")));
        }
        sleep(volume_job::POLL_INTERVAL).await;
        let request = wire::ListVolumeJobsRequest { job_id: job.id.to_string() };
        match client.control().list_volume_jobs(request).await.map_err(RequestError::from) {
            Ok(response) => {
                let gone = || ApiError::failed(format!("the {what} is no longer listed"));
                listed = response.into_inner().jobs.pop().ok_or_else(gone)?;
            }
            Err(error) if error.is_transient() || error.is_disconnected() => {}
            Err(error) => return Err(error.into()),
        }
    }
}
