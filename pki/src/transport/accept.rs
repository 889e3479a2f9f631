//! Accepts TLS connections: runs the handshakes concurrently, and limits connections per source,
//! node and user against floods (rate limits).

use std::collections::HashMap;
use std::future::Future;
use std::hash::Hash;
use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use weft_proto::object::KeyDigest;

use parking_lot::Mutex;
use rustls::ServerConfig;
use rustls::server::Acceptor;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::LazyConfigAcceptor;
use tokio_stream::Stream;
use tokio_stream::wrappers::ReceiverStream;
use tracing::{debug, info, warn};
use weft_proto::Name;

use crate::host_certificate::HostCertificate;
use crate::transport::disconnect::Disconnect;
use crate::transport::handshake_queue::{HandshakeQueue, Purpose};
use crate::transport::lifetime::time_left;
use crate::transport::{PeerIdentity, ServerStream};
use crate::user::Holder;
use crate::{LiveCredentials, NodeIdentity, PeerCertError, UserProof, tls};

/// Timeout of a handshake, which takes two round trips and a few milliseconds of work.
pub(super) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of unfinished handshakes, about 40 KiB each. Beyond it, connections wait in the
/// kernel's backlog.
const MAX_HANDSHAKES: usize = 2048;

/// Maximum number of unfinished handshakes from one source, so that one hostile machine cannot
/// exhaust the limit. Legitimate nodes behind one address that exceed it are disconnected
/// immediately, and retry.
const MAX_HANDSHAKES_PER_SOURCE: usize = 128;

/// Number of unfinished handshakes that indicates a flood from many addresses, and the stricter
/// timeout and per-source limit that apply then. A legitimate handshake takes a few milliseconds
/// between nearby machines, and a fifth of a second between continents.
const FLOOD_THRESHOLD: usize = MAX_HANDSHAKES / 4;
const FLOOD_TIMEOUT: Duration = Duration::from_secs(1);
const FLOOD_PER_SOURCE: usize = 16;

/// Maximum number of open connections of clients without a certificate, in total and per source,
/// and their maximum duration. A join by token takes a second, plus the time its manager waits for
/// a leader; anonymous clients must not exhaust the memory, nor lock out others.
const MAX_ANONYMOUS: usize = 512;
const MAX_ANONYMOUS_PER_SOURCE: usize = 64;
const ANONYMOUS_LIFETIME: Duration = Duration::from_secs(30);

/// Maximum number of bytes that a client without a certificate may send on one connection. A join
/// request has a few kilobytes, its framing less. With the limits above, anonymous clients use at
/// most 64 MiB.
const ANONYMOUS_BYTES: usize = 128 << 10;

/// IPv6 prefix length that counts as one source: a host with one IPv6 address usually has 2^64 of
/// them.
const SITE_PREFIX: u32 = 64;

/// Maximum number of open connections of one node: an agent has two at most, a manager a handful to
/// each other one. A broken one is detected within 10 s, and reconnects are tried ten times a
/// second.
const MAX_PER_NODE: usize = 128;

/// Maximum number of open connections of one key: a command needs one, the console a few. A
/// removed user or a stolen bundle must not exhaust memory either.
const MAX_PER_KEY: usize = 64;

/// The same for all keys of one user, who may be a whole team.
const MAX_PER_USER: usize = 1024;

/// Capacity of the queue of accepted connections.
const ACCEPT_QUEUE: usize = 64;

/// Backoff after the kernel refused to accept, usually because file descriptors ran out.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// Accepts connections on `listener` until `shutdown` is ready or the stream is dropped.
///
/// Handshakes run concurrently, with a timeout and within limits, with the credentials that are
/// current when the connection arrives. A failed handshake is logged and never reaches the stream,
/// so the stream ends only with `shutdown`; its items are always `Ok`, in the form that tonic's
/// `serve_with_incoming` wants. Clients without a certificate are accepted, because joining nodes
/// have none, but few at a time and not for long. Must be called within a tokio runtime.
pub fn serve_incoming(
    listener: TcpListener,
    live: Arc<LiveCredentials>,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> impl Stream<Item = io::Result<ServerStream>> + Send + Unpin + 'static {
    let current = live.clone();
    serve(listener, live, move || Some(current.server_config()), shutdown)
}

