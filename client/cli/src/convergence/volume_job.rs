//! Starts volume jobs, and waits until they have ended.

use crate::cli_context::CliContext;
use crate::convergence::progress_reporter::TransferReporter;
use crate::error::is_transient;
use crate::interrupt::Interrupt;
use crate::render::volume_job::ListedJob;
use crate::{fetch, output};
use anyhow::{Context, bail};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use weft_client::{Client, Control};
use weft_proto::object::{JobPhase, VolumeJob};
use weft_proto::time::Timestamp;
use weft_proto::wire;

const POLL_INTERVAL: Duration = Duration::from_millis(150);
/// How long tasks may take to be ready on their new data: to pull an image, and to recover a database.
const READY_TIMEOUT: Duration = Duration::from_secs(10 * 60);

/// Returns the request for an action on volumes.
pub(crate) fn request(action: &str, volumes: Vec<String>) -> wire::StartVolumeJobRequest {
    wire::StartVolumeJobRequest { action: action.to_owned(), volumes, ..Default::default() }
}

/// Runs the jobs of one command. From its creation on, Ctrl-C only ends what `interrupt` runs.
#[derive(Debug)]
pub(crate) struct JobRunner<'a> {
    context: &'a CliContext,
    client: &'a Client,
    pub(crate) interrupt: Interrupt,
}

impl<'a> JobRunner<'a> {
    pub(crate) fn new(context: &'a CliContext, client: &'a Client) -> anyhow::Result<Self> {
        Ok(JobRunner { context, client, interrupt: Interrupt::listen()? })
    }

    /// Runs a job and prints its outcome, or with `detach` only starts it and prints its ID.
    pub(crate) async fn run(
        &mut self,
        request: wire::StartVolumeJobRequest,
        detach: bool,
    ) -> anyhow::Result<VolumeJob> {
        let started = self.start(request).await?.job;
        if detach {
            output::text(&started.id.to_string())?;
            return Ok(started);
        }
        let done = self.wait(&started, true).await?;
        if !done.job.dry_run {
            output::text(&done.outcome(self.context.now()))?;
        }
        Ok(done.job)
    }

    /// Starts a job, once no other job has its volumes.
    pub(crate) async fn start(
        &mut self,
        mut request: wire::StartVolumeJobRequest,
    ) -> anyhow::Result<ListedJob> {
        let (context, client) = (self.context, self.client);
        let mut reporter = TransferReporter::new(&request.action, context.terminal.as_ref());
        let starting = async {
            loop {
                request.request_id = context.request_id();
                let sent = client.send(&request, Control::start_volume_job);
                match sent.await {
                    Err(busy) if busy.is_outdated() => reporter.say(&format!("waiting: {busy}")),
                    started => return anyhow::Ok(started?.job.unwrap_or_default()),
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        let note = "\"weft volume jobs\" shows whether the job has started";
        Ok(ListedJob::try_from(self.interrupt.during(note, starting).await?)?)
    }

    /// Waits until a job has succeeded. With `announce`, prints what a move is going to take.
    pub(crate) async fn wait(
        &mut self,
        job: &VolumeJob,
        announce: bool,
    ) -> anyhow::Result<ListedJob> {
        let (id, what) = (job.id.to_string(), job.describe());
        let note = format!("the {what} goes on; to stop it, run \"weft volume cancel {id}\"");
        let following = follow(self.context, self.client, &id, &what, announce);
        self.interrupt.during(&note, following).await
    }
}

/// Shows the progress of a job until it has ended and its tasks are ready, also across elections and restarts.
///
/// # Errors
/// It has failed, or was cancelled.
pub(crate) async fn follow(
    context: &CliContext,
    client: &Client,
    id: &str,
    what: &str,
    mut announce: bool,
) -> anyhow::Result<ListedJob> {
    let mut reporter = TransferReporter::new(what, context.terminal.as_ref());
    let mut switched = None;
    loop {
        match fetch::volume_jobs(client, id).await {
            Ok(mut found) => {
                let listed = found.pop().with_context(|| {
                    format!("the {what} is no longer listed: see \"weft volume jobs\"")
                })?;
                if let Some(plan) = listed.plan().filter(|_| announce) {
                    reporter.suspend(|| output::text(&plan))?;
                    announce = false;
                }
                let progress = &listed.job.progress;
                match listed.job.phase {
                    JobPhase::Done
                        if listed.starting.is_empty() && listed.task_error.is_empty() =>
                    {
                        reporter.suspend(|| output::warnings(&listed.warnings()));
                        return Ok(listed);
                    }
                    JobPhase::Done => {
                        let waited = switched.get_or_insert_with(Instant::now).elapsed();
                        check_tasks(&listed, waited, context.now())?;
                        reporter.say(&format!(
                            "waiting for {} to be ready",
                            listed.starting.join(", ")
                        ));
                    }
                    JobPhase::Waiting if listed.job.to.is_some() => bail!(
                        "the {what} failed, and is tried again while its tasks wait: {}",
                        listed.job.error
                    ),
                    JobPhase::Failed => bail!("the {what} failed: {}", listed.job.error),
                    JobPhase::Cancelled => bail!("the {what} was cancelled"),
                    JobPhase::Copying | JobPhase::Finishing => {
                        reporter.show(&listed.step(), progress.done_bytes, progress.total_bytes);
                    }
                    JobPhase::Waiting
                    | JobPhase::Preparing
                    | JobPhase::Stopping
                    | JobPhase::Switching => reporter.say(&listed.step()),
                }
            }
            Err(error) if is_transient(&error) => reporter.say(&format!("{error}; trying again")),
            Err(error) => return Err(error),
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Fails if the tasks of a job that is done do not come back.
fn check_tasks(listed: &ListedJob, waited: Duration, now: Timestamp) -> anyhow::Result<()> {
    let problem = match listed.task_error.as_str() {
        "" if waited < READY_TIMEOUT => return Ok(()),
        "" => format!("{} is still not ready", listed.starting.join(", ")),
        error => error.to_owned(),
    };
    bail!(
        "{} But {problem}; see \"weft service ps\" and \"weft service logs\"",
        listed.outcome(now)
    )
}
