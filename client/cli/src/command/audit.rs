//! `weft audit`.

use crate::cli_context::CliContext;
use crate::output::row_format::ListFormat;
use crate::render::audit as render;
use crate::render::audit::AuditRow;
use clap::Args;
use std::time::Duration;
use tokio::time::sleep;
use weft_client::time_point::TimePoint;
use weft_client::{Client, Control, RequestError, time_point};
use weft_proto::wire;

/// Polling interval of `--follow`. Audit records are rare and not urgent.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Options of `weft audit`.
#[derive(Debug, Args)]
#[command(
    after_help = "The cluster keeps the last 10000 changes.\n\nExample:\n  weft audit --since \
                        24h --actor user/alice"
)]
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
    /// Format output: table, json (with --follow, one object per line), or a Go template for each
    /// change (e.g. '{{.Time}} {{.Actor}}'); templates work as in Docker
    #[arg(long, value_name = "FORMAT", default_value = "table")]
    format: ListFormat,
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
        return args.format.print(&rows, |_| Vec::new(), render::table);
    }
    args.format.print_lines(&rows, render::line)?;
    // When following, no record may be skipped.
    request.limit = 0;
    loop {
        sleep(POLL_INTERVAL).await;
        match fetch(&client, &mut request).await {
            Ok(rows) => args.format.print_lines(&rows, render::line)?,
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
    let response = client.read(&*request, Control::list_audit).await?;
    request.after_revision = request.after_revision.max(response.revision);
    Ok(render::rows(response.records))
}
