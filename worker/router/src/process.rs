//! Runs the router's process, which outlives the daemon as tasks do.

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

/// Descriptors that the process asks for, and how many of them are not for connections.
const DESCRIPTORS: u64 = 1 << 20;
const RESERVED: u64 = 512;
/// Most open connections of clients: memory must not end before files do.
const CONNECTIONS_MAX: u64 = 65_536;

/// Routes requests until the daemon ends it, another process takes over, or SIGTERM comes. `dir`: where
/// its sockets and its access log are.
///
/// # Errors
/// It cannot use the directory, or start its threads.
pub fn run(dir: &Path, clock: Clock) -> Result<(), RouterError> {
    // Private keys stay out of core dumps and other people's debuggers.
    set_dumpable_behavior(DumpableBehavior::NotDumpable)
        .map_err(|error| RouterError::Start(error.into()))?;
    // Signals of the daemon's terminal do not reach a session of its own. An error means that it has one.
    let _ = setsid();
    // It faces strangers, and is back at once if it is killed. So the OOM killer must not choose tasks before
    // it, as it would with the daemon's own score. Best effort: a container may forbid it.
    let _ = fs::write("/proc/self/oom_score_adj", "0");
    let room = connections(raise_descriptors());
    // Best effort: without it, the table grows when it has to.
    let _ = grow_descriptor_table(2 * room);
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
            Router::start(dir, clock, room)?.serve(&stop).await
        },
    )
}

/// Raises the limit of open files, as far as this process may, and returns it.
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

/// Lets the kernel make room for this many descriptors now, which takes 8 bytes for each. Once a process has threads,
/// each doubling of the table waits for an RCU grace period: all requests of a thread would stand still for
/// milliseconds, just when more clients come than ever before.
fn grow_descriptor_table(descriptors: usize) -> io::Result<()> {
    let last = RawFd::try_from(descriptors.saturating_sub(1)).map_err(io::Error::other)?;
    // The table never shrinks.
    drop(fcntl_dupfd_cloexec(io::stderr(), last)?);
    Ok(())
}

/// Returns how many connections fit: each may need another one to a task.
fn connections(descriptors: u64) -> usize {
    let room = descriptors.saturating_sub(RESERVED).max(RESERVED) / 2;
    usize::try_from(room.min(CONNECTIONS_MAX)).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_of_descriptors_grows_before_they_are_needed() {
        grow_descriptor_table(1000).unwrap();
        let status = fs::read_to_string("/proc/self/status").unwrap();
        let size = status.lines().find_map(|line| line.strip_prefix("FDSize:"));
        assert!(size.unwrap().trim().parse::<u32>().unwrap() >= 1000);
    }

    #[test]
    fn there_is_room_for_a_connection_to_a_task_with_each_of_a_client() {
        assert_eq!(connections(1024), 256);
        assert_eq!(connections(DESCRIPTORS), 65_536);
        assert_eq!(connections(0), 256);
    }
}
