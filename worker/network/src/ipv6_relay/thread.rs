//! The thread of a relay, which has a runtime of its own inside the namespace.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::{io, thread};

use nix::sched::{CloneFlags, setns};
use tokio::runtime::{self, Runtime};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use weft_kernel::netns::Netns;
use weft_proto::spec::Protocol;

use super::RelayError;
use super::ports::Ports;

#[derive(Debug)]
enum Command {
    SetPorts(BTreeSet<(Protocol, u16)>, SyncSender<Result<(), RelayError>>),
    Stop,
}

/// Dropping it ends the thread, and waits until that has closed its sockets.
#[derive(Debug)]
pub(super) struct RelayThread {
    commands: UnboundedSender<Command>,
    handle: Option<JoinHandle<()>>,
}

impl RelayThread {
    pub(super) fn start(netns: &Netns, to: Ipv4Addr) -> io::Result<Self> {
        let netns = netns.clone();
        let (commands, received) = unbounded_channel();
        let (report, started) = sync_channel(1);
        let work = move || {
            let (outcome, runtime) = match enter(&netns) {
                Ok(runtime) => (Ok(()), Some(runtime)),
                Err(error) => (Err(error), None),
            };
            if report.send(outcome).is_ok()
                && let Some(runtime) = runtime
            {
                runtime.block_on(serve(to, received));
            }
        };
        let handle = thread::Builder::new().name("ipv6-relay".to_owned()).spawn(work)?;
        started.recv().map_err(io::Error::other)??;
        Ok(Self { commands, handle: Some(handle) })
    }

    /// Returns `None` if the thread has panicked.
    pub(super) fn set_ports(
        &self,
        ports: BTreeSet<(Protocol, u16)>,
    ) -> Option<Result<(), RelayError>> {
        let (reply, outcome) = sync_channel(1);
        self.commands.send(Command::SetPorts(ports, reply)).ok()?;
        outcome.recv().ok()
    }

    pub(super) fn has_ended(&self) -> bool {
        self.commands.is_closed()
    }
}

impl Drop for RelayThread {
    fn drop(&mut self) {
        // It fails only if the thread has ended already.
        let _ = self.commands.send(Command::Stop);
        // The error is a panic of the thread, which is in the log.
        let _ = self.handle.take().map(JoinHandle::join);
    }
}

fn enter(netns: &Netns) -> io::Result<Runtime> {
    setns(netns, CloneFlags::CLONE_NEWNET)?;
    runtime::Builder::new_current_thread().enable_all().build()
}

async fn serve(to: Ipv4Addr, mut commands: UnboundedReceiver<Command>) {
    let mut ports = Ports::new(to);
    while let Some(Command::SetPorts(wanted, reply)) = commands.recv().await {
        // The caller blocks until it has the reply, so sending cannot fail.
        let _ = reply.send(ports.set(&wanted).await);
    }
}
