//! `weft volume jobs` and `weft volume cancel`.

use crate::cli_context::CliContext;
use crate::output::FormatArgs;
use crate::render::volume_job::{self as render, JobRow, ListedJob};
use crate::{fetch, output};
use clap::Args;
use weft_client::Control;
use weft_proto::wire;

/// Options of `weft volume jobs`.
#[derive(Debug, Args)]
pub(crate) struct JobsArgs {
    #[command(flatten)]
    output: FormatArgs,
}

/// Options of `weft volume cancel`.
#[derive(Debug, Args)]
pub(crate) struct CancelArgs {
    /// Name of one of the job's volumes, or the job's ID
    #[arg(value_name = "VOLUME|JOB")]
    pub(super) target: String,
}

pub(super) async fn list(context: &CliContext, args: &JobsArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let jobs = fetch::volume_jobs(&client, "").await?;
    let rows: Vec<JobRow> = jobs.iter().map(ListedJob::row).collect();
    let (now, whole) = (context.now(), args.output.shows_all());
    args.output.print(&rows, |_| Vec::new(), |rows| render::table(rows, now, whole))
}

pub(super) async fn cancel(context: &CliContext, target: String) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let request = wire::CancelVolumeJobRequest { target, request_id: context.request_id() };
    let sent = client.send(&request, Control::cancel_volume_job);
    let cancelled = sent.await?;
    output::warnings(&cancelled.warnings);
    output::lines(&[cancelled.job_id])
}
