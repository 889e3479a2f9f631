//! Replies to UDP datagrams with a short report.

use std::sync::Arc;
use std::time::Duration;

use tokio::net::UdpSocket;
use tokio::time::sleep;

use super::report::{Identity, canonical};

/// Pause after a socket error, to avoid a busy loop.
const ERROR_DELAY: Duration = Duration::from_millis(50);

/// Replies to every datagram until dropped, regardless of its content.
pub(super) async fn udp(socket: UdpSocket, identity: Arc<Identity>) {
    loop {
        let answered = match socket.recv_from(&mut []).await {
            Ok((_, client)) => {
                let page = format!("{identity}client: {}\n", canonical(client));
                socket.send_to(page.as_bytes(), client).await
            }
            Err(error) => Err(error),
        };
        if let Err(error) = answered {
            tracing::debug!(%error, "cannot reply to a datagram");
            sleep(ERROR_DELAY).await;
        }
    }
}
