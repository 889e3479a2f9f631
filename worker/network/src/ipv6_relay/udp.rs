//! Relays the datagrams of one UDP port. Each client has its own socket to the task, which tells
//! whom an answer is for.

use std::future::poll_fn;
use std::io;
use std::mem::MaybeUninit;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Weak};
use std::task::{Poll, ready};
use std::time::Duration;

use parking_lot::Mutex;
use socket2::{SockRef, Type};
use tokio::io::ReadBuf;
use tokio::net::UdpSocket;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

use super::udp_clients::{Clients, Flow};
use super::{ERROR_DELAY, bind};

/// No datagram is longer, in bytes: its length field has 16 bits.
const MAX_DATAGRAM: usize = 65_535;

/// How often idle clients are looked for.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(15);

/// The clients of all ports of a relay.
pub(super) type SharedClients = Arc<Mutex<Clients<Upstream>>>;

/// A client's socket to the task.
pub(super) struct Upstream {
    socket: Arc<UdpSocket>,
    _answers: AbortOnDropHandle<()>,
}

pub(super) fn listen(port: u16) -> io::Result<UdpSocket> {
    UdpSocket::from_std(bind(Type::DGRAM, port)?.into())
}

/// Serves until dropped.
pub(super) async fn serve(listener: UdpSocket, to: SocketAddr, clients: SharedClients) {
    let listener = Arc::new(listener);
    loop {
        let received = receive(&listener, |datagram, client| {
            if let Err(error) = forward(datagram, client, to, &listener, &clients) {
                tracing::debug!(%client, %to, %error, "dropped a datagram of an IPv6 client");
            }
        });
        if let Err(error) = received.await {
            tracing::debug!(%to, %error, "failed to receive from IPv6 clients");
            sleep(ERROR_DELAY).await;
        }
    }
}

/// Forgets idle clients until dropped.
pub(super) async fn expire_idle(clients: SharedClients) {
    loop {
        sleep(EXPIRY_INTERVAL).await;
        clients.lock().expire(Instant::now());
    }
}

fn forward(
    datagram: &[u8],
    client: SocketAddr,
    to: SocketAddr,
    listener: &Arc<UdpSocket>,
    clients: &SharedClients,
) -> io::Result<()> {
    let (flow, now) = (Flow { client, port: to.port() }, Instant::now());
    if let Some(upstream) = clients.lock().touch(flow, now) {
        return send(&upstream.socket, datagram);
    }
    let socket = Arc::new(connect(to)?);
    send(&socket, datagram)?;
    let answers =
        answer(Arc::clone(&socket), Arc::downgrade(listener), flow, Arc::downgrade(clients));
    let upstream = Upstream { socket, _answers: AbortOnDropHandle::new(tokio::spawn(answers)) };
    clients.lock().insert(flow, upstream, now);
    Ok(())
}

fn connect(to: SocketAddr) -> io::Result<UdpSocket> {
    let socket = std::net::UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.connect(to)?;
    socket.set_nonblocking(true)?;
    UdpSocket::from_std(socket)
}

/// Sends at once or not at all, as a router with a full queue does.
fn send(socket: &UdpSocket, datagram: &[u8]) -> io::Result<()> {
    let socket = SockRef::from(socket);
    // The first attempt may only report that an earlier datagram was refused.
    socket.send(datagram).or_else(|_| socket.send(datagram)).map(drop)
}

/// Passes the task's datagrams on to the client.
async fn answer(
    upstream: Arc<UdpSocket>,
    listener: Weak<UdpSocket>,
    flow: Flow,
    clients: Weak<Mutex<Clients<Upstream>>>,
) {
    loop {
        let received = receive(&upstream, |datagram, _| {
            let (Some(listener), Some(clients)) = (listener.upgrade(), clients.upgrade()) else {
                return;
            };
            clients.lock().touch(flow, Instant::now());
            if let Err(error) = SockRef::from(&*listener).send_to(datagram, &flow.client.into()) {
                tracing::debug!(?flow, %error, "dropped a datagram for an IPv6 client");
            }
        });
        if let Err(error) = received.await {
            tracing::debug!(?flow, %error, "failed to receive for an IPv6 client");
            sleep(ERROR_DELAY).await;
        }
    }
}

/// Hands the next datagram to `handle`. It is on the stack, so a waiting socket needs no buffer.
async fn receive(socket: &UdpSocket, mut handle: impl FnMut(&[u8], SocketAddr)) -> io::Result<()> {
    poll_fn(|context| {
        let mut space = [MaybeUninit::<u8>::uninit(); MAX_DATAGRAM];
        let mut buffer = ReadBuf::uninit(&mut space);
        let sender = ready!(socket.poll_recv_from(context, &mut buffer))?;
        handle(buffer.filled(), sender);
        Poll::Ready(Ok(()))
    })
    .await
}
