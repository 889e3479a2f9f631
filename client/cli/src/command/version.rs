//! `weft version`.

use crate::cli_context::CliContext;
use crate::output::Format;
use crate::{fetch, output};
use anyhow::Context as _;
use clap::Args;
use std::io::ErrorKind;
use weft_client::{RequestError, Unreachable};
use weft_proto::object::Node;
use weft_proto::wire;

/// Options of `weft version`.
#[derive(Debug, Args)]
pub(crate) struct VersionArgs {
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Table)]
    format: Format,
}

#[derive(Debug, serde::Serialize)]
struct Versions {
    client: &'static str,
    daemon: Option<String>,
}

/// Prints the version of this binary and, if it is reachable, of the daemon.
pub(super) async fn run(context: &CliContext, args: &VersionArgs) -> anyhow::Result<()> {
    let client = env!("CARGO_PKG_VERSION");
    let daemon = daemon(context).await;
    match args.format {
        Format::Json => output::json(&Versions { client, daemon: daemon.ok() }),
        Format::Table => {
            let daemon = daemon.unwrap_or_else(|reason| unknown_version(&reason));
            output::lines(&[format!("weft {client}"), format!("daemon {daemon}")])
        }
    }
}

/// Returns the version of the daemon that commands connect to: the local one, or a remote manager.
async fn daemon(context: &CliContext) -> anyhow::Result<String> {
    let client = context.connect().await?;
    if context.context_in_use()?.is_none() {
        let info = client.local().info(wire::InfoRequest {}).await;
        return Ok(info.map_err(RequestError::from)?.into_inner().version);
    }
    let nodes = fetch::nodes(&client).await?;
    let responses = |node: &&Node| node.id.as_str() == nodes.own;
    let node = nodes
        .all
        .iter()
        .find(responses)
        .context("the responding manager is not in the node list")?;
    Ok(node.description.version.clone())
}

/// Returns the text to show in place of an unknown version.
fn unknown_version(reason: &anyhow::Error) -> String {
    match reason.downcast_ref() {
        Some(Unreachable::Daemon {
            kind: ErrorKind::NotFound | ErrorKind::ConnectionRefused,
            ..
        }) => "not running".to_owned(),
        Some(_) | None => format!("unknown: {reason:#}"),
    }
}
