//! Communicates with the node's daemon over the control socket.
//!
//! The daemon sends `Assignments` and the router responds with `RouterReport`. Messages are
//! protobuf, each prefixed with its length as a varint.

use prost::Message;
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;
use tracing::{info, warn};
use weft_proto::assignment::Assignments;
use weft_proto::wire;
use zeroize::Zeroizing;

/// Maximum message size in bytes: enough for thousands of services, each with a certificate.
const MESSAGE_MAX: u64 = 256 << 20;
/// Number of unread reports after which the daemon is disconnected.
const UNREAD_MAX: usize = 64;

/// A connection to the daemon.
#[derive(Debug)]
pub(crate) struct Daemon {
    updates: mpsc::Receiver<Assignments>,
    reports: mpsc::Sender<wire::RouterReport>,
    connection: AbortOnDropHandle<()>,
}

impl Daemon {
    pub(crate) fn new(stream: UnixStream) -> Self {
        let (received, updates) = mpsc::channel(1);
        let (reports, unsent) = mpsc::channel(UNREAD_MAX);
        let connection = async move {
            let (read, write) = stream.into_split();
            let ended = tokio::select! {
                ended = receive(BufReader::new(read), received) => ended,
                ended = send(write, unsent) => ended,
            };
            match ended {
                Ok(()) => info!("the daemon disconnected"),
                Err(error) => warn!(%error, "lost the connection to the daemon"),
            }
        };
        Self { updates, reports, connection: AbortOnDropHandle::new(tokio::spawn(connection)) }
    }

    /// Returns the next update; `None` when the daemon has disconnected.
    pub(crate) async fn next(&mut self) -> Option<Assignments> {
        self.updates.recv().await
    }

    /// Sends a report. Returns false if the daemon has stopped reading reports.
    pub(crate) fn report(&self, report: wire::RouterReport) -> bool {
        self.reports.try_send(report).is_ok()
    }

    /// Disconnects once all queued reports are sent.
    pub(crate) async fn disconnect(self) {
        drop(self.reports);
        // The task finishes after the last report, unless the connection has already failed.
        let _ = self.connection.await;
    }
}

async fn receive(
    mut from: impl AsyncRead + Unpin,
    updates: mpsc::Sender<Assignments>,
) -> io::Result<()> {
    while let Some(bytes) = read_frame(&mut from).await? {
        let invalid = |error: &dyn std::error::Error| {
            io::Error::new(io::ErrorKind::InvalidData, error.to_string())
        };
        let update = wire::Assignments::decode(bytes.as_slice()).map_err(|e| invalid(&e))?;
        let update = Assignments::try_from(update).map_err(|e| invalid(&e))?;
        if updates.send(update).await.is_err() {
            break;
        }
    }
    Ok(())
}

async fn send(
    mut to: impl AsyncWrite + Unpin,
    mut reports: mpsc::Receiver<wire::RouterReport>,
) -> io::Result<()> {
    while let Some(report) = reports.recv().await {
        to.write_all(&report.encode_length_delimited_to_vec()).await?;
    }
    to.shutdown().await
}

/// Reads the next message; `None` at the end of the stream. The buffer is wiped, since private keys
/// pass through it.
pub(crate) async fn read_frame(
    from: &mut (impl AsyncRead + Unpin),
) -> io::Result<Option<Zeroizing<Vec<u8>>>> {
    let mut length = 0;
    for shift in (0..64).step_by(7) {
        let mut byte = [0];
        if from.read(&mut byte).await? == 0 {
            return match shift {
                0 => Ok(None),
                _ => Err(io::ErrorKind::UnexpectedEof.into()),
            };
        }
        let [byte] = byte;
        length |= u64::from(byte & 0x7f) << shift;
        if length > MESSAGE_MAX {
            break;
        }
        if byte & 0x80 == 0 {
            let length = usize::try_from(length).map_err(io::Error::other)?;
            let mut message = Zeroizing::new(vec![0; length]);
            from.read_exact(&mut message).await?;
            return Ok(Some(message));
        }
    }
    Err(io::Error::new(io::ErrorKind::InvalidData, "the message from the daemon is too large"))
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn read(bytes: &[u8]) -> io::Result<Option<Vec<u8>>> {
        let mut bytes = bytes;
        Ok(read_frame(&mut bytes).await?.map(|read| read.to_vec()))
    }

    #[tokio::test]
    async fn messages_are_length_prefixed() {
        let report = wire::RouterReport {
            revision: 7,
            ports: vec![wire::RouterPort::default(); 200],
            ..Default::default()
        };
        let bytes = report.encode_length_delimited_to_vec();
        let read_back = read(&bytes).await.unwrap().unwrap();
        assert_eq!(wire::RouterReport::decode(&*read_back).unwrap(), report);
        assert_eq!(read(&[0]).await.unwrap(), Some(vec![]));
        assert_eq!(read(&[]).await.unwrap(), None);
    }

    #[tokio::test]
    async fn a_truncated_or_oversized_message_is_an_error() {
        for damaged in [&[0x80][..], &[2, 1], &[0xff; 9], b"GET / HTTP/1.1\r\n\r\n"] {
            assert!(read(damaged).await.is_err(), "{damaged:?}");
        }
    }

    #[tokio::test]
    async fn an_invalid_message_closes_the_connection() {
        let (mut here, there) = UnixStream::pair().unwrap();
        let mut daemon = Daemon::new(there);
        here.write_all(&[3, 0xff, 0xff, 0xff]).await.unwrap();
        assert_eq!(daemon.next().await, None);
        assert_eq!(here.read(&mut [0]).await.unwrap(), 0);
    }

    #[tokio::test]
    async fn the_last_report_is_sent_before_disconnecting() {
        let (mut here, there) = UnixStream::pair().unwrap();
        let daemon = Daemon::new(there);
        assert!(daemon.report(wire::RouterReport { revision: 3, ..Default::default() }));
        daemon.disconnect().await;
        let mut bytes = Vec::new();
        here.read_to_end(&mut bytes).await.unwrap();
        let last = wire::RouterReport::decode_length_delimited(&*bytes).unwrap();
        assert_eq!(last.revision, 3);
    }
}
