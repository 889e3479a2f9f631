//! Runs the worker threads: one per core, each accepting its own connections.

use crate::accept::{Acceptor, Shared};
use crate::proxy::Connection;
use crate::recorder::ThreadRecorder;
use crate::write_batcher::WriteBatcher;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::TcpListener;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};
use tokio::io::DuplexStream;
use tokio::runtime::{Builder, LocalOptions};
use tokio::sync::mpsc;
use tokio::task::spawn_local;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tracing::error;
use weft_routes::Scheme;

/// The threads that serve connections.
#[derive(Debug)]
pub(crate) struct Threads {
    commands: Vec<mpsc::UnboundedSender<Command>>,
    /// Closes when the last thread has exited.
    running: mpsc::Receiver<Infallible>,
    /// Aborts the connections that are still open.
    abort: CancellationToken,
}

#[derive(Debug)]
enum Command {
    Listen(Scheme, TcpListener),
    Close(Scheme),
    Serve(DuplexStream, Connection),
}

/// Connects to a thread in memory. It does not keep the thread from ending.
#[derive(Clone, Debug)]
pub(crate) struct Loopback(Option<mpsc::WeakUnboundedSender<Command>>);

impl Loopback {
    /// Returns the client's end; `None` once the router is stopping.
    pub(crate) fn connect(&self, connection: Connection) -> Option<DuplexStream> {
        let (client, server) = tokio::io::duplex(64 << 10);
        self.0.as_ref()?.upgrade()?.send(Command::Serve(server, connection)).ok()?;
        Some(client)
    }
}

impl Threads {
    /// Starts one thread per recorder.
    pub(crate) fn start(shared: &Arc<Shared>, recorders: Vec<ThreadRecorder>) -> io::Result<Self> {
        let (alive, running) = mpsc::channel(1);
        let abort = CancellationToken::new();
        let mut commands = Vec::new();
        for recorder in recorders {
            let (failed, failure) = std::sync::mpsc::channel();
            let (command, received) = mpsc::unbounded_channel();
            let (shared, abort, alive) = (Arc::clone(shared), abort.clone(), alive.clone());
            let work = move || {
                let batcher = WriteBatcher::default();
                let parked = batcher.clone();
                let mut runtime = Builder::new_current_thread();
                runtime.on_thread_park(move || parked.end_round());
                let runtime = match runtime.enable_all().build_local(LocalOptions::default()) {
                    Ok(runtime) => runtime,
                    Err(error) => return drop(failed.send(error)),
                };
                drop(failed);
                let recorder = Rc::new(recorder);
                let acceptor = Rc::new(Acceptor::new(shared, recorder.clone(), batcher));
                runtime.spawn_local(async move { recorder.write_when_due().await });
                runtime.block_on(serve(acceptor, received, abort));
                drop((runtime, alive));
            };
            thread::Builder::new().name(format!("http-{}", commands.len())).spawn(work)?;
            if let Ok(error) = failure.recv() {
                return Err(error);
            }
            commands.push(command);
        }
        Ok(Self { commands, running, abort })
    }

    pub(crate) fn loopback(&self) -> Loopback {
        Loopback(self.commands.first().map(mpsc::UnboundedSender::downgrade))
    }

    /// Returns the number of threads.
    pub(crate) fn count(&self) -> usize {
        self.commands.len()
    }

    /// Distributes the sockets of a port across the threads.
    pub(crate) fn listen(&self, scheme: Scheme, sockets: &[TcpListener]) -> io::Result<()> {
        let own: io::Result<Vec<_>> = sockets.iter().map(TcpListener::try_clone).collect();
        for (socket, command) in own?.into_iter().zip(self.commands.iter().cycle()) {
            // A thread never exits before its channel is closed.
            let _ = command.send(Command::Listen(scheme, socket));
        }
        Ok(())
    }

    /// Stops accepting on a port.
    pub(crate) fn close(&self, scheme: Scheme) {
        for command in &self.commands {
            let _ = command.send(Command::Close(scheme));
        }
    }

    /// Stops all threads after their requests in flight, or when `grace` completes.
    pub(crate) async fn end(mut self, grace: impl Future<Output = ()>) {
        self.commands.clear();
        tokio::select! {
            _ = self.running.recv() => return,
            () = grace => self.abort.cancel(),
        }
        self.running.recv().await;
    }
}

/// Accepts connections as commanded. Returns once the channel and the last connection are closed.
async fn serve(
    acceptor: Rc<Acceptor>,
    mut commands: mpsc::UnboundedReceiver<Command>,
    abort: CancellationToken,
) {
    let mut accepting: BTreeMap<Scheme, Vec<AbortOnDropHandle<()>>> = BTreeMap::new();
    while let Some(command) = commands.recv().await {
        match command {
            Command::Listen(scheme, socket) => match tokio::net::TcpListener::from_std(socket) {
                Ok(socket) => {
                    let accept = spawn_local(Rc::clone(&acceptor).accept(scheme, socket));
                    let accept = AbortOnDropHandle::new(accept);
                    accepting.entry(scheme).or_default().push(accept);
                }
                Err(error) => error!(%error, "a worker thread cannot listen"),
            },
            Command::Serve(stream, connection) => acceptor.serve_in_memory(stream, connection),
            Command::Close(scheme) => {
                accepting.remove(&scheme);
            }
        }
    }
    drop(accepting);
    tokio::select! {
        () = acceptor.finish() => {}
        () = abort.cancelled() => {}
    }
}

/// A grace period that is shortened once `hurry` is canceled.
pub(crate) async fn grace(longest: Duration, hurry: &CancellationToken, hurried: Duration) {
    let hurried = async {
        hurry.cancelled().await;
        sleep(hurried).await;
    };
    tokio::select! {
        () = sleep(longest) => {}
        () = hurried => {}
    }
}
