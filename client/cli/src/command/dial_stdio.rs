//! `weft dial-stdio`: the end of a context over SSH that runs on the machine.

use crate::cli_context::CliContext;
use anyhow::{Context, bail};
use tokio::io::{AsyncWriteExt, BufReader, copy_buf, stdin, stdout};
use tokio::net::UnixStream;
use weft_client::ssh::GREETING;
use weft_client::{Client, RequestError};
use weft_proto::wire;

/// The capacity of a pipe on Linux, in bytes.
const BUFFER: usize = 64 << 10;

/// Relays between the standard streams and the daemon's socket, until either side closes. Fails on
/// a node that cannot answer for the cluster, so that the client tries the next one.
pub(super) async fn run(context: &CliContext) -> anyhow::Result<()> {
    let socket = context.socket();
    let info = Client::connect(&socket).await?.local().info(wire::InfoRequest {}).await;
    let info = info.map_err(RequestError::from)?.into_inner();
    match info.state.as_str() {
        "manager" => {}
        "worker" => bail!("this node is a worker"),
        "locked" => bail!("this node is locked: run \"weft cluster unlock\" on it"),
        _ => bail!("this node is not part of a cluster"),
    }
    let (from_daemon, mut to_daemon) = UnixStream::connect(&socket)
        .await
        .with_context(|| format!("cannot connect to {}", socket.display()))?
        .into_split();
    let mut output = stdout();
    output.write_all(format!("{GREETING}{}\n", info.cluster_id).as_bytes()).await?;
    output.flush().await?;
    let mut input = BufReader::with_capacity(BUFFER, stdin());
    let mut from_daemon = BufReader::with_capacity(BUFFER, from_daemon);
    tokio::select! {
        sent = copy_buf(&mut input, &mut to_daemon) => sent?,
        received = copy_buf(&mut from_daemon, &mut output) => received?,
    };
    Ok(())
}
