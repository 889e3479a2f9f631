//! Gives consensus, handshakes and remote users threads of their own. A runtime serves its tasks in
//! turn, so on a shared one a heartbeat would wait behind everything else that is ready.

use rustix::process::{getpriority_process, setpriority_process};
use std::io;
use tokio::runtime::{Builder, Handle};
use tokio_util::sync::CancellationToken;

/// How far the nice value of consensus is below the daemon's: nine times the CPU share of another
/// thread.
const CONSENSUS_PRIORITY: i32 = 10;

/// The runtimes of a manager besides the daemon's own, which serves agents and the control loops.
/// Dropping this stops them.
#[derive(Debug)]
pub(super) struct Threads {
    /// Raft, and the calls of managers to their leader.
    pub(super) consensus: Handle,
    /// The reports of heartbeats to the leader, which wait for locks of the sessions.
    pub(super) reports: Handle,
    pub(super) handshakes: Handle,
    /// The calls of remote users and of joining nodes.
    pub(super) users: Handle,
    stop: CancellationToken,
}

impl Threads {
    pub(super) fn start() -> io::Result<Threads> {
        let stop = CancellationToken::new();
        let on_error = stop.clone().drop_guard();
        let mut users = Builder::new_multi_thread();
        users.worker_threads(Handle::current().metrics().num_workers().div_ceil(2));
        Ok(Threads {
            consensus: spawn("raft", Builder::new_current_thread(), CONSENSUS_PRIORITY, &stop)?,
            reports: spawn("reports", Builder::new_current_thread(), 0, &stop)?,
            handshakes: spawn("handshakes", Builder::new_current_thread(), 0, &stop)?,
            users: spawn("users", users, 0, &stop)?,
            stop: on_error.disarm(),
        })
    }

    /// Cancels all their tasks, which closes their connections.
    pub(super) fn stop(&self) {
        self.stop.cancel();
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        self.stop();
    }
}

fn spawn(
    name: &str,
    mut builder: Builder,
    priority: i32,
    stop: &CancellationToken,
) -> io::Result<Handle> {
    let normal = getpriority_process(None)?;
    // Threads inherit the priority, which suits the log's writer, but not a snapshot.
    builder.on_thread_start(move || _ = setpriority_process(None, normal));
    let runtime = builder.enable_all().thread_name(format!("{name}-worker")).build()?;
    let (handle, stop) = (runtime.handle().clone(), stop.clone());
    std::thread::Builder::new().name(name.to_owned()).spawn(move || {
        if let Err(error) = setpriority_process(None, normal - priority) {
            tracing::warn!(%error, "cannot give Raft priority over other work: grant CAP_SYS_NICE");
        }
        runtime.block_on(stop.cancelled());
    })?;
    Ok(handle)
}
