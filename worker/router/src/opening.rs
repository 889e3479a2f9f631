//! Reads what comes before the first request of a connection: a PROXY header, and the first message of
//! TLS.

use crate::outbox::{Batched, Outbox};
use crate::proxy_protocol;
use crate::proxy_protocol::Received;
use crate::tls::{Hello, read_hello};
use bytes::{Buf, Bytes, BytesMut};
use std::io;
use std::io::IoSlice;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// Most bytes before the first request. A first message of TLS has 2 KiB with the keys of today.
const BYTES_MAX: usize = 16 << 10;
const READ: usize = 4 << 10;

/// A connection at its beginning.
#[derive(Debug)]
pub(crate) struct Opening {
    pub(crate) stream: TcpStream,
    /// What was read, and belongs to what comes next.
    pub(crate) seen: BytesMut,
    /// The client, and the address that it called.
    pub(crate) client: SocketAddr,
    pub(crate) local: SocketAddr,
}

impl Opening {
    pub(crate) fn new(stream: TcpStream, client: SocketAddr) -> io::Result<Self> {
        let local = canonical(stream.local_addr()?);
        Ok(Self { stream, seen: BytesMut::new(), client: canonical(client), local })
    }

    /// Takes the addresses from a PROXY header, if the connection begins with one.
    pub(crate) async fn read_proxy_header(&mut self) -> io::Result<()> {
        loop {
            let received = proxy_protocol::receive(&self.seen);
            match received.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))? {
                Received::Partial => self.read().await?,
                Received::Absent => return Ok(()),
                Received::Header { length, addresses } => {
                    self.seen.advance(length);
                    if let Some((client, local)) = addresses {
                        (self.client, self.local) = (canonical(client), canonical(local));
                    }
                    return Ok(());
                }
            }
        }
    }

    /// Reads the first message of TLS, which stays there for whoever ends TLS.
    pub(crate) async fn read_hello(&mut self) -> io::Result<Hello> {
        loop {
            let hello = read_hello(&self.seen);
            if hello != Hello::Partial {
                return Ok(hello);
            }
            self.read().await?;
        }
    }

    /// Returns the connection as if nothing had been read.
    pub(crate) fn into_io(self, outbox: &Outbox) -> Rewound {
        Rewound { seen: self.seen.freeze(), stream: outbox.attach(self.stream) }
    }

    async fn read(&mut self) -> io::Result<()> {
        if self.seen.len() >= BYTES_MAX {
            return Err(io::ErrorKind::InvalidData.into());
        }
        self.seen.reserve(READ);
        match self.stream.read_buf(&mut self.seen).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }
}

/// A connection whose first bytes were read before.
#[derive(Debug)]
pub(crate) struct Rewound {
    seen: Bytes,
    stream: Batched,
}

impl AsyncRead for Rewound {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.seen.is_empty() {
            return Pin::new(&mut self.stream).poll_read(cx, buf);
        }
        let part = self.seen.len().min(buf.remaining());
        buf.put_slice(&self.seen.split_to(part));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Rewound {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

/// Writes IPv4 addresses as such, which sockets for both families do not.
fn canonical(addr: SocketAddr) -> SocketAddr {
    SocketAddr::new(addr.ip().to_canonical(), addr.port())
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn what_was_seen_is_read_first() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (stream, addr) = listener.accept().await.unwrap();
        let mut opening = Opening::new(stream, addr).unwrap();
        opening.seen.extend_from_slice(b"seen");
        let mut io = opening.into_io(&Outbox::default());
        client.write_all(b", more").await.unwrap();
        drop(client);
        let mut read = Vec::new();
        io.read_to_end(&mut read).await.unwrap();
        assert_eq!(read, b"seen, more");
    }
}
