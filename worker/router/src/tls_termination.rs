//! Terminates TLS for routes whose tasks speak another protocol than HTTP.

use crate::tls::ACME_TLS;
use rustls::ServerConfig;
use rustls::server::Acceptor;
use std::cell::Cell;
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::Instant;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;

/// Maximum number of bytes copied per read: one TLS record.
const CHUNK: usize = 16 << 10;

/// Completes a handshake; `None` if it was an ACME validation, which ends there.
pub(crate) async fn accept<I: AsyncRead + AsyncWrite + Unpin>(
    io: I,
    config: &Arc<ServerConfig>,
) -> io::Result<Option<TlsStream<I>>> {
    let start = LazyConfigAcceptor::new(Acceptor::default(), io).await?;
    // The router does not know what the tasks speak. gRPC and PostgreSQL clients require that their
    // protocol is confirmed, and of the versions of HTTP, every server has the older one.
    let offered: Vec<Vec<u8>> =
        start.client_hello().alpn().into_iter().flatten().map(<[u8]>::to_vec).collect();
    let mut config = ServerConfig::clone(config);
    config.alpn_protocols = match offered.iter().find(|name| *name == b"http/1.1") {
        Some(http1) => vec![http1.clone()],
        None => offered,
    };
    let stream = start.into_stream(Arc::new(config)).await?;
    Ok((stream.get_ref().1.alpn_protocol() != Some(ACME_TLS)).then_some(stream))
}

/// Copies one direction until EOF, and then shuts down the writer. Notes the time of each progress.
pub(crate) async fn copy(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    last: &Cell<Instant>,
) -> io::Result<u64> {
    let mut chunk = vec![0; CHUNK];
    let mut passed = 0;
    loop {
        let read = match from.read(&mut chunk).await {
            // Many clients close without TLS's own notification.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => 0,
            read => read?,
        };
        if read == 0 {
            to.shutdown().await?;
            return Ok(passed);
        }
        to.write_all(chunk.get(..read).unwrap_or_default()).await?;
        to.flush().await?;
        last.set(Instant::now());
        passed += read as u64;
    }
}
