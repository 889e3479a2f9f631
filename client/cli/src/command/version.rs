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

/// Prints the versions of this program and of the daemon, if it can be reached.
pub(super) async fn run(context: &CliContext, args: &VersionArgs) -> anyhow::Result<()> {
    let client = env!("CARGO_PKG_VERSION");
    let daemon = daemon(context).await;
    match args.format {
        Format::Json => output::json(&Versions { client, daemon: daemon.ok() }),
        Format::Table => {
            let daemon = daemon.unwrap_or_else(|why| unknown_version(&why));
            output::text(&format!("weft {client}\ndaemon {daemon}"))
        }
    }
}

/// Version of the daemon that commands talk to: this machine's, or a remote manager's.
async fn daemon(context: &CliContext) -> anyhow::Result<String> {
    let client = context.connect().await?;
    if context.context_in_use()?.is_none() {
        let info = client.local().info(wire::InfoRequest {}).await;
        return Ok(info.map_err(RequestError::from)?.into_inner().version);
    }
    let nodes = fetch::nodes(&client).await?;
    let answers = |node: &&Node| node.id.as_str() == nodes.own;
    let node =
        nodes.all.iter().find(answers).context("the answering manager is not among the nodes")?;
    Ok(node.description.version.clone())
}

/// Text in place of an unknown version.
fn unknown_version(why: &anyhow::Error) -> String {
    match why.downcast_ref() {
        Some(Unreachable::Daemon {
            kind: ErrorKind::NotFound | ErrorKind::ConnectionRefused,
            ..
        }) => "not running".to_owned(),
        Some(_) | None => format!("unknown: {why:#}"),
    }
}
