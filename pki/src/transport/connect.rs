//! Opens TLS connections to managers, for nodes, joining nodes and users.

use crate::RootCert;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;
use weft_proto::ClusterId;

use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use rustls::time_provider::{DefaultTimeProvider, TimeProvider};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint};
use weft_proto::protocol::ProtocolVersion;
use weft_proto::{NodeId, Role, http2};

use crate::transport::ConnectError;
use crate::transport::accept::HANDSHAKE_TIMEOUT;
use crate::transport::disconnect::Disconnect;
use crate::transport::error::LATE_REFUSAL;
use crate::transport::handshake_queue::Purpose;
use crate::transport::lifetime::time_left;
use crate::transport::race::first_success;

use crate::{
    Alternative, IdentityError, LiveCredentials, NodeIdentity, PeerCertError, RootDigest,
    UserCredentials, timestamp, tls,
};

/// Time for connecting, TCP and TLS together, before the next manager is tried: enough for three round
/// trips between continents. Nodes then give up, since they retry. A user's command or a join has no
/// second chance, and waits as long as the manager does, for [`HANDSHAKE_TIMEOUT`].
pub const NEXT_MANAGER_AFTER: Duration = Duration::from_millis(1500);

/// Head start of each address of a manager over the next one: the minimum that RFC 8305 recommends.
const ATTEMPT_DELAY: Duration = Duration::from_millis(100);

/// Keepalive interval of an idle connection, closed when no reply comes within
/// [`KEEPALIVE_TIMEOUT`]: a dead peer is detected within 4 s.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Buffer size for a server's first bytes, and the timeout for them: more than a round trip between
/// continents. If the server sends nothing, the call proceeds anyway.
const FIRST_BYTES: usize = 1024;
const FIRST_BYTES_TIMEOUT: Duration = Duration::from_millis(500);

/// The peer that is expected at the other end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expect {
    /// The role in the peer's certificate.
    pub role: Role,
    /// The node, or `None` for any node of the role.
    pub node: Option<NodeId>,
}

impl Expect {
    /// Expects any manager.
    pub fn any_manager() -> Self {
        Self { role: Role::Manager, node: None }
    }

    /// Expects this manager.
    pub fn manager(node: NodeId) -> Self {
        Self { role: Role::Manager, node: Some(node) }
    }
}

/// Returns a mutually authenticated channel to the node at `addr`.
///
/// It connects on the first call, and reconnects after a lost connection, each time with the
/// current credentials. A connection is closed when either side's certificate expires, so clients
/// with long-lived streams must reopen them in time. A call that races with the peer closing the
/// connection fails as `Cancelled` before anything is sent, and should be retried. A call that
/// cannot connect carries a [`ConnectError`]; see [`connect_error`](crate::connect_error) and
/// [`explain`](crate::explain).
///
/// If the [address book](LiveCredentials::set_address_book) has alternatives to `addr`, the first
/// of all addresses to complete a handshake is used.
pub fn channel(addr: SocketAddr, live: Arc<LiveCredentials>, expect: Expect) -> Channel {
    let is_worker = live.current().identity().role == Role::Worker;
    node_channel(addr, live, expect, if is_worker { Purpose::Node } else { Purpose::Other })
}

/// Like [`channel`], from one manager to another, which serves it ahead of all other work. Only for
/// Raft and short calls to the leader.
pub fn consensus_channel(addr: SocketAddr, live: Arc<LiveCredentials>, to: NodeId) -> Channel {
    node_channel(addr, live, Expect::manager(to), Purpose::Consensus)
}

fn node_channel(
    addr: SocketAddr,
    live: Arc<LiveCredentials>,
    expect: Expect,
    purpose: Purpose,
) -> Channel {
    lazy(addr, move || {
        let live = live.clone();
        async move {
            let alternatives = live.alternatives(addr);
            let stream = if alternatives.is_empty() {
                reach_as_node(addr, &live, expect, purpose).await?
            } else {
                race(addr, alternatives, &live, expect, purpose).await?
            };
            Ok(TokioIo::new(stream))
        }
    })
}