/// Like [`serve_incoming`], but for clients that verify host names and use HTTP/1.1. `certificate`
/// returns the current certificate; without one, connections are closed.
pub fn serve_hosts(
    listener: TcpListener,
    live: Arc<LiveCredentials>,
    certificate: impl Fn() -> Option<HostCertificate> + Send + Sync + 'static,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> impl Stream<Item = io::Result<ServerStream>> + Send + Unpin + 'static {
    let current = live.clone();
    let settings = move || {
        let certificate = certificate()?;
        Some(tls::with_host_certificate(&current.server_config(), &certificate))
    };
    serve(listener, live, settings, shutdown)
}

/// Returns the TLS settings for a new connection.
type Settings = Arc<dyn Fn() -> Option<Arc<ServerConfig>> + Send + Sync>;

fn serve(
    listener: TcpListener,
    live: Arc<LiveCredentials>,
    settings: impl Fn() -> Option<Arc<ServerConfig>> + Send + Sync + 'static,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> ReceiverStream<io::Result<ServerStream>> {
    let (finished, stream) = mpsc::channel(ACCEPT_QUEUE);
    let settings: Settings = Arc::new(settings);
    tokio::spawn(async move {
        tokio::select! {
            () = shutdown => {}
            () = finished.closed() => {}
            () = accept_all(listener, live, settings, finished.clone()) => {}
        }
    });
    ReceiverStream::new(stream)
}

type Finished = mpsc::Sender<io::Result<ServerStream>>;

async fn accept_all(
    listener: TcpListener,
    live: Arc<LiveCredentials>,
    settings: Settings,
    finished: Finished,
) {
    let places = Arc::new(Semaphore::new(MAX_HANDSHAKES));
    let limits = Arc::new(ConnectionLimits::default());
    let callers = OpenConnections::default();
    // Dropped with this future, which cancels every unfinished handshake.
    let mut handshakes = JoinSet::new();
    loop {
        while handshakes.try_join_next().is_some() {}
        let Ok(place) = places.clone().acquire_owned().await else {
            return;
        };
        let (stream, remote) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                warn!(%error, "cannot accept a connection");
                tokio::time::sleep(ACCEPT_BACKOFF).await;
                continue;
            }
        };
        let flood = places.available_permits() < MAX_HANDSHAKES - FLOOD_THRESHOLD;
        let (max, handshake_timeout) = if flood {
            (FLOOD_PER_SOURCE, FLOOD_TIMEOUT)
        } else {
            (MAX_HANDSHAKES_PER_SOURCE, HANDSHAKE_TIMEOUT)
        };
        let Some(permit) = limits.admit(source(remote.ip()), max) else {
            debug!(%remote, "too many unfinished handshakes from this address; closed");
            continue;
        };
        let (live, finished, callers) = (live.clone(), finished.clone(), callers.clone());
        let Some(settings) = settings() else {
            continue;
        };
        handshakes.spawn(async move {
            let handshake = handshake(stream, remote, settings, &live, &callers, flood);
            let outcome = timeout(handshake_timeout, handshake).await;
            drop((place, permit));
            match outcome {
                // A closed receiver means that the server is stopping.
                Ok(Ok(stream)) => drop(finished.send(Ok(stream)).await),
                Ok(Err(error)) => report(remote, &error),
                Err(_) => debug!(%remote, "no handshake within {handshake_timeout:?}; closed"),
            }
        });
    }
}

