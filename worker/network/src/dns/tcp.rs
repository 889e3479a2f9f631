//! Serves DNS over TCP: length-prefixed messages (RFC 7766), one after the other on each
//! connection.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::answer::Transport;
use super::quota::{CONNECTIONS, Quota};
use super::server::{Next, Responder};

/// Idle timeout of a connection that neither sends a complete query nor reads a complete response.
/// RFC 7766 s.6.2.3 recommends a few seconds.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// Delay after a failed accept (usually out of descriptors), to avoid a busy loop.
const ERROR_DELAY: Duration = Duration::from_millis(50);

/// Serves until dropped. Connections beyond the task's quota are closed immediately.
pub(super) async fn serve(listener: TcpListener, responder: Arc<Responder>) {
    let mut connections = JoinSet::new();
    let quota = Quota::of(&CONNECTIONS);
    loop {
        let accepted = listener.accept().await;
        while connections.try_join_next().is_some() {}
        match accepted {
            Ok((stream, _)) => {
                let Some(permit) = quota.try_acquire() else { continue };
                let responder = Arc::clone(&responder);
                connections.spawn(async move {
                    if let Err(error) = serve_connection(stream, &responder).await {
                        tracing::debug!(%error, "dns connection ended");
                    }
                    drop(permit);
                });
            }
            Err(error) => {
                tracing::debug!(%error, "dns tcp socket failed to accept");
                sleep(ERROR_DELAY).await;
            }
        }
    }
}

async fn serve_connection(mut stream: TcpStream, responder: &Responder) -> io::Result<()> {
    let mut query = Vec::new();
    let mut out = Vec::new();
    while timeout(IDLE_TIMEOUT, receive(&mut stream, &mut query)).await?? {
        let send = match responder.respond(&query, Transport::Tcp, &mut out) {
            Next::Nothing => false,
            Next::Send => true,
            Next::Forward(pending) => {
                responder.forward(pending, &query, Transport::Tcp, &mut out).await
            }
        };
        // After a message that gets no response, the rest of the stream is assumed to be invalid
        // too.
        if !send {
            return Ok(());
        }
        timeout(IDLE_TIMEOUT, transmit(&mut stream, &out)).await??;
    }
    Ok(())
}

/// Reads the next message; false at the end of the connection.
async fn receive(stream: &mut TcpStream, query: &mut Vec<u8>) -> io::Result<bool> {
    let length = match stream.read_u16().await {
        Ok(length) => length,
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(false),
        Err(error) => return Err(error),
    };
    query.resize(usize::from(length), 0);
    stream.read_exact(query).await?;
    Ok(true)
}

/// Writes the length prefix and the message in one call: some clients fail if they arrive
/// separately.
async fn transmit(stream: &mut TcpStream, message: &[u8]) -> io::Result<()> {
    let length = u16::try_from(message.len()).map_err(io::Error::other)?;
    let mut framed = Vec::with_capacity(message.len() + 2);
    framed.extend_from_slice(&length.to_be_bytes());
    framed.extend_from_slice(message);
    stream.write_all(&framed).await
}
