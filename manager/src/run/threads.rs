//! Gives consensus, sessions, handshakes and remote users threads of their own. A runtime serves its
//! tasks in turn, so on a shared one a heartbeat would wait behind everything else that is ready.

use rustix::process::{getpriority_process, setpriority_process};
use std::io;
use tokio::runtime::{Builder, Handle};
use tokio_util::sync::CancellationToken;

/// How far the nice value of consensus is below the daemon's: nine times the CPU share of another
/// thread.
const CONSENSUS_PRIORITY: i32 = 10;
/// The same for sessions: three times the share. Work that is under way thus goes before new
/// connections and new plans, which only add to it.
const SESSION_PRIORITY: i32 = 5;

/// The runtimes of a manager besides the daemon's own, which runs the control loops and the node's
/// agent. Dropping this stops them.
#[derive(Debug)]
pub(super) struct Threads {
    /// Raft, and the calls of managers to their leader.
    pub(super) consensus: Handle,
    /// The connections of nodes, with their heartbeats and assignments.
    pub(super) sessions: Handle,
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
        let (cpus, normal) =
            (Handle::current().metrics().num_workers(), getpriority_process(None)?);
        let single = |name, own| {
            spawn(name, Builder::new_current_thread(), Nice { own, workers: normal }, &stop)
        };
        let pool = |name, threads, workers| {
            let mut builder = Builder::new_multi_thread();
            builder.worker_threads(threads);
            spawn(name, builder, Nice { own: normal, workers }, &stop)
        };
        Ok(Threads {
            consensus: single("raft", normal - CONSENSUS_PRIORITY)?,
            sessions: pool("sessions", cpus, normal - SESSION_PRIORITY)?,
            reports: single("reports", normal)?,
            handshakes: single("handshakes", normal)?,
            users: pool("users", cpus.div_ceil(2), normal)?,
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

/// Nice values of a runtime's own thread, and of those that it starts. These would inherit the
/// former, which suits the writer of Raft's log, but not a snapshot.
#[derive(Clone, Copy)]
struct Nice {
    own: i32,
    workers: i32,
}

fn spawn(
    name: &str,
    mut builder: Builder,
    nice: Nice,
    stop: &CancellationToken,
) -> io::Result<Handle> {
    builder.on_thread_start(move || _ = setpriority_process(None, nice.workers));
    let runtime = builder.enable_all().thread_name(format!("{name}-worker")).build()?;
    let (handle, stop) = (runtime.handle().clone(), stop.clone());
    std::thread::Builder::new().name(name.to_owned()).spawn(move || {
        if let Err(error) = setpriority_process(None, nice.own) {
            tracing::warn!(%error, "cannot give Raft priority over other work: grant CAP_SYS_NICE");
        }
        runtime.block_on(stop.cancelled());
    })?;
    Ok(handle)
}
