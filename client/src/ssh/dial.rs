//! Connects to a manager's socket through `weft dial-stdio`.

use crate::ssh::login::{Login, as_root, explain, spawn};
use hyper_util::rt::TokioIo;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, BufReader, Join};
use tokio::process::{ChildStdin, ChildStdout};
use tonic::transport::Channel;
use tower::service_fn;

/// Start of the line that `weft dial-stdio` prints before it relays; the cluster's ID follows.
/// Anything before that line comes from the startup files of the user's shell.
pub const GREETING: &str = "weft dial-stdio: manager of ";

/// Interval and timeout of pings, which detect a hung daemon. A ping may queue behind megabytes of
/// an upload.
const PING_INTERVAL: Duration = Duration::from_secs(30);
const PING_TIMEOUT: Duration = Duration::from_secs(120);

/// `ssh` exits when this is dropped, since the relay ends with its input.
type Stream = Join<BufReader<ChildStdout>, ChildStdin>;

/// Connects to the first machine that is a manager, of `cluster` if one is given. The channel does
/// the same whenever its connection breaks.
pub(crate) async fn connect(
    logins: Vec<Login>,
    cluster: Option<String>,
) -> Result<Channel, tonic::transport::Error> {
    let target = Arc::new((logins, cluster));
    let connector = service_fn(move |_| {
        let target = target.clone();
        async move { dial_any(&target.0, target.1.as_deref()).await.map(TokioIo::new) }
    });
    // The connector ignores this URI.
    weft_proto::http2::endpoint()
        .http2_keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT)
        .connect_with_connector(connector)
        .await
}

async fn dial_any(logins: &[Login], cluster: Option<&str>) -> io::Result<Stream> {
    let mut reasons = Vec::new();
    for login in logins {
        match dial(login, cluster).await {
            Ok(stream) => return Ok(stream),
            Err(reason) => reasons.push(format!("{}: {reason}", login.destination())),
        }
    }
    Err(io::Error::other(reasons.join("; ")))
}

async fn dial(login: &Login, cluster: Option<&str>) -> io::Result<Stream> {
    let mut ssh = spawn(login.command(&as_root(&["weft", "dial-stdio"])))?;
    let (Some(input), Some(output)) = (ssh.stdin.take(), ssh.stdout.take()) else {
        return Err(io::Error::other("ssh has no pipes"));
    };
    let ended = tokio::spawn(ssh.wait_with_output());
    let mut output = BufReader::new(output);
    let mut line = Vec::new();
    while output.read_until(b'\n', &mut line).await? > 0 {
        if let Some((_, id)) = String::from_utf8_lossy(&line).split_once(GREETING) {
            if cluster.is_some_and(|cluster| cluster != id.trim()) {
                return Err(io::Error::other("it is now a manager of another cluster"));
            }
            return Ok(tokio::io::join(output, input));
        }
        line.clear();
    }
    drop(input);
    Err(io::Error::other(explain(&String::from_utf8_lossy(&ended.await??.stderr))))
}
