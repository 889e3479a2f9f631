//! Runs the worker threads: one per core, each accepting its own connections.

use crate::accept::{Edge, Shared};
use crate::recorder::Notes;
use crate::write_batcher::Outbox;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::TcpListener;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};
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
    orders: Vec<mpsc::UnboundedSender<Order>>,
    /// Closes when the last thread has exited.
    running: mpsc::Receiver<Infallible>,
    /// Aborts the connections that are still open.
    cut: CancellationToken,
}

#[derive(Debug)]
enum Order {
    Listen(Scheme, TcpListener),
    Close(Scheme),
}

impl Threads {
    /// Starts one thread per recorder.
    pub(crate) fn start(shared: &Arc<Shared>, notes: Vec<Notes>) -> io::Result<Self> {
        let (alive, running) = mpsc::channel(1);
        let cut = CancellationToken::new();
        let mut orders = Vec::new();
        for notes in notes {
            let (failed, failure) = std::sync::mpsc::channel();
            let (order, received) = mpsc::unbounded_channel();
            let (shared, cut, alive) = (Arc::clone(shared), cut.clone(), alive.clone());
            let work = move || {
                let outbox = Outbox::default();
                let parked = outbox.clone();
                let mut runtime = Builder::new_current_thread();
                runtime.on_thread_park(move || parked.end_round());
                let runtime = match runtime.enable_all().build_local(LocalOptions::default()) {
                    Ok(runtime) => runtime,
                    Err(error) => return drop(failed.send(error)),
                };
                drop(failed);
                let notes = Rc::new(notes);
                let edge = Rc::new(Edge::new(shared, notes.clone(), outbox));
                runtime.spawn_local(async move { notes.write_when_due().await });
                runtime.block_on(serve(edge, received, cut));
                drop((runtime, alive));
            };
            thread::Builder::new().name(format!("http-{}", orders.len())).spawn(work)?;
            if let Ok(error) = failure.recv() {
                return Err(error);
            }
            orders.push(order);
        }
        Ok(Self { orders, running, cut })
    }

    /// Returns the number of threads.
    pub(crate) fn count(&self) -> usize {
        self.orders.len()
    }

    /// Distributes the sockets of a port across the threads.
    pub(crate) fn listen(&self, scheme: Scheme, sockets: &[TcpListener]) -> io::Result<()> {
        let own: io::Result<Vec<_>> = sockets.iter().map(TcpListener::try_clone).collect();
        for (socket, order) in own?.into_iter().zip(self.orders.iter().cycle()) {
            // A thread never exits before its channel is closed.
            let _ = order.send(Order::Listen(scheme, socket));
        }
        Ok(())
    }

    /// Stops accepting on a port.
    pub(crate) fn close(&self, scheme: Scheme) {
        for order in &self.orders {
            let _ = order.send(Order::Close(scheme));
        }
    }

    /// Stops all threads after their requests in flight, or when `grace` completes.
    pub(crate) async fn end(mut self, grace: impl Future<Output = ()>) {
        self.orders.clear();
        tokio::select! {
            _ = self.running.recv() => return,
            () = grace => self.cut.cancel(),
        }
        self.running.recv().await;
    }
}

/// Accepts connections as commanded. Returns once the channel and the last connection are closed.
async fn serve(edge: Rc<Edge>, mut orders: mpsc::UnboundedReceiver<Order>, cut: CancellationToken) {
    let mut accepting: BTreeMap<Scheme, Vec<AbortOnDropHandle<()>>> = BTreeMap::new();
    while let Some(order) = orders.recv().await {
        match order {
            Order::Listen(scheme, socket) => match tokio::net::TcpListener::from_std(socket) {
                Ok(socket) => {
                    let accept = spawn_local(Rc::clone(&edge).accept(scheme, socket));
                    let accept = AbortOnDropHandle::new(accept);
                    accepting.entry(scheme).or_default().push(accept);
                }
                Err(error) => error!(%error, "a worker thread cannot listen"),
            },
            Order::Close(scheme) => {
                accepting.remove(&scheme);
            }
        }
    }
    drop(accepting);
    tokio::select! {
        () = edge.finish() => {}
        () = cut.cancelled() => {}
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
