//! Serves DNS over UDP. Local answers are sent from the receive loop; forwarded queries run
//! concurrently.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::UdpSocket;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::answer::Transport;
use super::server::{Next, Pending, Responder};

/// Largest accepted query, in bytes. Real ones have under 300; the kernel truncates a longer one,
/// which is then rejected as malformed.
const MAX_QUERY_BYTES: usize = 4096;

/// Delay after a socket error, so that a persistent one does not cause a busy loop.
const ERROR_DELAY: Duration = Duration::from_millis(50);

/// Serves until dropped.
pub(super) async fn serve(socket: Arc<UdpSocket>, responder: Arc<Responder>) {
    // Dropping the loop drops its forwards with this set. The responder limits their number and
    // fails excess ones without waiting.
    let mut forwards = JoinSet::new();
    let mut packet = vec![0; MAX_QUERY_BYTES];
    let mut out = Vec::with_capacity(MAX_QUERY_BYTES);
    loop {
        while forwards.try_join_next().is_some() {}
        let (length, client) = match socket.recv_from(&mut packet).await {
            Ok(received) => received,
            Err(error) => {
                tracing::debug!(%error, "dns udp socket failed to receive");
                sleep(ERROR_DELAY).await;
                continue;
            }
        };
        let query = &packet[..length];
        match responder.respond(query, Transport::Udp, &mut out) {
            Next::Nothing => {}
            Next::Send => send(&socket, &out, client).await,
            Next::Forward(pending) => {
                let (socket, responder) = (Arc::clone(&socket), Arc::clone(&responder));
                forwards.spawn(forward(socket, responder, pending, query.to_vec(), client));
            }
        }
    }
}

async fn forward(
    socket: Arc<UdpSocket>,
    responder: Arc<Responder>,
    pending: Pending,
    query: Vec<u8>,
    client: SocketAddr,
) {
    let mut out = Vec::new();
    if responder.forward(pending, &query, Transport::Udp, &mut out).await {
        send(&socket, &out, client).await;
    }
}

async fn send(socket: &UdpSocket, bytes: &[u8], client: SocketAddr) {
    // The client may be gone; otherwise it retries.
    if let Err(error) = socket.send_to(bytes, client).await {
        tracing::debug!(%client, %error, "cannot send dns response");
    }
}
