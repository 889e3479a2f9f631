//! The standby process, which serves DNS while the daemon is down.

use super::SOCKET;
use crate::dns::{DnsServer, NodeResolvers, Sockets, TaskNames, Upstreams, bind_in, load_names};
use crate::netns_paths::NetnsPaths;
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};
use tokio::io::AsyncReadExt;
use tokio::net::UnixListener;
use tokio::net::unix::pipe;
use tokio::runtime::Builder;
use tokio_util::sync::CancellationToken;
use tracing::warn;
use weft_kernel::netns::Netns;
use weft_proto::TaskId;

/// The node's own resolvers.
const RESOLV_CONF: &str = "/etc/resolv.conf";

/// Runs `weft dns-standby DIRECTORY`: waits for the daemon to exit, then serves DNS until another
/// one takes over.
///
/// # Errors
/// Fails if the directory or the daemon's namespaces cannot be used.
pub fn run(dir: &Path) -> io::Result<()> {
    // Detach from the terminal, whose signals are meant for the daemon.
    let _ = rustix::process::setsid();
    let runtime = Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let socket = dir.join(SOCKET);
        match fs::remove_file(&socket) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
        let listener = UnixListener::bind(&socket)?;
        let mut daemon = pipe::Receiver::from_owned_fd(io::stdin().as_fd().try_clone_to_owned()?)?;
        let work = async {
            // Nothing is ever written to it.
            let _ = daemon.read_u8().await;
            let run_dir = dir.parent().unwrap_or(dir);
            let _servers = start_resolvers(dir, run_dir)?;
            std::future::pending().await
        };
        tokio::select! {
            ended = work => ended,
            _ = listener.accept() => Ok(()),
        }
    })
}

/// Starts resolvers for all tasks in the snapshot.
fn start_resolvers(dir: &Path, run_dir: &Path) -> io::Result<Vec<DnsServer>> {
    // Bind all sockets first, so that queries are queued.
    let tasks: Vec<(TaskId, Sockets)> = Netns::list(NetnsPaths::below(run_dir).dir())
        .map_err(io::Error::other)?
        .iter()
        .filter_map(|path| {
            let task = NetnsPaths::task_at(path)?;
            let sockets = bind_in(Netns::open(path).ok()?)
                .inspect_err(|error| warn!(%task, %error, "cannot serve DNS for this task"));
            Some((task, sockets.ok()?))
        })
        .collect();
    let mut names = load_names(dir)?;
    let resolvers = NodeResolvers::read(RESOLV_CONF);
    let node = Arc::new(Upstreams::new(resolvers.subscribe()));
    tokio::spawn(resolvers.follow(CancellationToken::new()));
    Ok(tasks
        .into_iter()
        .filter_map(|(task, sockets)| {
            let TaskNames { table, outside } = names.remove(&task)?;
            let netns = Netns::open(NetnsPaths::below(run_dir).task(task)).ok()?;
            let forwarding = outside.forwarding(&table, &node, &netns);
            DnsServer::start(sockets, table, forwarding).ok()
        })
        .collect())
}
