//! Serves the control port, each connection on the [threads](Threads) for its kind of client.

use crate::auth::authz::AuthorizeLayer;
use crate::metrics::CallCounts;
use crate::run::load::LoadMonitor;
use crate::run::threads::Threads;
use futures::StreamExt;
use std::io;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use weft_pki::{LiveCredentials, ServerStream};
use weft_proto::Role;

/// Maximum number of connections that wait for busy threads. Further ones are closed.
const MAX_WAITING: usize = 512;
/// The same for nodes. At the end of a longer queue, each would have given up and joined it again.
const MAX_WAITING_NODES: usize = 64;

pub(super) struct ControlPort {
    pub(super) services: Routes,
    pub(super) calls: CallCounts,
    pub(super) authorize: AuthorizeLayer,
    pub(super) credentials: Arc<LiveCredentials>,
    pub(super) load: Arc<LoadMonitor>,
    pub(super) stop: CancellationToken,
}

impl ControlPort {
    /// Adds the tasks that serve `listener` until the manager stops.
    pub(super) fn serve(
        self,
        listener: TcpListener,
        threads: &Threads,
        tasks: &mut JoinSet<()>,
    ) -> io::Result<()> {
        let consensus = self.server(&threads.consensus, MAX_WAITING, tasks);
        let nodes = self.server(&threads.sessions, MAX_WAITING_NODES, tasks);
        let users = self.server(&threads.users, MAX_WAITING, tasks);
        let _runtime = threads.handshakes.enter();
        let listener = TcpListener::from_std(listener.into_std()?)?;
        let mut incoming =
            weft_pki::serve_incoming(listener, self.credentials, self.stop.cancelled_owned());
        tasks.spawn(async move {
            while let Some(Ok(stream)) = incoming.next().await {
                let (peer, was_congested) = (stream.peer(), stream.was_congested());
                let role = peer.node.filter(|_| !peer.revoked).map(|node| node.role);
                let server = match role {
                    Some(Role::Manager) if stream.is_for_consensus() => &consensus,
                    Some(Role::Manager | Role::Worker) => &nodes,
                    None => &users,
                };
                let is_refused = server.try_send(stream).is_err();
                if role.is_some() && (is_refused || was_congested) {
                    self.load.congested(Instant::now());
                }
            }
        });
        Ok(())
    }

    /// Starts a server, and returns the queue of its connections.
    fn server(
        &self,
        runtime: &Handle,
        max_waiting: usize,
        tasks: &mut JoinSet<()>,
    ) -> mpsc::Sender<ServerStream> {
        let (queue, waiting) = mpsc::channel(max_waiting);
        let incoming = ReceiverStream::new(waiting).filter_map(|stream: ServerStream| {
            let stream = stream
                .rebind()
                .inspect_err(|error| tracing::warn!(%error, "cannot accept a connection"));
            std::future::ready(stream.is_ok().then_some(stream))
        });
        let serving = weft_pki::server()
            .layer(self.calls.clone())
            .layer(self.authorize.clone())
            .add_routes(self.services.clone())
            .serve_with_incoming_shutdown(incoming, self.stop.clone().cancelled_owned());
        let serving = async move {
            if let Err(err) = serving.await {
                tracing::error!(%err, "the control port's server exited");
            }
        };
        tasks.spawn_on(serving, runtime);
        queue
    }
}