async fn reach_as_node(
    addr: SocketAddr,
    live: &LiveCredentials,
    expect: Expect,
    purpose: Purpose,
) -> Result<ClientStream, ConnectError> {
    let mut config = own_config(live, expect)?;
    Arc::make_mut(&mut config).alpn_protocols.extend(purpose.protocol().map(Vec::from));
    let mut stream = dial(addr, config, NEXT_MANAGER_AFTER).await?;
    stream.disconnect = Some(peer_disconnect(&stream.tls, addr, live)?);
    Ok(stream)
}

/// Connects to all addresses of a manager, each after a delay or a failure ("happy eyeballs"). The
/// error is that of the advertised address, which the user knows.
async fn race(
    advertised: SocketAddr,
    mut alternatives: Vec<Alternative>,
    live: &Arc<LiveCredentials>,
    expect: Expect,
    purpose: Purpose,
) -> Result<ClientStream, ConnectError> {
    alternatives.insert(0, Alternative { addr: advertised, node: None, is_preferred: false });
    alternatives.sort_by_key(|alternative| !alternative.is_preferred);
    let place = alternatives.iter().position(|it| it.addr == advertised).unwrap_or_default();
    let attempt = |Alternative { addr, node, .. }| {
        let (live, expect) = (live.clone(), Expect { node: expect.node.or(node), ..expect });
        async move { reach_as_node(addr, &live, expect, purpose).await }
    };
    let attempts = alternatives.into_iter().map(attempt).collect();
    first_success(attempts, ATTEMPT_DELAY).await.map_err(|errors| {
        errors.into_iter().nth(place).unwrap_or(ConnectError::Timeout { addr: advertised })
    })
}

/// Returns a channel for a node without a valid certificate, which only connects to a manager of
/// the cluster whose root has exactly this digest.
pub fn enrol_channel(addr: SocketAddr, root: RootDigest) -> Channel {
    lazy(addr, move || async move {
        let clock = Arc::new(DefaultTimeProvider);
        let config = tls::enrol_config(root, clock).map_err(ConnectError::Setup)?;
        Ok(TokioIo::new(dial(addr, config, HANDSHAKE_TIMEOUT).await?))
    })
}

/// Returns a channel for a user, to the manager at `addr`, which may be any manager of the user's
/// cluster. As with [`channel`], it connects at the first call, and a call reports why it could not
/// connect.
pub fn user_channel(addr: SocketAddr, credentials: Arc<UserCredentials>) -> Channel {
    user_channel_to_any(addr, Vec::new(), credentials)
}

/// Returns a channel for a user to one of several managers. Each connection goes to the first that
/// responds, so calls keep working when a manager is lost.
pub fn user_channel_to_any(
    first: SocketAddr,
    others: Vec<SocketAddr>,
    credentials: Arc<UserCredentials>,
) -> Channel {
    to_any(first, move || others.clone(), move |addr| reach_as_user(addr, credentials.clone()))
}

/// Like [`user_channel_to_any`], but the first connection goes only to `first`. So the caller knows
/// which manager has answered its first call.
pub fn user_channel_with_failover(
    first: SocketAddr,
    others: Vec<SocketAddr>,
    credentials: Arc<UserCredentials>,
) -> Channel {
    let has_tried = AtomicBool::new(false);
    let others =
        move || if has_tried.swap(true, Ordering::Relaxed) { others.clone() } else { Vec::new() };
    to_any(first, others, move |addr| reach_as_user(addr, credentials.clone()))
}

