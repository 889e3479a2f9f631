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
use weft_client::Client;
pub(crate) use weft_client::volume_job::request;
use weft_client::volume_job::{self, POLL_INTERVAL};
use weft_proto::object::{JobPhase, VolumeJob};
use weft_proto::time::Timestamp;
use weft_proto::wire;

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
        request: wire::StartVolumeJobRequest,
    ) -> anyhow::Result<ListedJob> {
        let (context, client) = (self.context, self.client);
        let mut reporter = TransferReporter::new(&request.action, context.terminal.as_ref());
        let starting = async {
            let say = |text: String| reporter.say(&text);
            anyhow::Ok(volume_job::start(client, request, || context.request_id(), say).await?)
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
                if let Some(failure) = volume_job::failure(&listed.job, what) {
                    bail!(failure);
                }
                let (progress, step) = (&listed.job.progress, volume_job::step(&listed.job));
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
                    JobPhase::Copying | JobPhase::Finishing => {
                        reporter.show(&step, progress.done_bytes, progress.total_bytes);
                    }
                    JobPhase::Waiting
                    | JobPhase::Preparing
                    | JobPhase::Stopping
                    | JobPhase::Switching
                    | JobPhase::Failed
                    | JobPhase::Cancelled => reporter.say(&step),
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
    let Some(problem) = volume_job::task_failure(&listed.starting, &listed.task_error, waited)
    else {
        return Ok(());
    };
    bail!(
        "{} But {problem}; see \"weft service ps\" and \"weft service logs\"",
        listed.outcome(now)
    )
}
