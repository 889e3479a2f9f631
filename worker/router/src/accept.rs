//! Accepts connections and dispatches each as plain HTTP, HTTPS or TLS passthrough.

use crate::filter::Clients;
use crate::metrics::ConnectionCounts;
use crate::passthrough::{Passthroughs, decrypts};
use crate::preread::Preread;
use crate::proxy::{Connection, Worker, serve};
use crate::recorder::ThreadRecorder;
use crate::state::State;
use crate::tls::{ACME_TLS, Certificates, Hello, UNRECOGNIZED_NAME, alert, server_config};
use crate::tls_failures::TlsFailures;
use crate::tls_termination;
use crate::write_batcher::WriteBatcher;
use arc_swap::ArcSwap;
use http::HeaderValue;
use rustls::ServerConfig;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncWriteExt, DuplexStream};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::debug;
use weft_proto::assignment::HttpRouterRecord;
use weft_routes::{Scheme, Table};

/// Timeout for the TLS handshake, including the wait for the ClientHello.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for the first byte from a trusted proxy. Some proxies open connections ahead of time.
const FIRST_BYTE_TIMEOUT: Duration = Duration::from_secs(60);
/// At shutdown, how long newly connected clients get to send their first request before idle
/// connections are closed.
const FIRST_REQUEST_GRACE: Duration = Duration::from_secs(1);
/// Backoff after `accept` fails for lack of file descriptors or memory.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
/// Response to clients that send plain HTTP to the HTTPS port.
const PLAIN_HTTP_RESPONSE: &[u8] = b"HTTP/1.1 400 Bad Request\r\nconnection: close\r\n\
    content-type: text/plain\r\ncontent-length: 36\r\n\r\nThis port expects HTTPS, not HTTP.\r\n";

/// Where the kernel shows the host name.
const HOST_NAME: &str = "/proc/sys/kernel/hostname";

/// State shared by all threads.
#[derive(Debug)]
pub(crate) struct Shared {
    /// Swapped atomically when routes change.
    pub(crate) state: Arc<ArcSwap<State>>,
    /// Swapped atomically when certificates change.
    pub(crate) certificates: Arc<ArcSwap<Certificates>>,
    pub(crate) tls: Arc<ServerConfig>,
    clients: Arc<Clients>,
    /// Connection permits. When none are left, clients wait in the kernel's listen backlog.
    pub(crate) permits: Arc<Semaphore>,
    pub(crate) connections: ConnectionCounts,
    pub(crate) tls_failures: Arc<TlsFailures>,
    host_name: Option<HeaderValue>,
}

impl Shared {
    /// Creates the shared state with an empty routing table.
    pub(crate) fn new(max_connections: usize) -> Result<Self, rustls::Error> {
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
            serves_https: false,
            table: Table::default(),
            services: Default::default(),
        };
        let certificates = Arc::new(ArcSwap::from_pointee(Certificates::default()));
        Ok(Self {
            state: Arc::new(ArcSwap::from_pointee(state)),
            tls: server_config(&certificates)?,
            certificates,
            clients: Arc::default(),
            permits: Arc::new(Semaphore::new(max_connections.min(Semaphore::MAX_PERMITS))),
            connections: ConnectionCounts::default(),
            tls_failures: Arc::default(),
            host_name: std::fs::read_to_string(HOST_NAME)
                .ok()
                .and_then(|name| name.trim().parse().ok()),
        })
    }
}

/// Accepts and serves the connections of one thread.
pub(crate) struct Acceptor {
    shared: Arc<Shared>,
    worker: Rc<Worker>,
    passthroughs: Passthroughs,
    open: TaskTracker,
}

impl Acceptor {
    pub(crate) fn new(
        shared: Arc<Shared>,
        recorder: Rc<ThreadRecorder>,
        batcher: WriteBatcher,
    ) -> Self {
        let mut worker = Worker::new(
            Arc::clone(&shared.state),
            Arc::clone(&shared.clients),
            recorder,
            batcher,
            CancellationToken::new(),
        );
        worker.tls_failures = Arc::clone(&shared.tls_failures);
        worker.certificates = Arc::clone(&shared.certificates);
        worker.host_name.clone_from(&shared.host_name);
        Self {
            shared,
            worker: Rc::new(worker),
            passthroughs: Passthroughs::default(),
            open: TaskTracker::new(),
        }
    }

