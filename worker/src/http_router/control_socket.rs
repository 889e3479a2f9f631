//! Exchanges length-prefixed protobuf messages with the router process.

use bytes::{Buf, BytesMut};
use prost::Message;
use std::io;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use weft_proto::assignment::Assignments;
use weft_proto::wire;
use zeroize::Zeroizing;

/// Maximum size of a report in bytes, enough for several hundred thousand problems.
const REPORT_MAX: usize = 64 << 20;
/// Maximum size of the length prefix (a varint) in bytes.
const LENGTH_MAX: usize = 10;

/// The reports of the process.
#[derive(Debug)]
pub(super) struct Reports {
    from: OwnedReadHalf,
    buffer: BytesMut,
}

impl Reports {
    pub(super) fn new(from: OwnedReadHalf) -> Self {
        Self { from, buffer: BytesMut::new() }
    }

    /// Returns the next report; `None` when the process has closed the connection. Cancel-safe.
    pub(super) async fn next(&mut self) -> io::Result<Option<wire::RouterReport>> {
        loop {
            if let Some(report) = take(&mut self.buffer)? {
                return Ok(Some(report));
            }
            if self.from.read_buf(&mut self.buffer).await? == 0 {
                return Ok(None);
            }
        }
    }
}

/// Decodes the next report from the buffer; `None` if it is incomplete.
fn take(buffer: &mut BytesMut) -> io::Result<Option<wire::RouterReport>> {
    let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, error);
    let mut rest = &buffer[..];
    let length = match prost::decode_length_delimiter(&mut rest) {
        Ok(length) => length,
        Err(_) if buffer.len() < LENGTH_MAX => return Ok(None),
        Err(error) => return Err(invalid(error)),
    };
    if length > REPORT_MAX {
        let error = format!("a report of {length} bytes");
        return Err(io::Error::new(io::ErrorKind::InvalidData, error));
    }
    if rest.len() < length {
        return Ok(None);
    }
    buffer.advance(buffer.len() - rest.len());
    let message = buffer.split_to(length);
    wire::RouterReport::decode(message).map(Some).map_err(invalid)
}

/// Sends a snapshot or delta.
pub(super) async fn send(to: &mut OwnedWriteHalf, step: &Assignments) -> io::Result<()> {
    // The buffer contains private keys.
    let message = wire::Assignments::from(step).encode_length_delimited_to_vec();
    to.write_all(&Zeroizing::new(message)).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_are_reassembled_from_any_chunking() {
        let report = |revision| wire::RouterReport { revision, ..wire::RouterReport::default() };
        // An empty report consists of its length prefix only.
        let sent = [report(300), report(0), report(7)];
        let bytes: Vec<u8> =
            sent.iter().flat_map(Message::encode_length_delimited_to_vec).collect();
        let (mut buffer, mut read) = (BytesMut::new(), Vec::new());
        for byte in bytes {
            buffer.extend_from_slice(&[byte]);
            read.extend(take(&mut buffer).unwrap());
        }
        assert_eq!(read, sent);
        assert!(buffer.is_empty());
    }

    #[test]
    fn an_invalid_report_is_an_error() {
        let take = |bytes: &[u8]| take(&mut BytesMut::from(bytes));
        assert!(take(&[0xff; 10]).is_err(), "no length");
        assert!(take(&[0xff, 0xff, 0xff, 0x7f]).is_err(), "too long");
        assert!(take(&[2, 0xff, 0xff]).is_err(), "no message");
        assert_eq!(take(&[0x80]).unwrap(), None);
    }
}
