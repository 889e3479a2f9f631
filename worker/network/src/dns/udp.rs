//! Serves DNS over UDP. Local answers are sent from the receive loop, in batches; forwarded queries
//! run concurrently.

use std::io::ErrorKind;
use std::net::{SocketAddrV4, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use tokio::io::unix::AsyncFd;
use tokio::task::coop::consume_budget;
use tokio::task::{JoinSet, yield_now};
use tokio::time::sleep;

use super::answer::Transport;
use super::datagrams::{BATCH, exchange};
use super::server::{Next, Pending, Responder};

/// Delay after a socket error, so that a persistent one does not cause a busy loop.
const ERROR_DELAY: Duration = Duration::from_millis(50);

/// Serves until dropped, or until the runtime shuts down.
pub(super) async fn serve(socket: Arc<AsyncFd<UdpSocket>>, responder: Arc<Responder>) {
    // Dropping the loop drops its forwards with this set. The responder limits their number.
    let mut forwards = JoinSet::new();
    while let Ok(mut readable) = socket.readable().await {
        while forwards.try_join_next().is_some() {}
        let received = exchange(socket.get_ref(), |query, client, out| {
            match responder.respond(query, Transport::Udp, out) {
                Next::Nothing => false,
                Next::Send => true,
                Next::Forward(pending) => {
                    let (socket, responder) = (Arc::clone(&socket), Arc::clone(&responder));
                    forwards.spawn(forward(socket, responder, pending, query.to_vec(), client));
                    false
                }
            }
        });
        match received {
            // A task that floods its resolver must not keep one of the daemon's threads.
            Ok(BATCH) => yield_now().await,
            Err(error) if error.kind() != ErrorKind::WouldBlock => {
                tracing::debug!(%error, "dns udp socket failed to receive");
                sleep(ERROR_DELAY).await;
            }
            // A shorter batch has emptied the socket.
            Ok(_) | Err(_) => {
                readable.clear_ready();
                consume_budget().await;
            }
        }
    }
}

async fn forward(
    socket: Arc<AsyncFd<UdpSocket>>,
    responder: Arc<Responder>,
    pending: Pending,
    query: Vec<u8>,
    client: SocketAddrV4,
) {
    let mut out = Vec::new();
    // The client may be gone; otherwise it retries.
    if responder.forward(pending, &query, Transport::Udp, &mut out).await
        && let Err(error) = socket.get_ref().send_to(&out, client)
    {
        tracing::debug!(%client, %error, "cannot send dns response");
    }
}
