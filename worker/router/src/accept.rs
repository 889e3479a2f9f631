//! Accepts connections, and finds out what each one is: HTTP, HTTPS, or TLS that a task ends.

use crate::filter::Clients;
use crate::metrics::ConnectionCounts;
use crate::notes::Notes;
use crate::opening::Opening;
use crate::outbox::Outbox;
use crate::proxy::{Connection, Worker, serve};
use crate::state::State;
use crate::tls::{ACME_TLS, Certificates, Hello, UNRECOGNIZED_NAME, alert, server_config};
use crate::tunnel::Tunnels;
use arc_swap::ArcSwap;
use rustls::ServerConfig;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::debug;
use weft_proto::assignment::HttpRouterRecord;
use weft_routes::{Scheme, Table};

/// Time limit for the handshake of TLS, with what comes before it.
const HANDSHAKE: Duration = Duration::from_secs(10);
/// Time limit for the first byte from a trusted proxy. Some open connections before they need them.
const FIRST_BYTE: Duration = Duration::from_secs(60);
/// Time for the first request of clients that have just connected: an idle connection is closed at the end.
const FIRST_REQUEST: Duration = Duration::from_secs(1);
/// Pause when the machine has no descriptors or memory for another connection.
const PAUSE: Duration = Duration::from_millis(100);
/// Answer to clients that speak HTTP where HTTPS is expected.
const PLAIN_HTTP: &[u8] = b"HTTP/1.1 400 Bad Request\r\nconnection: close\r\n\
    content-type: text/plain\r\ncontent-length: 36\r\n\r\nThis port expects HTTPS, not HTTP.\r\n";

/// What all threads share.
#[derive(Debug)]
pub(crate) struct Shared {
    /// Replaced as a whole when routes change.
    pub(crate) state: Arc<ArcSwap<State>>,
    /// Replaced as a whole when they change.
    pub(crate) certificates: Arc<ArcSwap<Certificates>>,
    pub(crate) tls: Arc<ServerConfig>,
    clients: Arc<Clients>,
    /// Room for more connections. Without any, clients wait in the queue of the kernel.
    pub(crate) room: Arc<Semaphore>,
    pub(crate) connections: ConnectionCounts,
}

impl Shared {
    /// Without any routes yet. `room`: most connections.
    pub(crate) fn new(room: usize) -> Result<Self, rustls::Error> {
        let state = State {
            revision: 0,
            settings: HttpRouterRecord {
                port: 0,
                tls_port: 0,
                service_cluster: None,
                trusted_proxies: Vec::new(),
                challenges: Vec::new(),
                access_log: true,
            },
            table: Table::default(),
        };
        let certificates = Arc::new(ArcSwap::from_pointee(Certificates::default()));
        Ok(Self {
            state: Arc::new(ArcSwap::from_pointee(state)),
            tls: server_config(&certificates)?,
            certificates,
            clients: Arc::default(),
            room: Arc::new(Semaphore::new(room.min(Semaphore::MAX_PERMITS))),
            connections: ConnectionCounts::default(),
        })
    }
}

/// The connections of one thread.
pub(crate) struct Edge {
    shared: Arc<Shared>,
    worker: Rc<Worker>,
    tunnels: Tunnels,
    open: TaskTracker,
}

impl Edge {
    pub(crate) fn new(shared: Arc<Shared>, notes: Rc<Notes>, outbox: Outbox) -> Self {
        let worker = Worker::new(
            Arc::clone(&shared.state),
            Arc::clone(&shared.clients),
            notes,
            outbox,
            CancellationToken::new(),
        );
        Self {
            shared,
            worker: Rc::new(worker),
            tunnels: Tunnels::default(),
            open: TaskTracker::new(),
        }
    }

    /// Accepts connections until it is dropped.
    pub(crate) async fn accept(self: Rc<Self>, scheme: Scheme, socket: TcpListener) {
        while let Ok(room) = Arc::clone(&self.shared.room).acquire_owned().await {
            match socket.accept().await {
                Ok((stream, client)) => {
                    let edge = Rc::clone(&self);
                    self.open.spawn_local(async move {
                        let _open = (room, edge.shared.connections.open(scheme));
                        if let Err(error) = edge.serve(scheme, stream, client).await {
                            edge.shared.connections.fail(scheme);
                            debug!(%client, %error, "a connection failed before its first request");
                        }
                    });
                }
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                Err(error) => {
                    debug!(%error, "cannot accept a connection");
                    drop(room);
                    sleep(PAUSE).await;
                }
            }
        }
    }

    /// Ends connections after their current requests, and returns when none is left.
    pub(crate) async fn finish(&self) {
        self.open.close();
        if timeout(FIRST_REQUEST, self.open.wait()).await.is_err() {
            self.worker.shutdown.cancel();
            self.open.wait().await;
        }
    }

    async fn serve(&self, scheme: Scheme, stream: TcpStream, client: SocketAddr) -> io::Result<()> {
        let mut opening = Opening::new(stream, client)?;
        let client = opening.client.ip();
        let trusts =
            |state: &State| state.settings.trusted_proxies.iter().any(|net| net.contains(&client));
        if trusts(&self.shared.state.load()) {
            timeout(FIRST_BYTE, opening.read_proxy_header()).await??;
        }
        match scheme {
            Scheme::Http => {
                let connection = Connection {
                    client: opening.client,
                    local: opening.local,
                    server_name: None,
                    http2: false,
                };
                let io = opening.into_io(&self.worker.outbox);
                serve(io, connection, Rc::clone(&self.worker)).await;
                Ok(())
            }
            Scheme::Https => self.serve_tls(opening).await,
        }
    }

    async fn serve_tls(&self, mut opening: Opening) -> io::Result<()> {
        let limit = Instant::now() + HANDSHAKE;
        let Hello::Whole(name) = timeout_at(limit, opening.read_hello()).await?? else {
            if opening.seen.first().is_some_and(u8::is_ascii_uppercase) {
                opening.stream.write_all(PLAIN_HTTP).await?;
            }
            return Err(io::ErrorKind::InvalidData.into());
        };
        let tasks = {
            let state = self.shared.state.load();
            let routes = state.table.find_passthrough(name.as_deref().unwrap_or_default());
            let whole = !routes.is_empty();
            whole.then(|| self.tunnels.candidates(routes, opening.client.ip()))
        };
        if let Some(tasks) = tasks {
            let sent = self.tunnels.pass(opening, tasks).await?;
            self.shared.connections.sent(sent);
            return Ok(());
        }
        if !self.shared.certificates.load().has(name.as_deref()) {
            opening.stream.write_all(&alert(UNRECOGNIZED_NAME)).await?;
            return Err(io::Error::other("there is no certificate for this host"));
        }
        let (client, local) = (opening.client, opening.local);
        let acceptor = TlsAcceptor::from(Arc::clone(&self.shared.tls));
        let io = opening.into_io(&self.worker.outbox);
        let stream = timeout_at(limit, acceptor.accept(io)).await??;
        let protocol = stream.get_ref().1.alpn_protocol();
        if protocol == Some(ACME_TLS) {
            // The handshake was all that the certificate authority wanted.
            return Ok(());
        }
        let connection = Connection {
            client,
            local,
            server_name: Some(name.unwrap_or_default()),
            http2: protocol == Some(b"h2"),
        };
        serve(stream, connection, Rc::clone(&self.worker)).await;
        Ok(())
    }
}
