//! Connects the two nodes of a job through a manager, and defines what they say to each other.

use crate::agent::status_message;
use crate::volume_jobs::JobSetting;
use crate::volume_jobs::job::{Job, Order};
use bytes::{Buf, Bytes, BytesMut};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::io;
use std::io::{Read, Write};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use weft_proto::time::Timestamp;
use weft_proto::wire::RelayFrame;

const FRAME_BYTES: usize = 256 << 10;
/// Frames that wait for the connection.
const QUEUED_FRAMES: usize = 4;
const MAX_MESSAGE_BYTES: u32 = 1 << 20;
/// Pause before a link that broke is opened again.
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(500);

/// What the sender asks. The receiver answers each with a list of numbers.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// Answered with the token of each volume's copy; 0 if that is incomplete.
    Hello(Vec<Offer>),
    /// Answered after a stream with the manifest of the copy that has this index.
    Describe(usize),
    /// Followed by a pass for the copy that has this index, and answered once that is synced.
    Pass(usize),
    /// Answered once the copies are complete and durable, with the digest of each one's listing.
    Commit { token: u64, at: Timestamp, digests: Vec<u64> },
}

/// A volume that is about to be sent.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Offer {
    pub(super) of_process: bool,
    pub(super) lineage: u64,
    /// What it needs on disk.
    pub(super) bytes: u64,
}

/// A stream of bytes to the other node, and one from it.
pub(super) struct Connection {
    to: mpsc::Sender<RelayFrame>,
    from: Streaming<RelayFrame>,
}

/// The error of a link, after which both sides connect again.
fn broken(why: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionAborted, why.into())
}

pub(super) fn is_broken(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::ConnectionAborted
}

impl Connection {
    /// Waits for the other node. The job's worker connects, and its peer accepts.
    pub(super) async fn open(setting: &JobSetting, order: &Order) -> io::Result<Self> {
        let relay = order.relay.ok_or_else(|| broken("no manager is ready"))?;
        let (to, queue) = mpsc::channel(QUEUED_FRAMES);
        let accept = order.job.worker() != Some(setting.me);
        let first = RelayFrame { job_id: order.job.id.to_string(), accept, data: Bytes::new() };
        to.send(first).await.map_err(|error| broken(error.to_string()))?;
        let from = setting.managers.connect(relay).relay(ReceiverStream::new(queue)).await;
        let from = from.map_err(|status| broken(status_message(&status)))?.into_inner();
        Ok(Connection { to, from })
    }

    /// Copies between the other node and a local stream, until either ends.
    pub(super) async fn splice(mut self, local: impl AsyncRead + AsyncWrite) -> io::Result<()> {
        let (mut reader, mut writer) = tokio::io::split(local);
        let outward = async move {
            let mut buffer = BytesMut::with_capacity(FRAME_BYTES);
            while reader.read_buf(&mut buffer).await? > 0 {
                let frame = RelayFrame { data: buffer.split().freeze(), ..RelayFrame::default() };
                self.to.send(frame).await.map_err(|error| broken(error.to_string()))?;
                buffer.reserve(FRAME_BYTES);
            }
            Ok::<_, io::Error>(())
        };
        let inward = async {
            while let Some(frame) = self.from.message().await.map_err(io::Error::other)? {
                writer.write_all(&frame.data).await?;
            }
            writer.shutdown().await
        };
        tokio::try_join!(outward, inward).map(drop)
    }
}

/// A [`Connection`] for a job's thread. What is written is sent by a flush or a read.
pub(super) struct Link<'a> {
    job: &'a Job,
    connection: Connection,
    received: Bytes,
    unsent: BytesMut,
}

impl<'a> Link<'a> {
    pub(super) fn open(job: &'a Job) -> io::Result<Self> {
        let connection = job.wait(Connection::open(&job.setting, &job.order()))??;
        Ok(Link { job, connection, received: Bytes::new(), unsent: BytesMut::new() })
    }

    pub(super) fn send(&mut self, message: &impl Serialize) -> io::Result<()> {
        let bytes = serde_json::to_vec(message)?;
        self.write_all(&u32::try_from(bytes.len()).unwrap_or(u32::MAX).to_le_bytes())?;
        self.write_all(&bytes)
    }

    pub(super) fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut length = [0; 4];
        self.read_exact(&mut length)?;
        let mut bytes = Vec::new();
        self.take(u32::from_le_bytes(length).min(MAX_MESSAGE_BYTES).into())
            .read_to_end(&mut bytes)?;
        Ok(serde_json::from_slice(&bytes)?)
    }

    /// Reads the answer to the last request.
    pub(super) fn answer(&mut self) -> io::Result<Vec<u64>> {
        self.receive()
    }
}

impl Read for Link<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.flush()?;
        while self.received.is_empty() {
            let frame = self.job.wait(self.connection.from.message())?;
            let frame = frame.map_err(|status| broken(status_message(&status)))?;
            self.received = frame.ok_or_else(|| broken("the other node has disconnected"))?.data;
        }
        let count = buffer.len().min(self.received.len());
        self.received.copy_to_slice(&mut buffer[..count]);
        Ok(count)
    }
}

impl Write for Link<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = bytes.len().min(FRAME_BYTES);
        self.unsent.extend_from_slice(&bytes[..count]);
        if self.unsent.len() >= FRAME_BYTES {
            self.flush()?;
        }
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.unsent.is_empty() {
            return Ok(());
        }
        let frame = RelayFrame { data: self.unsent.split().freeze(), ..RelayFrame::default() };
        let sent = self.job.wait(self.connection.to.send(frame))?;
        sent.map_err(|_| broken("the other node has disconnected"))
    }
}
