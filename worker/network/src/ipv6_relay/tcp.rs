//! Relays the connections of one TCP port.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive, Type};
use tokio::io::{AsyncWriteExt, Interest, copy};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Barrier;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::{ERROR_DELAY, bind};
use crate::dns::quota::{Limit, Quota};

/// Each connection takes two descriptors and 16 KiB of buffers. Those beyond the limit are reset.
pub(super) static CONNECTIONS: Limit = Limit::new(1_024, 8_192);

/// Connections that wait to be accepted: as many as a relay admits.
const BACKLOG: i32 = 1_024;

/// The task is on this node, so it has not answered by then only if it drops the packets.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);

/// With Linux's nine probes, a dead peer is noticed after 195 seconds.
const KEEPALIVE: TcpKeepalive =
    TcpKeepalive::new().with_time(Duration::from_secs(60)).with_interval(Duration::from_secs(15));

pub(super) fn listen(port: u16) -> io::Result<TcpListener> {
    let socket = bind(Type::STREAM, port)?;
    socket.listen(BACKLOG)?;
    TcpListener::from_std(socket.into())
}

/// Serves until dropped, which also resets the connections.
pub(super) async fn serve(listener: TcpListener, to: SocketAddr, quota: Arc<Quota>) {
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            Some(_) = connections.join_next() => continue,
        };
        match accepted.and_then(|(client, _)| prepare(client)) {
            Ok(client) => {
                let Some(permit) = quota.try_acquire() else { continue };
                connections.spawn(async move {
                    if let Err(error) = relay(client, to).await {
                        tracing::debug!(%to, %error, "connection of an IPv6 client failed");
                    }
                    drop(permit);
                });
            }
            Err(error) => {
                tracing::debug!(%to, %error, "failed to accept an IPv6 client");
                sleep(ERROR_DELAY).await;
            }
        }
    }
}

/// From here on, closing the stream resets it. So a transfer that is cut short never looks
/// complete, and no closed socket lingers in the namespace.
fn prepare(stream: TcpStream) -> io::Result<TcpStream> {
    let socket = SockRef::from(&stream);
    socket.set_linger(Some(Duration::ZERO))?;
    socket.set_tcp_keepalive(&KEEPALIVE)?;
    // Both ends decide for themselves when to send.
    stream.set_nodelay(true)?;
    Ok(stream)
}

async fn relay(mut client: TcpStream, to: SocketAddr) -> io::Result<()> {
    let mut task = prepare(timeout(CONNECT_TIMEOUT, TcpStream::connect(to)).await??)?;
    let (from_client, to_client) = client.split();
    let (from_task, to_task) = task.split();
    let both_ended = Barrier::new(2);
    tokio::try_join!(
        pass_on(from_client, to_task, &both_ended),
        pass_on(from_task, to_client, &both_ended),
    )?;
    // The kernel still has to deliver the last bytes.
    SockRef::from(&client).set_linger(None)?;
    SockRef::from(&task).set_linger(None)
}

/// Copies one direction, and then its end.
async fn pass_on(
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    both_ended: &Barrier,
) -> io::Result<()> {
    copy(&mut from, &mut to).await?;
    to.shutdown().await?;
    // Nothing reads from this peer any more, so its reset or death would go unnoticed.
    tokio::select! {
        biased;
        _ = both_ended.wait() => Ok(()),
        _ = from.ready(Interest::ERROR) => Err(io::ErrorKind::ConnectionReset.into()),
    }
}
