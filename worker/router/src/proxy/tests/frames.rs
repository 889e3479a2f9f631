//! Speaks raw HTTP/2 frames, to send what no client library would.

use super::rig::Rig;
use std::io;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub(super) const DATA: u8 = 0;
pub(super) const HEADERS: u8 = 1;
pub(super) const RST_STREAM: u8 = 3;
pub(super) const SETTINGS: u8 = 4;
pub(super) const PING: u8 = 6;
pub(super) const GOAWAY: u8 = 7;
pub(super) const CONTINUATION: u8 = 9;

pub(super) const END_STREAM: u8 = 1;
pub(super) const END_HEADERS: u8 = 4;

/// A frame (RFC 9113, 4.1).
pub(super) fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    let head = [&length[1..], &[kind, flags], &stream.to_be_bytes()];
    [&head.concat()[..], payload].concat()
}

/// A header without compression (RFC 7541, 6.2.2).
pub(super) fn header(name: &str, value: &str) -> Vec<u8> {
    let text = |text: &str| {
        let length = u8::try_from(text.len()).unwrap();
        assert!(length < 127, "longer texts need another form");
        [&[length], text.as_bytes()].concat()
    };
    [vec![0], text(name), text(value)].concat()
}

/// The headers of a GET request.
pub(super) fn get_headers(host: &str, path: &str) -> Vec<u8> {
    [
        header(":method", "GET"),
        header(":scheme", "http"),
        header(":path", path),
        header(":authority", host),
    ]
    .concat()
}

/// A raw HTTP/2 connection.
pub(super) struct Frames(TcpStream);

impl Frames {
    pub(super) async fn connect(rig: &Rig) -> Self {
        let mut io = TcpStream::connect(rig.addr).await.unwrap();
        io.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
        io.write_all(&frame(SETTINGS, 0, 0, &[])).await.unwrap();
        Self(io)
    }

    /// Sends frames. The peer may already have closed the connection.
    pub(super) async fn send(&mut self, frames: &[u8]) {
        let _sent = self.0.write_all(frames).await;
    }

    /// Reads the next frame: kind, stream and payload.
    pub(super) async fn next(&mut self) -> io::Result<(u8, u32, Vec<u8>)> {
        let mut head = [0; 9];
        self.0.read_exact(&mut head).await?;
        let [a, b, c, kind, _, stream @ ..] = head;
        let length = u32::from_be_bytes([0, a, b, c]);
        let mut payload = vec![0; usize::try_from(length).unwrap()];
        self.0.read_exact(&mut payload).await?;
        Ok((kind, u32::from_be_bytes(stream), payload))
    }

    /// Reads up to the first frame of a type; `None` if the connection closes before that.
    pub(super) async fn find(&mut self, wanted: u8) -> Option<Vec<u8>> {
        loop {
            let (kind, _, payload) = self.next().await.ok()?;
            if kind == wanted {
                return Some(payload);
            }
        }
    }
}
