//! `weft audit`.

use crate::cli_context::CliContext;
use crate::output;
use crate::output::Format;
use crate::render::audit::AuditRow;
use crate::render::{audit as render, json};
use crate::value::time_point;
use crate::value::time_point::TimePoint;
use clap::Args;
use std::time::Duration;
use tokio::time::sleep;
use weft_client::{Client, RequestError};
use weft_proto::wire;

/// Polling interval of `--follow`. Audit records are rare and not urgent.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Options of `weft audit`.
#[derive(Debug, Args)]
#[command(after_help = "The cluster keeps the last 10000 changes.\nExample: weft audit --since \
                        24h --actor user/alice")]
pub(crate) struct AuditArgs {
    /// Show changes since a timestamp (e.g. 2026-12-21T16:00:00Z, or Unix time in seconds) or a
    /// relative time (e.g. 90m, 24h or 7d)
    #[arg(long, value_name = "TIME", value_parser = time_point::parse)]
    since: Option<TimePoint>,
    /// Only show changes by actors whose identity contains TEXT, e.g. user/alice, local or worker
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    actor: String,
    /// Number of most recent changes to show (0 for all)
    #[arg(long, value_name = "COUNT", default_value_t = 100)]
    limit: u32,
    /// Follow log output
    #[arg(short, long)]
    follow: bool,
    /// Allow stale reads from the responding manager, even if there is no leader
    #[arg(long)]
    stale: bool,
    /// Output format; with --follow, json prints one object per line
    #[arg(long, value_enum, default_value_t = Format::Table)]
    format: Format,
}

pub(super) async fn run(context: &CliContext, args: &AuditArgs) -> anyhow::Result<()> {
    let mut request = wire::ListAuditRequest {
        since_ms: args.since.map_or(0, |since| since.millis(context.now())),
        actor: args.actor.clone(),
        limit: args.limit,
        after_revision: 0,
        stale: args.stale,
    };
    let client = context.connect().await?;
    let rows = fetch(&client, &mut request).await?;
    if !args.follow {
        return match args.format {
            Format::Json => output::json(&rows),
            Format::Table => output::text(&render::table(&rows)),
        };
    }
    lines(args.format, &rows)?;
    // When following, no record may be skipped.
    request.limit = 0;
    loop {
        sleep(POLL_INTERVAL).await;
        match fetch(&client, &mut request).await {
            Ok(rows) => lines(args.format, &rows)?,
            // Retry during an election or a daemon restart.
            Err(error) if error.is_transient() || error.is_disconnected() => {}
            Err(error) => return Err(error.into()),
        }
    }
}

/// Fetches records and advances the request past them.
async fn fetch(
    client: &Client,
    request: &mut wire::ListAuditRequest,
) -> Result<Vec<AuditRow>, RequestError> {
    let response = client
        .control()
        .list_audit(request.clone())
        .await
        .map_err(RequestError::from)?
        .into_inner();
    request.after_revision = request.after_revision.max(response.revision);
    Ok(render::rows(response.records))
}

fn lines(format: Format, rows: &[AuditRow]) -> anyhow::Result<()> {
    let lines: Vec<String> = match format {
        Format::Table => rows.iter().map(render::line).collect(),
        Format::Json => rows.iter().map(json::line).collect::<Result<_, _>>()?,
    };
    output::lines(&lines)
}