    /// Accepts connections until the future is dropped.
    pub(crate) async fn accept(self: Rc<Self>, scheme: Scheme, socket: TcpListener) {
        while let Ok(permit) = Arc::clone(&self.shared.permits).acquire_owned().await {
            match socket.accept().await {
                Ok((stream, client)) => {
                    let this = Rc::clone(&self);
                    self.open.spawn_local(async move {
                        let _open = (permit, this.shared.connections.open(scheme));
                        if let Err(error) = this.serve(scheme, stream, client).await {
                            this.shared.connections.fail(scheme);
                            debug!(%client, %error, "a connection failed before its first request");
                        }
                    });
                }
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                Err(error) => {
                    debug!(%error, "cannot accept a connection");
                    drop(permit);
                    sleep(ACCEPT_BACKOFF).await;
                }
            }
        }
    }

    pub(crate) fn serve_in_memory(&self, stream: DuplexStream, connection: Connection) {
        self.open.spawn_local(serve(stream, connection, Rc::clone(&self.worker)));
    }

    /// Closes connections after their in-flight requests, and returns once all are closed.
    pub(crate) async fn finish(&self) {
        self.open.close();
        if timeout(FIRST_REQUEST_GRACE, self.open.wait()).await.is_err() {
            self.worker.shutdown.cancel();
            self.open.wait().await;
        }
    }

    async fn serve(&self, scheme: Scheme, stream: TcpStream, client: SocketAddr) -> io::Result<()> {
        let mut preread = Preread::new(stream, client)?;
        let client = preread.client.ip();
        let trusts =
            |state: &State| state.settings.trusted_proxies.iter().any(|net| net.contains(&client));
        if trusts(&self.shared.state.load()) {
            timeout(FIRST_BYTE_TIMEOUT, preread.read_proxy_header()).await??;
        }
        match scheme {
            Scheme::Http => {
                let connection = Connection {
                    probed: None,
                    client: preread.client,
                    local: preread.local,
                    server_name: None,
                    http2: false,
                };
                let io = preread.into_io(&self.worker.batcher);
                serve(io, connection, Rc::clone(&self.worker)).await;
                Ok(())
            }
            Scheme::Https => self.serve_tls(preread).await,
        }
    }

    async fn serve_tls(&self, mut preread: Preread) -> io::Result<()> {
        let deadline = Instant::now() + HANDSHAKE_TIMEOUT;
        let Hello::Complete(name) = timeout_at(deadline, preread.read_hello()).await?? else {
            if preread.buffered.first().is_some_and(u8::is_ascii_uppercase) {
                preread.stream.write_all(PLAIN_HTTP_RESPONSE).await?;
            }
            return Err(io::ErrorKind::InvalidData.into());
        };
        let (tasks, decrypted) = {
            let state = self.shared.state.load();
            let routes = state.table.find_passthrough(name.as_deref().unwrap_or_default());
            let passthrough = !routes.is_empty();
            let tasks =
                passthrough.then(|| self.passthroughs.candidates(routes, preread.client.ip()));
            if decrypts(routes) { (None, tasks) } else { (tasks, None) }
        };
        if let Some(tasks) = tasks {
            let sent = self.passthroughs.pass(preread, tasks).await?;
            self.shared.connections.sent(sent);
            return Ok(());
        }
        if !self.shared.certificates.load().has(name.as_deref()) {
            preread.stream.write_all(&alert(UNRECOGNIZED_NAME)).await?;
            return Err(io::Error::other("there is no certificate for this host"));
        }
        let (client, local) = (preread.client, preread.local);
        let io = preread.into_io(&self.worker.batcher);
        if let Some(tasks) = decrypted {
            // Boxed, so that this rare path does not enlarge the future of every connection.
            let handshake = Box::pin(tls_termination::accept(io, &self.shared.tls));
            if let Some(stream) = timeout_at(deadline, handshake).await?? {
                let passed = self.passthroughs.pass_decrypted(stream, (client, local), tasks);
                self.shared.connections.sent(Box::pin(passed).await?);
            }
            return Ok(());
        }
        let acceptor = TlsAcceptor::from(Arc::clone(&self.shared.tls));
        let stream = timeout_at(deadline, acceptor.accept(io)).await??;
        let protocol = stream.get_ref().1.alpn_protocol();
        if protocol == Some(ACME_TLS) {
            // A TLS-ALPN-01 validation is complete after the handshake.
            return Ok(());
        }
        let connection = Connection {
            probed: None,
            client,
            local,
            server_name: Some(name.unwrap_or_default()),
            http2: protocol == Some(b"h2"),
        };
        serve(stream, connection, Rc::clone(&self.worker)).await;
        Ok(())
    }
}