/// Like [`user_channel_to_any`], for a user who has no certificate yet.
pub fn login_channel(
    first: SocketAddr,
    others: Vec<SocketAddr>,
    roots: Vec<RootCert>,
    cluster: ClusterId,
) -> Channel {
    let others = move || others.clone();
    to_any(first, others, move |addr| {
        let config = tls::login_config(&roots, cluster, Arc::new(DefaultTimeProvider));
        async move {
            Ok(TokioIo::new(
                dial(addr, config.map_err(ConnectError::Setup)?, HANDSHAKE_TIMEOUT).await?,
            ))
        }
    })
}

fn to_any<O, C, F>(first: SocketAddr, others: O, reach: C) -> Channel
where
    O: Fn() -> Vec<SocketAddr> + Send + Sync + 'static,
    C: Fn(SocketAddr) -> F + Send + Sync + 'static,
    F: Future<Output = Result<TokioIo<ClientStream>, ConnectError>> + Send + 'static,
{
    lazy(first, move || {
        let attempts = [first].into_iter().chain(others()).map(&reach).collect();
        async move {
            first_success(attempts, NEXT_MANAGER_AFTER)
                .await
                .map_err(|mut errors| errors.pop().unwrap_or(ConnectError::Timeout { addr: first }))
        }
    })
}

async fn reach_as_user(
    addr: SocketAddr,
    credentials: Arc<UserCredentials>,
) -> Result<TokioIo<ClientStream>, ConnectError> {
    let clock = Arc::new(DefaultTimeProvider);
    let (not_after, now) = (credentials.not_after(), clock.current_time());
    if let Some(now) = now.map(timestamp::system_time)
        && now > not_after
    {
        return Err(ConnectError::UserCertificateExpired { now, not_after });
    }
    let config = tls::user_config(&credentials, clock).map_err(ConnectError::Setup)?;
    let mut stream = dial(addr, config, HANDSHAKE_TIMEOUT).await?;
    stream.wait_for_server().await?;
    Ok(TokioIo::new(stream))
}

/// Rejects a revoked node, and closes the connection when the node is revoked or its certificate
/// expires.
fn peer_disconnect(
    tls: &TlsStream<TcpStream>,
    addr: SocketAddr,
    live: &LiveCredentials,
) -> Result<Disconnect, ConnectError> {
    let refuse = |source| ConnectError::PeerRefused { addr, source };
    let leaf = tls.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let identity = leaf
        .ok_or(IdentityError::NotACertificate)
        .and_then(NodeIdentity::from_certificate)
        .map_err(|source| refuse(PeerCertError::Identity(source)))?;
    if live.revoked().contains(&identity) {
        return Err(refuse(PeerCertError::Revoked { identity }));
    }
    let revoked = live.revoked().wait_for(identity);
    let lasts = leaf.map_or(Duration::ZERO, |leaf| time_left(leaf, &*live.clock()));
    Ok(Disconnect::new(async move {
        tokio::select! {
            () = revoked => io::ErrorKind::ConnectionAborted,
            () = sleep(lasts) => io::ErrorKind::TimedOut,
        }
    }))
}

fn own_config(live: &LiveCredentials, expect: Expect) -> Result<Arc<ClientConfig>, ConnectError> {
    let credentials = live.current();
    let clock = live.clock();
    // In TLS 1.3 a rejected client certificate only shows after the handshake, as an alert without
    // dates. Checking here gives the user the dates.
    if let Some(now) = clock.current_time().map(timestamp::system_time)
        && now > credentials.not_after()
    {
        return Err(ConnectError::OwnCertificateExpired {
            now,
            not_after: credentials.not_after(),
        });
    }
    tls::client_config(&credentials, expect, clock).map_err(ConnectError::Setup)
}

fn lazy<C, F>(addr: SocketAddr, connect: C) -> Channel
where
    C: Fn() -> F + Send + Sync + 'static,
    F: Future<Output = Result<TokioIo<ClientStream>, ConnectError>> + Send + 'static,
{
    let connector = tower::service_fn(move |_: http::Uri| connect());
    // The scheme is `http` because we handle TLS, not tonic. The host is never resolved.
    endpoint(addr).connect_with_connector_lazy(connector)
}

