//! Speaks with the node's daemon over the control socket.
//!
//! The daemon sends `Assignments`, the router answers with `RouterReport`. Each message is in the
//! protobuf format, after its length as a varint.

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

/// Largest message in bytes: thousands of services, each with a certificate.
const MESSAGE_MAX: u64 = 256 << 20;
/// Reports that wait for a daemon to read them, before it is disconnected.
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
                Err(error) => warn!(%error, "the connection to the daemon broke"),
            }
        };
        Self { updates, reports, connection: AbortOnDropHandle::new(tokio::spawn(connection)) }
    }

    /// Returns the next update; `None` when the daemon has disconnected.
    pub(crate) async fn next(&mut self) -> Option<Assignments> {
        self.updates.recv().await
    }

    /// Sends a report. Returns false if the daemon does not read them.
    pub(crate) fn report(&self, report: wire::RouterReport) -> bool {
        self.reports.try_send(report).is_ok()
    }

    /// Disconnects after the last report.
    pub(crate) async fn disconnect(self) {
        drop(self.reports);
        // It ends with the last report, or was broken before.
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
    Err(io::Error::new(
        io::ErrorKind::InvalidData,
        "a message is longer than any that a daemon sends",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn read(bytes: &[u8]) -> io::Result<Option<Vec<u8>>> {
        let mut bytes = bytes;
        Ok(read_frame(&mut bytes).await?.map(|read| read.to_vec()))
    }

    #[tokio::test]
    async fn a_message_comes_after_its_length() {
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
    async fn a_message_that_is_cut_off_or_too_long_is_an_error() {
        for damaged in [&[0x80][..], &[2, 1], &[0xff; 9], b"GET / HTTP/1.1\r\n\r\n"] {
            assert!(read(damaged).await.is_err(), "{damaged:?}");
        }
    }

    #[tokio::test]
    async fn a_foreign_message_ends_the_connection() {
        let (mut here, there) = UnixStream::pair().unwrap();
        let mut daemon = Daemon::new(there);
        here.write_all(&[3, 0xff, 0xff, 0xff]).await.unwrap();
        assert_eq!(daemon.next().await, None);
        assert_eq!(here.read(&mut [0]).await.unwrap(), 0);
    }

    #[tokio::test]
    async fn the_last_report_arrives_before_the_end() {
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