async fn handshake(
    stream: TcpStream,
    remote: SocketAddr,
    settings: Arc<ServerConfig>,
    live: &LiveCredentials,
    callers: &OpenConnections,
    flood: bool,
) -> io::Result<ServerStream> {
    // Raft and watch messages are small and latency-sensitive.
    stream.set_nodelay(true)?;
    let start = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
    let purpose = Purpose::of(start.client_hello().alpn().into_iter().flatten());
    let congested = callers.queue.turn(purpose).await? || flood;
    let tls = start.into_stream(settings).await?;
    let leaf = tls.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let holder = leaf.map(Holder::from_certificate).transpose().map_err(io::Error::other)?;
    let (node, user) = match holder {
        Some(Holder::Node(node)) => (Some(node), None),
        Some(Holder::User(user)) => (None, Some(Arc::new(user))),
        None => (None, None),
    };
    let revoked = node.is_some_and(|node| live.revoked().contains(&node));
    let lasts = leaf.map_or(Duration::ZERO, |leaf| time_left(leaf, &*live.clock()));
    let disconnect = match (node, &user) {
        (Some(node), _) if !revoked => node_disconnect(node, remote, live, lasts, &callers.nodes)?,
        (None, Some(user)) => user_disconnect(user, lasts, &callers.users)?,
        // A removed node is accepted like an anonymous client, so that it can learn of its removal.
        (Some(_), _) | (None, None) => anonymous_disconnect(&callers.anonymous, remote.ip())?,
    };
    let is_known = user.is_some() || (node.is_some() && !revoked);
    let peer = PeerIdentity { node, user, remote, revoked };
    Ok(ServerStream { tls, peer, purpose, congested, disconnect, left: byte_limit(is_known) })
}

/// Limits a node's connections, and closes this one when its certificate expires or the node is
/// revoked, which may already be the case.
fn node_disconnect(
    node: NodeIdentity,
    remote: SocketAddr,
    live: &LiveCredentials,
    lasts: Duration,
    nodes: &Arc<ConnectionLimits<NodeIdentity>>,
) -> io::Result<Disconnect> {
    let place = nodes
        .admit(node, MAX_PER_NODE)
        .ok_or_else(|| io::Error::other("too many connections from one node"))?;
    let revoked = live.revoked().wait_for(node);
    Ok(Disconnect::new(async move {
        let _place = place;
        tokio::select! {
            () = revoked => {
                warn!(%remote, %node, "closed a connection: this identity was revoked");
                io::ErrorKind::ConnectionAborted
            }
            () = tokio::time::sleep(lasts) => {
                info!(%remote, %node, "closed a connection: its certificate expired");
                io::ErrorKind::TimedOut
            }
        }
    }))
}

/// Limits a user's connections, and closes this one when the user's certificate expires. Access is
/// checked for each call instead, so that a removed user gets a clear error.
fn user_disconnect(
    user: &UserProof,
    lasts: Duration,
    users: &Arc<ConnectionLimits<(Name, Option<KeyDigest>)>>,
) -> io::Result<Disconnect> {
    let place = users
        .admit((user.identity.name.clone(), Some(user.key)), MAX_PER_KEY)
        .zip(users.admit((user.identity.name.clone(), None), MAX_PER_USER))
        .ok_or_else(|| io::Error::other("too many connections from one user"))?;
    Ok(Disconnect::new(async move {
        let _place = place;
        tokio::time::sleep(lasts).await;
        io::ErrorKind::TimedOut
    }))
}

/// Limits the connections of clients without a certificate, and their duration.
fn anonymous_disconnect(anonymous: &AnonymousLimits, address: IpAddr) -> io::Result<Disconnect> {
    let crowded = || io::Error::other("too many callers without a certificate");
    let places = anonymous.places.clone();
    let place = places.try_acquire_owned().map_err(|_| crowded())?;
    let permit =
        anonymous.limits.admit(source(address), MAX_ANONYMOUS_PER_SOURCE).ok_or_else(crowded)?;
    Ok(Disconnect::new(async move {
        let _here = (place, permit);
        tokio::time::sleep(ANONYMOUS_LIFETIME).await;
        io::ErrorKind::TimedOut
    }))
}