fn endpoint(addr: SocketAddr) -> Endpoint {
    // Every socket address is a valid URI authority once its scope ID ("%eth0") is removed. The
    // name does not matter, since the connector dials `addr`.
    let host = match addr {
        SocketAddr::V4(addr) => addr.to_string(),
        SocketAddr::V6(addr) => format!("[{}]:{}", addr.ip(), addr.port()),
    };
    Endpoint::from_shared(format!("http://{host}"))
        .and_then(|endpoint| endpoint.user_agent(ProtocolVersion::CURRENT.user_agent()))
        .map_or_else(|_| http2::endpoint(), http2::with_windows)
        .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
        .keep_alive_timeout(KEEPALIVE_TIMEOUT)
        .keep_alive_while_idle(true)
}

async fn dial(
    addr: SocketAddr,
    config: Arc<ClientConfig>,
    limit: Duration,
) -> Result<ClientStream, ConnectError> {
    // tonic's own timeout would not name the address.
    timeout(limit, handshake(addr, config)).await.map_err(|_| ConnectError::Timeout { addr })?
}

async fn handshake(
    addr: SocketAddr,
    config: Arc<ClientConfig>,
) -> Result<ClientStream, ConnectError> {
    let failed = |source| ConnectError::Dial { addr, source };
    let stream = TcpStream::connect(addr).await.map_err(failed)?;
    stream.set_nodelay(true).map_err(failed)?;
    let tls = TlsConnector::from(config)
        .connect(ServerName::IpAddress(addr.ip().into()), stream)
        .await
        .map_err(|source| ConnectError::of_tls(addr, source))?;
    Ok(ClientStream { tls, addr, disconnect: None, early: Vec::new() })
}

/// An outgoing connection, which explains a rejection that arrives after the handshake.
struct ClientStream {
    tls: TlsStream<TcpStream>,
    addr: SocketAddr,
    disconnect: Option<Disconnect>,
    /// Bytes that were already received.
    early: Vec<u8>,
}

impl ClientStream {
    /// Waits for the server's first bytes, its unsolicited HTTP/2 settings. In TLS 1.3 a rejected
    /// client certificate only shows at this point; a call started earlier would fail without the
    /// reason.
    async fn wait_for_server(&mut self) -> Result<(), ConnectError> {
        let mut first = vec![0; FIRST_BYTES];
        let Ok(read) = timeout(FIRST_BYTES_TIMEOUT, self.tls.read(&mut first)).await else {
            return Ok(());
        };
        let count = read
            .and_then(|count| match count {
                0 => Err(io::ErrorKind::UnexpectedEof.into()),
                count => Ok(count),
            })
            .map_err(|error| {
                if matches!(
                    error.kind(),
                    io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset
                ) {
                    ConnectError::Closed { addr: self.addr }
                } else {
                    ConnectError::of_tls(self.addr, error)
                }
            })?;
        first.truncate(count);
        self.early = first;
        Ok(())
    }

    fn explain(&self, error: io::Error) -> io::Error {
        let refused = ConnectError::of_tls(self.addr, error);
        if let ConnectError::Handshake { source, .. } = refused {
            // Not about certificates: pass the original error on.
            return source;
        }
        io::Error::new(LATE_REFUSAL, refused)
    }
}

impl AsyncRead for ClientStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if let Some(disconnect) = &mut this.disconnect {
            disconnect.check(context)?;
        }
        if !this.early.is_empty() {
            let count = this.early.len().min(buffer.remaining());
            this.early.drain(..count).for_each(|byte| buffer.put_slice(&[byte]));
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut this.tls).poll_read(context, buffer).map_err(|error| this.explain(error))
    }
}

impl AsyncWrite for ClientStream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().tls).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().tls).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.tls.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().tls).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().tls).poll_shutdown(context)
    }
}
