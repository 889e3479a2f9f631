//! Writes a small gRPC response with one system call.
//!
//! On a stream with vectored writes, h2 flushes after every message of 256 bytes or more, so that
//! the trailers take a second write and wake the client again. On other streams it does so only
//! from 1 KiB.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, BufWriter, ReadBuf};
use tonic::transport::server::Connected;

/// Room for a frame of HTTP/2, which h2 then writes in two parts.
const BUFFER: usize = 32 << 10;

/// A buffered stream without vectored writes.
#[derive(Debug)]
pub(super) struct Connection<S>(BufWriter<S>);

impl<S: AsyncWrite> Connection<S> {
    pub(super) fn new(stream: S) -> Self {
        Connection(BufWriter::with_capacity(BUFFER, stream))
    }
}

impl<S: AsyncWrite + Connected> Connected for Connection<S> {
    type ConnectInfo = S::ConnectInfo;

    fn connect_info(&self) -> S::ConnectInfo {
        self.0.get_ref().connect_info()
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Connection<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buf)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Connection<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::{BodyExt, Empty, Full};
    use hyper::body::Bytes;
    use hyper::service::service_fn;
    use hyper::{client, server};
    use hyper_util::rt::{TokioExecutor, TokioIo};
    use std::convert::Infallible;
    use std::future::ready;
    use std::sync::mpsc;
    use tokio::net::UnixStream;
    use tokio_util::io::InspectWriter;

    const MESSAGE: &[u8] = &[b'm'; 700];

    #[tokio::test]
    async fn a_small_message_and_its_trailers_are_written_together() {
        let (ours, theirs) = UnixStream::pair().unwrap();
        let (record, writes) = mpsc::channel();
        let ours = InspectWriter::new(ours, move |bytes| drop(record.send(bytes.to_vec())));
        let respond = service_fn(async |_| {
            let mut trailers = http::HeaderMap::new();
            tonic::Status::ok("").add_header(&mut trailers).unwrap();
            let body = Full::new(MESSAGE).with_trailers(ready(Some(Ok(trailers))));
            Ok::<_, Infallible>(http::Response::new(body))
        });
        let server = server::conn::http2::Builder::new(TokioExecutor::new());
        tokio::spawn(server.serve_connection(TokioIo::new(Connection::new(ours)), respond));

        let handshake = client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(theirs));
        let (mut client, connection) = handshake.await.unwrap();
        tokio::spawn(connection);
        let request = http::Request::post("http://weft/").body(Empty::<Bytes>::new()).unwrap();
        let body = client.send_request(request).await.unwrap().collect().await.unwrap();
        assert_eq!(body.to_bytes(), MESSAGE);

        let has_message = |write: &Vec<u8>| write.windows(MESSAGE.len()).any(|it| it == MESSAGE);
        let write = writes.try_iter().find(has_message).unwrap();
        assert!(!write.ends_with(MESSAGE), "the trailers came in a write of their own");
    }
}
