//! `weft cluster keys`.

use crate::cli_context::CliContext;
use crate::output;
use crate::output::{Format, ReadArgs};
use crate::render::keys as render;
use crate::render::keys::KeysInfo;
use anyhow::bail;
use clap::Args;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use weft_client::{Client, Control, RequestError};
use weft_proto::wire;

/// Polling interval while a key is distributed.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Twice the time that key distribution waits for unreachable nodes.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Options of `weft cluster keys`.
#[derive(Debug, Args)]
#[command(
    after_help = "A new key is distributed to all nodes that need it before it is used, and the previous \
         key stays valid for a grace period, so open connections are not interrupted.\n\nExample:\n  \
         weft cluster keys --rotate"
)]
pub(crate) struct KeysArgs {
    /// Rotate the key now and wait until the new key is in use
    #[arg(long)]
    rotate: bool,
    /// Set the interval between automatic key rotations (12h in a new cluster)
    #[arg(long, value_name = "DURATION", value_parser = weft_units::millis)]
    every: Option<u64>,
    /// Exit immediately instead of waiting for the new key to be in use
    #[arg(short, long, requires = "rotate")]
    detach: bool,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Table)]
    format: Format,
    #[command(flatten)]
    read: ReadArgs,
}

pub(super) async fn run(context: &CliContext, args: &KeysArgs) -> anyhow::Result<()> {
    let client = context.connect().await?.with_read_options(args.read);
    if args.rotate || args.every.is_some() {
        let request = wire::UpdateKeysRequest {
            rotate: args.rotate,
            rotation_ms: args.every,
            request_id: context.request_id(),
        };
        let wanted = client.send(&request, Control::update_keys).await?.epoch;
        if args.rotate && !args.detach {
            wait(&client, wanted).await?;
        }
    }
    let info = fetch(&client).await?;
    match args.format {
        Format::Json => output::json(&info),
        Format::Table => output::text(&render::text(&info, context.now())),
    }
}

async fn fetch(client: &Client) -> Result<KeysInfo, RequestError> {
    let request = wire::GetKeysRequest { read: client.read_options() };
    let get = |mut control: Control| async move { control.get_keys(request).await };
    let response = client.retry(get).await?;
    client.report_revision(response.shown.as_ref());
    Ok(render::info(response))
}

/// Waits until this key or a newer one is in use, and prints which nodes are missing it.
async fn wait(client: &Client, wanted: u64) -> anyhow::Result<()> {
    let until = Instant::now() + TIMEOUT;
    let mut messages = None;
    loop {
        let info = fetch(client).await?;
        if render::active(&info) >= wanted {
            return Ok(());
        }
        let waits = render::waits(&info);
        if let Some(line) = waits.as_ref().filter(|_| waits != messages) {
            eprintln!("{line}");
        }
        messages = waits;
        if Instant::now() >= until {
            bail!(
                "key {wanted} is not in use after {} s: \"weft cluster keys\" shows which nodes \
                 are still missing it",
                TIMEOUT.as_secs()
            );
        }
        sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use crate::test_cli::Cli;
    use clap::Parser;

    #[test]
    fn interval_is_parsed_and_detach_requires_rotate() {
        let parse = |line: &str| {
            let words = ["weft", "cluster", "keys"].into_iter();
            Cli::try_parse_from(words.chain(line.split_whitespace())).map(|_| ())
        };
        assert!(parse("").is_ok());
        assert!(parse("--rotate --every 1h30m --format json").is_ok());
        assert!(parse("--every soon").is_err());
        assert!(parse("--detach").is_err());
    }
}
