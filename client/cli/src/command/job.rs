//! `weft job`.

use crate::cli_context::CliContext;
use crate::command::service::logs;
use crate::interrupt::Interrupt;
use crate::output::{FormatArgs, ReadArgs};
use crate::render::{job as render, time};
use crate::{error, fetch, output};
use anyhow::{bail, ensure};
use clap::{Args, Subcommand};
use std::time::Duration;
use tokio::time::sleep;
use weft_client::{Client, Control};
use weft_proto::object::{RunRecord, RunResult, Service};
use weft_proto::time::Timestamp;
use weft_proto::wire;

/// Interval at which a waiting command asks for the result of its run.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Subcommands of `weft job`.
#[derive(Debug, Subcommand)]
pub(crate) enum JobCommand {
    /// List the recent runs of scheduled jobs with their results, and the next run
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Run a scheduled job now, and wait for its result
    Run(RunArgs),
    /// Fetch the log of one run of a scheduled job
    Logs(logs::JobLogsArgs),
}

/// Options of `weft job ls`.
#[derive(Debug, Args)]
pub(crate) struct LsArgs {
    /// Show all recorded runs of this job [default: the last run of each job]
    #[arg(value_name = "JOB")]
    target: Option<String>,
    #[command(flatten)]
    output: FormatArgs,
    #[command(flatten)]
    read: ReadArgs,
}

/// Options of `weft job run`.
#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    /// Name, ID or unique ID prefix of the job's service
    #[arg(value_name = "JOB")]
    target: String,
    /// Exit immediately instead of waiting for the result
    #[arg(short, long)]
    detach: bool,
}

pub(super) async fn run(context: &CliContext, command: JobCommand) -> anyhow::Result<()> {
    match command {
        JobCommand::Ls(args) => list(context, &args).await,
        JobCommand::Run(args) => start(context, &args).await,
        JobCommand::Logs(args) => logs::of_job(context, &args).await,
    }
}

async fn list(context: &CliContext, args: &LsArgs) -> anyhow::Result<()> {
    let client = context.connect().await?.with_read_options(args.read);
    let services = fetch::services(&client, args.target.as_deref().unwrap_or_default()).await?;
    let limit = if args.target.is_some() { RunRecord::KEPT } else { 1 };
    let now = context.now();
    let mut rows = Vec::new();
    for (service, _) in &services {
        ensure!(
            args.target.is_none() || service.spec.schedule.is_some() || !service.runs.is_empty(),
            "service {name} is not a scheduled job: \"weft service ps {name}\" lists its tasks",
            name = service.spec.name
        );
        rows.extend(render::rows(service, limit, now));
    }
    let whole = args.output.shows_all();
    args.output.print(&rows, |_| Vec::new(), |rows| render::table(rows, now, whole))
}

async fn start(context: &CliContext, args: &RunArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let name = &args.target;
    let request = wire::RunJobRequest { target: name.clone(), request_id: context.request_id() };
    let wire::RunJobResponse { service_id, number } =
        client.send(&request, Control::run_job).await?;
    output::text(&number.to_string())?;
    if args.detach {
        return Ok(());
    }
    let note = format!("run {number} goes on; \"weft job ls {name}\" shows its result");
    let record = Interrupt::listen()?.during(&note, wait(&client, &service_id, number)).await?;
    ensure!(
        record.result == RunResult::Succeeded,
        "run {number} of job {name} did not succeed: {}; see its output with \"weft job logs {name} \
         {number}\"",
        render::outcome(&record)
    );
    let duration = record.ended.unwrap_or(record.started).since(record.started);
    eprintln!("weft: run {number} of job {name} succeeded after {}", time::span(duration));
    Ok(())
}

async fn wait(client: &Client, id: &str, number: u64) -> anyhow::Result<RunRecord> {
    loop {
        match fetch::service(client, id).await {
            Ok((job, _)) => {
                if let Some(record) = ended(&job, number)? {
                    return Ok(record.clone());
                }
            }
            Err(failure) if error::is_transient(&failure) => {}
            Err(failure) => return Err(failure),
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the record of a run once that has ended.
///
/// # Errors
/// It will never have one.
fn ended(job: &Service, number: u64) -> anyhow::Result<Option<&RunRecord>> {
    if let Some(record) = job.runs.iter().find(|record| record.number == number) {
        return Ok((record.result != RunResult::Running).then_some(record));
    }
    let is_about_to_start = job.run.is_some_and(|run| {
        run.iteration == number && run.started == Timestamp::default() && !run.closed
    });
    if job.stopped || !is_about_to_start {
        let name = &job.spec.name;
        bail!(
            "run {number} of job {name} has no result, because the job was stopped or changed \
             before it began: see \"weft job ls {name}\""
        );
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::fixture;
    use weft_proto::object::{JobRun, RunTrigger};

    #[test]
    fn the_wait_ends_with_the_result_of_its_own_run_or_when_that_cannot_come() {
        let result = |job: &Service| ended(job, 2).map(|record| record.map(|it| it.result)).ok();
        let mut job = Service { run: Some(JobRun::new(2)), ..fixture::service(1, 1) };
        assert_eq!(result(&job), Some(None));
        assert_eq!(result(&Service { stopped: true, ..job.clone() }), None);
        job.run = Some(JobRun::new(3));
        assert_eq!(result(&job), None);
        job.runs = vec![RunRecord::new(2, RunTrigger::Manual, Timestamp::from_millis(1))];
        assert_eq!(result(&job), Some(None));
        job.runs[0].result = RunResult::Failed;
        assert_eq!(result(&job), Some(Some(RunResult::Failed)));
    }
}
