//! `weft cluster join`.

use crate::cli_context::CliContext;
use crate::command::cluster::address::{AddressArgs, wire_availability};
use crate::value::availability::Availability;
use crate::{output, render};
use anyhow::{Context, ensure};
use clap::Args;
use std::io;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use weft_client::{RequestError, text_file};
use weft_proto::wire;
use zeroize::Zeroizing;

/// Maximum number of bytes to read; longer than any join token.
const MAX_TOKEN_BYTES: u64 = 4096;

/// Polling interval while a join waits for approval.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A join that takes longer than this says what it is waiting for.
const PROGRESS_DELAY: Duration = Duration::from_secs(3);

/// Options of `weft cluster join`.
#[derive(Debug, Args)]
#[command(mut_arg("advertise_addr", |arg| arg.help(
    "Address advertised to other nodes: IP[:PORT] (port 2377 if omitted); may be a public address \
     that is forwarded to this node [default: the source address of the route to MANAGER]"
)))]
pub(crate) struct JoinArgs {
    #[command(flatten)]
    address: AddressArgs,
    /// Join token, as printed by `weft cluster join-token`
    #[arg(long, value_name = "TOKEN", required_unless_present = "token_file")]
    token: Option<String>,
    /// Read the join token from a file, or - for standard input, to keep it off the command line
    #[arg(long, value_name = "FILE", conflicts_with = "token")]
    token_file: Option<PathBuf>,
    /// Availability of the node; use drain for a node that runs no tasks [default: active]
    #[arg(long, value_enum)]
    availability: Option<Availability>,
    /// Address of a manager: HOST[:PORT] (port 2377 if omitted)
    #[arg(value_name = "MANAGER")]
    remote: String,
}

/// Returns the token from `--token` or `--token-file`.
fn read_token(given: Option<String>, file: Option<&Path>) -> anyhow::Result<String> {
    let Some(file) = file else {
        return Ok(given.unwrap_or_default());
    };
    let text = if file.as_os_str() == "-" {
        let mut text = Zeroizing::new(String::new());
        io::stdin()
            .take(MAX_TOKEN_BYTES)
            .read_to_string(&mut text)
            .context("cannot read the join token from standard input")?;
        text
    } else {
        text_file::read(file).with_context(|| format!("cannot read {}", file.display()))?
    };
    let token = text.trim();
    ensure!(!token.is_empty(), "there is no join token in {}", file.display());
    Ok(token.to_owned())
}

/// Runs `weft cluster join` and `weft join`.
pub(crate) async fn run(context: &CliContext, args: JoinArgs) -> anyhow::Result<()> {
    let request = wire::JoinRequest {
        token: read_token(args.token, args.token_file.as_deref())?,
        remote_addr: args.remote,
        advertise_addr: args.address.advertise_addr,
        data_path_addr: args.address.data_path_addr,
        availability: wire_availability(args.availability),
    };
    let client = context.connect_to_node().await?;
    let mut messages = false;
    let joined = loop {
        let mut local = client.local();
        let mut joining = pin!(local.join(request.clone()));
        let response = match timeout(PROGRESS_DELAY, &mut joining).await {
            Ok(response) => response,
            Err(_) => {
                if context.terminal.is_some() && !messages {
                    eprintln!("Waiting for the managers to answer");
                }
                joining.await
            }
        };
        let response = response.map_err(RequestError::from)?.into_inner();
        if !response.waits {
            break response;
        }
        if !messages {
            eprintln!("{}", render::cluster::pending_approval(&response.node_id));
            messages = true;
        }
        sleep(POLL_INTERVAL).await;
    };
    for warning in &joined.warnings {
        eprintln!("Warning: {warning}");
    }
    let role = match joined.role() {
        wire::NodeRole::Manager => "manager",
        wire::NodeRole::Worker | wire::NodeRole::Unspecified => "worker",
    };
    if joined.again {
        return output::text(&format!(
            "This node's certificate was renewed; the node is still a {role}."
        ));
    }
    output::text(&format!("This node joined the cluster as a {role}."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_join_token_is_read_from_a_file_without_the_trailing_newline() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("token");
        std::fs::write(&file, "WFTKN_1_w\n").unwrap();
        assert_eq!(read_token(None, Some(&file)).unwrap(), "WFTKN_1_w");
        std::fs::write(&file, "\n").unwrap();
        let error = read_token(None, Some(&file)).unwrap_err().to_string();
        assert!(error.starts_with("there is no join token in"), "{error}");
    }
}
