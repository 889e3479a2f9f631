//! Reads what precedes the first request on a connection: the PROXY protocol header and the TLS
//! ClientHello.

use crate::proxy_protocol;
use crate::proxy_protocol::Received;
use crate::tls::{Hello, read_hello};
use crate::write_batcher::{Batched, WriteBatcher};
use bytes::{Buf, Bytes, BytesMut};
use std::io;
use std::io::IoSlice;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// Maximum number of bytes to preread. A ClientHello with current key shares is about 2 KiB.
const BYTES_MAX: usize = 16 << 10;
const READ: usize = 4 << 10;

/// A connection in the preread phase.
#[derive(Debug)]
pub(crate) struct Preread {
    pub(crate) stream: TcpStream,
    /// Bytes that were read but belong to the next protocol layer.
    pub(crate) buffered: BytesMut,
    /// The client's address, and the address it connected to.
    pub(crate) client: SocketAddr,
    pub(crate) local: SocketAddr,
}

impl Preread {
    pub(crate) fn new(stream: TcpStream, client: SocketAddr) -> io::Result<Self> {
        let local = canonical(stream.local_addr()?);
        Ok(Self { stream, buffered: BytesMut::new(), client: canonical(client), local })
    }

    /// Takes the addresses from the PROXY header, if the connection starts with one.
    pub(crate) async fn read_proxy_header(&mut self) -> io::Result<()> {
        loop {
            let received = proxy_protocol::receive(&self.buffered);
            match received.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))? {
                Received::Incomplete => self.read().await?,
                Received::Absent => return Ok(()),
                Received::Header { length, addresses } => {
                    self.buffered.advance(length);
                    if let Some((client, local)) = addresses {
                        (self.client, self.local) = (canonical(client), canonical(local));
                    }
                    return Ok(());
                }
            }
        }
    }

    /// Peeks at the ClientHello. It stays buffered for the router or task that terminates TLS.
    pub(crate) async fn read_hello(&mut self) -> io::Result<Hello> {
        loop {
            let hello = read_hello(&self.buffered);
            if hello != Hello::Incomplete {
                return Ok(hello);
            }
            self.read().await?;
        }
    }

    /// Returns a stream that replays the buffered bytes.
    pub(crate) fn into_io(self, batcher: &WriteBatcher) -> Rewind {
        Rewind { buffered: self.buffered.freeze(), stream: batcher.attach(self.stream) }
    }

    async fn read(&mut self) -> io::Result<()> {
        if self.buffered.len() >= BYTES_MAX {
            return Err(io::ErrorKind::InvalidData.into());
        }
        self.buffered.reserve(READ);
        match self.stream.read_buf(&mut self.buffered).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }
}

/// A stream that replays its preread bytes before reading from the socket.
#[derive(Debug)]
pub(crate) struct Rewind {
    buffered: Bytes,
    stream: Batched,
}

impl AsyncRead for Rewind {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.buffered.is_empty() {
            return Pin::new(&mut self.stream).poll_read(cx, buf);
        }
        let part = self.buffered.len().min(buf.remaining());
        buf.put_slice(&self.buffered.split_to(part));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Rewind {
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

/// Converts the IPv4-mapped addresses of dual-stack sockets to plain IPv4.
fn canonical(addr: SocketAddr) -> SocketAddr {
    SocketAddr::new(addr.ip().to_canonical(), addr.port())
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn buffered_bytes_are_read_first() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (stream, addr) = listener.accept().await.unwrap();
        let mut preread = Preread::new(stream, addr).unwrap();
        preread.buffered.extend_from_slice(b"seen");
        let mut io = preread.into_io(&WriteBatcher::default());
        client.write_all(b", more").await.unwrap();
        drop(client);
        let mut read = Vec::new();
        io.read_to_end(&mut read).await.unwrap();
        assert_eq!(read, b"seen, more");
    }
}
