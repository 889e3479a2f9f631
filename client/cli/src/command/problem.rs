//! `weft status` and `weft problem`.

use crate::cli_context::CliContext;
use crate::output::{self, Format, FormatArgs};
use crate::render::problem::{self as render, HistoryRow, Status};
use crate::render::time;
use anyhow::ensure;
use clap::{Args, Subcommand};
use std::process::ExitCode;
use std::time::Duration;
use weft_client::time_point::{self, TimePoint};
use weft_client::{Client, Control};
use weft_proto::wire;

/// Exit codes of `weft status`. 1 and 2 are those of errors and of wrong usage.
const WARNINGS: u8 = 3;
const CRITICAL: u8 = 4;

/// Options of `weft status`.
#[derive(Debug, Args)]
#[command(after_help = "Exits with status 0 if there is no problem or all are muted, 3 if there \
    are only warnings, 4 if a problem is critical, and 1 if the cluster cannot be asked.")]
pub(crate) struct StatusArgs {
    /// Only show the problems of this stack
    #[arg(long, value_name = "STACK")]
    stack: Option<String>,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Table)]
    format: Format,
}

/// Subcommands of `weft problem`.
#[derive(Debug, Subcommand)]
pub(crate) enum ProblemCommand {
    /// Show the problems, releases and restarts of the last week
    History(HistoryArgs),
    /// Stop notifications about a problem for some time, unless it gets worse
    Mute {
        /// Key of a problem, or the name of an object for all of its current problems
        problem: String,
        /// How long, up to 30 days
        #[arg(long = "for", value_name = "DURATION", default_value = "2h", value_parser = weft_units::millis)]
        duration: u64,
        /// Why it is muted, for the others who see it
        #[arg(long, value_name = "TEXT")]
        reason: Option<String>,
    },
    /// Report a muted problem again
    Unmute {
        /// Key of a problem, or the name of an object for all of its current problems
        problem: String,
    },
}

/// Options of `weft problem history`.
#[derive(Debug, Args)]
pub(crate) struct HistoryArgs {
    /// Only show what concerns this stack
    #[arg(long, value_name = "STACK")]
    stack: Option<String>,
    /// Show what lasted beyond a timestamp or a relative time (e.g. 12h)
    #[arg(long, value_name = "TIME", value_parser = time_point::parse)]
    since: Option<TimePoint>,
    /// Show what began before a timestamp or a relative time
    #[arg(long, value_name = "TIME", value_parser = time_point::parse)]
    until: Option<TimePoint>,
    #[command(flatten)]
    output: FormatArgs,
}

pub(super) async fn status(context: &CliContext, args: StatusArgs) -> anyhow::Result<ExitCode> {
    let status = Status::from(list(&context.connect().await?, args.stack).await?);
    match args.format {
        Format::Json => output::json(&status)?,
        Format::Table => output::text(&status.text(context.now()))?,
    }
    Ok(match status.counts() {
        (0, 0) => ExitCode::SUCCESS,
        (0, _) => WARNINGS.into(),
        _ => CRITICAL.into(),
    })
}

pub(super) async fn run(context: &CliContext, command: ProblemCommand) -> anyhow::Result<()> {
    let client = context.connect().await?;
    match command {
        ProblemCommand::History(args) => history(context, &client, args).await,
        ProblemCommand::Mute { problem, duration, reason } => {
            ensure!(duration > 0, "--for is zero: to end a mute, run \"weft problem unmute\"");
            mute(context, &client, &problem, duration, &reason.unwrap_or_default()).await
        }
        ProblemCommand::Unmute { problem } => mute(context, &client, &problem, 0, "").await,
    }
}

async fn list(
    client: &Client,
    stack: Option<String>,
) -> anyhow::Result<wire::ListProblemsResponse> {
    let request = wire::ListProblemsRequest { stack: stack.unwrap_or_default() };
    Ok(client.read(&request, Control::list_problems).await?)
}

async fn mute(
    context: &CliContext,
    client: &Client,
    target: &str,
    duration_ms: u64,
    reason: &str,
) -> anyhow::Result<()> {
    let wire::ListProblemsResponse { mut problems, idle_mutes, .. } = list(client, None).await?;
    problems
        .retain(|it| it.key == target || it.object.as_ref().is_some_and(|it| it.name == target));
    let is_muted_for_good = |problem: &wire::Problem| problem.muted && problem.muted_until_ms == 0;
    ensure!(
        !problems.iter().any(|it| is_muted_for_good(it) && it.muted_by.is_empty()),
        "{target} is muted by the label weft.problems.mute: remove that from the service"
    );
    let mut keys: Vec<String> = problems.into_iter().map(|problem| problem.key).collect();
    let idle = idle_mutes.into_iter().filter(|it| it.key == target || it.object_name == target);
    keys.extend(idle.filter(|_| duration_ms == 0).map(|mute| mute.key));
    ensure!(!keys.is_empty(), "{target} has no problem now: see \"weft status\"");
    for key in keys {
        let request = wire::MuteProblemRequest {
            key,
            duration_ms,
            reason: reason.to_owned(),
            request_id: context.request_id(),
        };
        client.send(&request, Control::mute_problem).await?;
        output::lines(&[&request.key])?;
    }
    if duration_ms > 0 {
        eprintln!("Muted for {}.", time::span(Duration::from_millis(duration_ms)));
    }
    Ok(())
}

async fn history(context: &CliContext, client: &Client, args: HistoryArgs) -> anyhow::Result<()> {
    let millis = |time: Option<TimePoint>| time.map_or(0, |time| time.millis(context.now()));
    let request = wire::ListHistoryRequest {
        stack: args.stack.unwrap_or_default(),
        object_id: String::new(),
        since_ms: millis(args.since),
        until_ms: millis(args.until),
    };
    let response = client.read(&request, Control::list_history).await?;
    if response.truncated {
        output::warnings(&["older entries are left out: see them with --until".to_owned()]);
    }
    let rows: Vec<HistoryRow> = response.entries.into_iter().map(HistoryRow::from).collect();
    args.output.print(&rows, |_| Vec::new(), render::history)
}
