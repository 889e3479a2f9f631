//! Reads chunks of bytes from pipes, terminals and connections.

use bytes::{BufMut, Bytes, BytesMut};
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt};
use weft_proto::access::CHUNK;

/// Minimum spare capacity for a read. With less, a new buffer is allocated.
const MIN_CAPACITY: usize = CHUNK / 4;

/// A stream with a buffer for its next chunk.
#[derive(Debug)]
pub(crate) struct ByteSource<R> {
    pub(crate) stream: R,
    buffer: BytesMut,
}

impl<R: AsyncRead + Unpin> ByteSource<R> {
    pub(crate) fn new(stream: R) -> Self {
        let buffer = BytesMut::new();
        Self { stream, buffer }
    }

    /// Reads the next chunk, of at most [`CHUNK`] bytes; `None` at the end. Cancel-safe.
    pub(crate) async fn read(&mut self) -> io::Result<Option<Bytes>> {
        if self.buffer.capacity() < MIN_CAPACITY {
            self.buffer.reserve(CHUNK);
        }
        let capacity = self.buffer.capacity().min(CHUNK);
        let mut limited = (&mut self.buffer).limit(capacity);
        let count = self.stream.read_buf(&mut limited).await?;
        Ok((count > 0).then(|| self.buffer.split().freeze()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn all_bytes_arrive_in_chunks_of_the_permitted_size() {
        let bytes: Vec<u8> = (0..=250).cycle().take(3 * CHUNK + 5).collect();
        let mut source = ByteSource::new(bytes.as_slice());
        let mut read = Vec::new();
        while let Some(chunk) = source.read().await.unwrap() {
            assert!(!chunk.is_empty() && chunk.len() <= CHUNK);
            read.extend_from_slice(&chunk);
        }
        assert_eq!(read, bytes);
    }
}