/// Logs a failed handshake: a rejected certificate as a warning, noise at debug level.
fn report(remote: SocketAddr, error: &io::Error) {
    let tls = error.get_ref().and_then(|e| e.downcast_ref());
    match tls.and_then(PeerCertError::from_tls) {
        Some(refusal) => warn!(%remote, "refused a connection: {refusal}"),
        None => debug!(%remote, %error, "handshake failed"),
    }
}

/// Limits of open connections, by kind of client.
#[derive(Clone, Default)]
struct OpenConnections {
    queue: Arc<HandshakeQueue>,
    nodes: Arc<ConnectionLimits<NodeIdentity>>,
    users: Arc<ConnectionLimits<(Name, Option<KeyDigest>)>>,
    anonymous: Arc<AnonymousLimits>,
}

/// Limits of open connections of clients without a certificate.
struct AnonymousLimits {
    places: Arc<Semaphore>,
    limits: Arc<ConnectionLimits<IpAddr>>,
}

impl Default for AnonymousLimits {
    fn default() -> Self {
        AnonymousLimits { places: Arc::new(Semaphore::new(MAX_ANONYMOUS)), limits: Arc::default() }
    }
}

/// Returns the source that an address counts as.
pub fn source(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V4(address) => address.into(),
        IpAddr::V6(address) => {
            let site = u128::MAX << (128 - SITE_PREFIX);
            Ipv6Addr::from_bits(address.to_bits() & site).into()
        }
    }
}

/// Counts connections by key: unfinished handshakes and anonymous clients by source, the others by
/// node or user.
struct ConnectionLimits<K> {
    counts: Mutex<HashMap<K, usize>>,
}

impl<K> Default for ConnectionLimits<K> {
    fn default() -> Self {
        ConnectionLimits { counts: Mutex::default() }
    }
}

/// A counted connection; dropping it releases the slot.
struct ConnectionPermit<K: Clone + Eq + Hash> {
    limits: Arc<ConnectionLimits<K>>,
    side: K,
}

impl<K: Clone + Eq + Hash> ConnectionLimits<K> {
    /// Admits another connection for a key that has fewer than `max`.
    fn admit(self: &Arc<Self>, key: K, max: usize) -> Option<ConnectionPermit<K>> {
        let mut counts = self.counts.lock();
        let count = counts.entry(key.clone()).or_insert(0);
        if *count >= max {
            return None;
        }
        *count += 1;
        Some(ConnectionPermit { limits: self.clone(), side: key })
    }
}

impl<K: Clone + Eq + Hash> Drop for ConnectionPermit<K> {
    fn drop(&mut self) {
        let mut counts = self.limits.counts.lock();
        if let Some(count) = counts.get_mut(&self.side) {
            *count -= 1;
            if *count == 0 {
                counts.remove(&self.side);
            }
        }
    }
}

/// Returns how much a client may send on its connection. Users send files and the standard input of
/// commands.
fn byte_limit(is_known: bool) -> Option<usize> {
    (!is_known).then_some(ANONYMOUS_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_address_cannot_use_up_the_limit_and_gets_its_permits_back() {
        let limits = Arc::new(ConnectionLimits::default());
        let greedy: IpAddr = [10, 0, 0, 1].into();
        let honest: IpAddr = [10, 0, 0, 2].into();
        let mut taken = Vec::new();
        while let Some(permit) = limits.admit(greedy, 128) {
            taken.push(permit);
        }
        assert_eq!(taken.len(), 128);
        assert!(limits.admit(greedy, FLOOD_PER_SOURCE).is_none());
        assert!(limits.admit(honest, FLOOD_PER_SOURCE).is_some());
        taken.pop();
        assert!(limits.admit(greedy, 128).is_some());
        taken.clear();
        assert!(limits.counts.lock().is_empty());
    }

    #[test]
    fn an_ipv6_64_prefix_is_one_source() {
        let of = |text: &str| source(text.parse().unwrap());
        assert_eq!(of("2001:db8::1"), of("2001:db8::ffff:1"));
        assert_ne!(of("2001:db8::1"), of("2001:db8:0:1::1"));
        assert_eq!(of("::ffff:192.0.2.1"), of("192.0.2.1"));
    }
}
