//! `weft forward`.

use crate::cli_context::CliContext;
use crate::command::exec::unwrap_io_error;
use anyhow::Context as _;
use clap::Args;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::str::FromStr;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use weft_client::Client;
use weft_client::task_stream::{StreamError, TaskStream};
use weft_proto::access::AccessOperation;

const EXAMPLES: &str = "\
Examples:
  # Reach a database on local port 5432 while the command is running
  weft forward db 5432
  psql -h 127.0.0.1 -U postgres

  # Use different local ports; 0 picks a free port
  weft forward web 8080:80 0:443";

/// Delay after a failed accept, which usually means that file descriptors ran out.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Options of `weft forward`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ForwardArgs {
    /// Task (e.g. db.1), or a service to pick a running task for each connection
    #[arg(value_name = "TASK|SERVICE")]
    target: String,
    /// Port in the task, optionally preceded by the local port
    #[arg(value_name = "[LOCAL:]PORT", required = true)]
    ports: Vec<ForwardedPort>,
}

/// A local port and the task port that it forwards to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ForwardedPort {
    local: u16,
    inside: u16,
}

impl FromStr for ForwardedPort {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || "expected PORT or LOCAL:PORT, such as 5432 or 15432:5432".to_owned();
        let number = |text: &str| text.parse::<u16>().map_err(|_| wrong());
        let (local, inside) = match text.split_once(':') {
            // As in kubectl.
            Some(("", inside)) => (0, number(inside)?),
            Some((local, inside)) => (number(local)?, number(inside)?),
            None => (number(text)?, number(text)?),
        };
        match inside {
            0 => Err(wrong()),
            _ => Ok(ForwardedPort { local, inside }),
        }
    }
}

pub(super) async fn run(context: &CliContext, args: ForwardArgs) -> anyhow::Result<()> {
    let mut listeners = Vec::new();
    for port in &args.ports {
        listeners.push((listen(*port).await?, port.inside));
    }
    let client = context.connect().await?;
    let mut inside: Vec<u16> = args.ports.iter().map(|port| port.inside).collect();
    inside.sort_unstable();
    inside.dedup();
    let order = AccessOperation::Forward(inside);
    let mut stream =
        TaskStream::open(&client, &args.target, &order).await.map_err(unwrap_io_error)?;
    let mut serving = JoinSet::new();
    for (listener, inside) in listeners {
        let local = listener.local_addr().context("cannot read the local port")?;
        println!("{local} -> {}:{inside}", stream.begun.task_name);
        let (client, ticket) = (client.clone(), stream.begun.ticket.clone());
        serving.spawn(serve(listener, inside, client, ticket));
    }
    let ended = stream.ended().await;
    Err(unwrap_io_error(ended).context("forwarding ended"))
}

async fn listen(port: ForwardedPort) -> anyhow::Result<TcpListener> {
    let addr = SocketAddr::from((Ipv4Addr::LOCALHOST, port.local));
    TcpListener::bind(addr).await.map_err(|error| {
        if error.kind() == io::ErrorKind::AddrInUse {
            return anyhow::anyhow!(
                "local port {} is in use: choose another one, such as 0:{}",
                port.local,
                port.inside
            );
        }
        anyhow::Error::new(error).context(format!("cannot listen on {addr}"))
    })
}

/// Accepts connections and forwards each over its own stream.
async fn serve(listener: TcpListener, port: u16, client: Client, ticket: String) {
    let mut open = JoinSet::new();
    loop {
        while open.try_join_next().is_some() {}
        match listener.accept().await {
            Ok((connection, _)) => {
                let order = AccessOperation::Connect { port, ticket: ticket.clone() };
                open.spawn(forward(connection, client.clone(), order));
            }
            Err(error) => {
                eprintln!("weft: cannot accept a connection: {error}");
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

async fn forward(connection: TcpStream, client: Client, order: AccessOperation) {
    let passed = async {
        // The forwarded protocol may be interactive.
        connection.set_nodelay(true)?;
        let stream = TaskStream::open(&client, "", &order).await?;
        let (read, write) = connection.into_split();
        let (_events, queue) = mpsc::channel(1);
        stream.pass_on(read, write, tokio::io::sink(), queue).await
    };
    match passed.await {
        Ok(ended) if ended.code == 0 => {}
        Ok(ended) => eprintln!("weft: {}", ended.message),
        // The local client closed the connection.
        Err(StreamError::Io(_)) => {}
        Err(error) => eprintln!("weft: {error}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_parsed_like_kubectl() {
        let port = |text: &str| text.parse::<ForwardedPort>();
        let pair = |local, inside| Ok(ForwardedPort { local, inside });
        assert_eq!(port("5432"), pair(5432, 5432));
        assert_eq!(port("8080:80"), pair(8080, 80));
        assert_eq!(port(":80"), pair(0, 80));
        assert_eq!(port("0:80"), pair(0, 80));
        for wrong in ["0", "80:0", "x", "1:2:3", "70000", ""] {
            assert!(port(wrong).unwrap_err().contains("expected PORT"), "{wrong}");
        }
    }
}
