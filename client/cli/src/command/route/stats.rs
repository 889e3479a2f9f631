//! `weft route stats`.

use crate::cli_context::CliContext;
use crate::output::{Format, ReadArgs};
use crate::{output, render};
use anyhow::ensure;
use clap::Args;
use std::time::Duration;
use weft_client::{Control, route_stats};
use weft_proto::stats::Range;
use weft_proto::wire;

/// Number of rows of the history in a table, so that all fits on a screen.
const HISTORY_ROWS: usize = 12;

/// Options of `weft route stats`.
#[derive(Debug, Args)]
#[command(
    after_help = "Times are those until the response begins, on all nodes together. In paths, \
                        * stands for what may be an ID or a token. Nodes that do not respond are \
                        named on standard error.\n\nExample:\n  weft route stats web --since 10m"
)]
pub(crate) struct StatsArgs {
    /// Only show this service (name or ID), and also its percentiles over time
    #[arg(value_name = "SERVICE")]
    service: Option<String>,
    /// Period to show, up to a week (168h)
    #[arg(long, value_name = "DURATION", value_parser = period, default_value = "1h")]
    since: Duration,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Table)]
    format: Format,
    #[command(flatten)]
    read: ReadArgs,
}

fn period(text: &str) -> Result<Duration, &'static str> {
    let period = weft_units::duration(text)?;
    let longest = Range::WEEK.step.as_secs() * Range::WEEK.points as u64;
    if (1..=longest).contains(&period.as_secs()) {
        Ok(period)
    } else {
        Err("expected 1s to 168h, since nodes keep response times for a week")
    }
}

pub(super) async fn run(context: &CliContext, args: &StatsArgs) -> anyhow::Result<()> {
    let client = context.connect().await?.with_read_options(args.read);
    let request = wire::GetStatsRequest {
        services: args.service.iter().cloned().collect(),
        history: args.service.is_some(),
        range_seconds: args.since.as_secs(),
        response_times: true,
        read: client.read_options(),
    };
    let stats = client.read(&request, Control::get_stats).await?;
    client.report_revision(stats.shown.as_ref());
    let max_points = match args.format {
        Format::Json => usize::MAX,
        Format::Table => HISTORY_ROWS,
    };
    let rows = route_stats::read(&stats, max_points)?;
    if let Some(service) = &args.service {
        ensure!(
            !rows.is_empty(),
            "service {service} has no route, so its requests are not measured: add one with \
             \"weft route create\""
        );
    }
    match args.format {
        Format::Json => output::json(rows.as_slice())?,
        Format::Table => output::text(&render::route_stats::tables(&rows, args.since))?,
    }
    for missing in &stats.missing {
        eprintln!("weft: {}", render::stats::missing(missing));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_that_nodes_do_not_keep_is_refused() {
        assert!(period("168h").is_ok() && period("1s").is_ok());
        assert!(period("169h").is_err() && period("0s").is_err());
    }
}
