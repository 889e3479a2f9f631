//! Connects to a server in this process on behalf of a peer whose certificate was verified on
//! another port.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf};
use tonic::transport::Channel;
use tonic::transport::server::Connected;

use crate::PeerIdentity;

/// Buffer size for each direction, in bytes.
const BUFFER: usize = 64 << 10;

/// The server's end of a connection.
#[derive(Debug)]
pub struct InProcessStream {
    stream: DuplexStream,
    peer: PeerIdentity,
}

/// Returns a channel whose calls come from `peer`. `serve` gets the server's end of each
/// connection.
pub fn channel_as(
    peer: PeerIdentity,
    serve: impl Fn(InProcessStream) + Send + Sync + 'static,
) -> Channel {
    let connector = tower::service_fn(move |_| {
        let (near, stream) = tokio::io::duplex(BUFFER);
        let peer = peer.clone();
        serve(InProcessStream { stream, peer });
        async { Ok::<_, io::Error>(TokioIo::new(near)) }
    });
    // Never resolved: the connector ignores the URI.
    weft_proto::http2::endpoint().connect_with_connector_lazy(connector)
}

impl Connected for InProcessStream {
    type ConnectInfo = PeerIdentity;

    fn connect_info(&self) -> PeerIdentity {
        self.peer.clone()
    }
}

impl AsyncRead for InProcessStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for InProcessStream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().stream).poll_write(context, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(context)
    }
}
