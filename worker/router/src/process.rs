//! Runs the router process. Like tasks, it outlives the daemon.

use crate::router::{Router, RouterError};
use rustix::io::fcntl_dupfd_cloexec;
use rustix::process::{
    DumpableBehavior, Resource, Rlimit, getrlimit, set_dumpable_behavior, setrlimit, setsid,
};
use std::os::fd::RawFd;
use std::path::Path;
use std::time::SystemTime;
use std::{fs, io};
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// The wall clock.
pub type Clock = fn() -> SystemTime;

/// The desired open file limit, and how many descriptors are reserved for things other than
/// connections.
const DESCRIPTORS: u64 = 1 << 20;
const RESERVED: u64 = 512;
/// Maximum number of client connections, so that memory does not run out before file descriptors
/// do.
const CONNECTIONS_MAX: u64 = 65_536;

/// Routes requests until the daemon stops the router, another process takes over, or SIGTERM
/// arrives. `dir` holds its sockets and access log.
///
/// # Errors
/// The directory is unusable, or the threads cannot be started.
pub fn run(dir: &Path, clock: Clock) -> Result<(), RouterError> {
    // Keeps private keys out of core dumps and other users' debuggers.
    set_dumpable_behavior(DumpableBehavior::NotDumpable)
        .map_err(|error| RouterError::Start(error.into()))?;
    // A separate session does not receive signals from the daemon's terminal. An error means that
    // the process already has one.
    let _ = setsid();
    // The router handles untrusted traffic and is restarted immediately if killed, so the OOM
    // killer must not prefer tasks over it, as it would with the score inherited from the daemon.
    // Best effort: a container may forbid it.
    let _ = fs::write("/proc/self/oom_score_adj", "0");
    let max_connections = connections(raise_descriptors());
    // Best effort: otherwise the table grows on demand.
    let _ = grow_descriptor_table(2 * max_connections);
    Builder::new_current_thread().enable_all().build().map_err(RouterError::Start)?.block_on(
        async {
            let stop = CancellationToken::new();
            let mut terminate = signal(SignalKind::terminate()).map_err(RouterError::Start)?;
            let mut interrupt = signal(SignalKind::interrupt()).map_err(RouterError::Start)?;
            let stopped = stop.clone();
            tokio::spawn(async move {
                tokio::select! {
                    _ = terminate.recv() => {}
                    _ = interrupt.recv() => {}
                }
                stopped.cancel();
            });
            Router::start(dir, clock, max_connections)?.serve(&stop).await
        },
    )
}

/// Raises the open file limit as far as permitted, and returns it.
fn raise_descriptors() -> u64 {
    let limit = |most| Rlimit { current: Some(most), maximum: Some(most) };
    let now = getrlimit(Resource::Nofile);
    let allowed = now.maximum.unwrap_or(DESCRIPTORS);
    for most in [DESCRIPTORS, allowed] {
        if most >= allowed && setrlimit(Resource::Nofile, limit(most)).is_ok() {
            return most;
        }
    }
    now.current.unwrap_or(DESCRIPTORS)
}

/// Grows the kernel's file descriptor table up front, at 8 bytes per entry. Once a process has
/// threads, each doubling of the table waits for an RCU grace period. That would stall all requests
/// of a thread for milliseconds, exactly at a new peak of clients.
fn grow_descriptor_table(descriptors: usize) -> io::Result<()> {
    let last = RawFd::try_from(descriptors.saturating_sub(1)).map_err(io::Error::other)?;
    // The table never shrinks.
    drop(fcntl_dupfd_cloexec(io::stderr(), last)?);
    Ok(())
}

/// Returns the connection limit. Each client connection may need a second descriptor for its
/// upstream connection.
fn connections(descriptors: u64) -> usize {
    let max_connections = descriptors.saturating_sub(RESERVED).max(RESERVED) / 2;
    usize::try_from(max_connections.min(CONNECTIONS_MAX)).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_descriptor_table_is_grown_up_front() {
        grow_descriptor_table(1000).unwrap();
        let status = fs::read_to_string("/proc/self/status").unwrap();
        let size = status.lines().find_map(|line| line.strip_prefix("FDSize:"));
        assert!(size.unwrap().trim().parse::<u32>().unwrap() >= 1000);
    }

    #[test]
    fn the_limit_leaves_an_upstream_descriptor_for_each_client() {
        assert_eq!(connections(1024), 256);
        assert_eq!(connections(DESCRIPTORS), 65_536);
        assert_eq!(connections(0), 256);
    }
}
