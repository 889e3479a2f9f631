//! Reads a session's messages with little memory and time: only the fields that a simulated agent
//! acts on, and without tonic's buffer, which would stay as large as the snapshot.

use anyhow::{Context, bail};
use bytes::{Buf, BufMut, Bytes};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use prost::Message;
use tokio::sync::mpsc;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Status;
use tonic::body::Body;
use tonic::transport::Channel;
use tower::ServiceExt;
use weft_proto::wire;
use weft_proto::wire::agent_message::Kind as Up;

/// Length of gRPC's prefix: a flag for compression, and the length of the message.
const PREFIX: usize = 5;

/// Part of [`wire::ManagerMessage`].
#[derive(Message)]
pub(super) struct ManagerMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) welcome: Option<wire::Welcome>,
    #[prost(message, optional, tag = "2")]
    pub(super) assignments: Option<Assignments>,
    #[prost(message, optional, tag = "40")]
    pub(super) move_to: Option<wire::Move>,
}

/// Part of [`wire::Assignments`].
#[derive(Message)]
pub(super) struct Assignments {
    #[prost(uint64, tag = "1")]
    pub(super) revision: u64,
    #[prost(bool, tag = "2")]
    pub(super) snapshot: bool,
    #[prost(bytes = "bytes", repeated, tag = "3")]
    pub(super) upserts: Vec<Bytes>,
    #[prost(message, repeated, tag = "4")]
    pub(super) removals: Vec<wire::AssignmentKey>,
    #[prost(string, repeated, tag = "480")]
    pub(super) kept_sections: Vec<String>,
    #[prost(bytes = "bytes", repeated, tag = "481")]
    pub(super) backends: Vec<Bytes>,
}

/// Part of [`wire::BackendChanges`].
#[derive(Message)]
pub(super) struct BackendChanges {
    #[prost(message, optional, tag = "1")]
    pub(super) key: Option<wire::AssignmentKey>,
}

/// A [`wire::TunnelRecord`] without its keys.
#[derive(Hash, Message)]
pub(super) struct Tunnel {
    #[prost(bytes = "bytes", tag = "1")]
    node_id: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    public_key: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    data_addr: Bytes,
}

/// Part of [`wire::Assignment`].
#[derive(Message)]
pub(super) struct Assignment {
    #[prost(message, optional, boxed, tag = "1")]
    pub(super) task: Option<Box<Task>>,
    #[prost(message, optional, tag = "3")]
    pub(super) endpoint: Option<Endpoint>,
    #[prost(message, optional, tag = "5")]
    pub(super) published: Option<Published>,
    #[prost(message, optional, tag = "30")]
    pub(super) tunnel: Option<Tunnel>,
    #[prost(message, optional, tag = "31")]
    pub(super) epochs: Option<wire::EpochsRecord>,
}

/// Part of [`wire::Task`].
#[derive(Message)]
pub(super) struct Task {
    #[prost(string, tag = "2")]
    pub(super) id: String,
    #[prost(message, optional, tag = "8")]
    pub(super) status: Option<wire::TaskStatus>,
    #[prost(uint32, tag = "9")]
    pub(super) desired_state: u32,
    #[prost(bool, tag = "13")]
    pub(super) released: bool,
}

/// Part of [`wire::EndpointRecord`].
#[derive(Message)]
pub(super) struct Endpoint {
    #[prost(bytes = "bytes", tag = "4")]
    pub(super) name: Bytes,
    #[prost(bool, tag = "8")]
    pub(super) ready: bool,
}

/// Part of [`wire::PublishedRecord`].
#[derive(Message)]
pub(super) struct Published {
    #[prost(uint32, tag = "2")]
    pub(super) port: u32,
}

/// An open session.
pub(super) struct Stream {
    up: mpsc::UnboundedSender<Up>,
    down: Body,
    /// Received, and not yet part of `message`.
    chunk: Bytes,
    /// The next message so far, with its prefix.
    message: Vec<u8>,
}

impl Stream {
    /// Calls `Session`, beginning with these messages.
    pub(super) async fn open(channel: Channel, first: [Up; 2]) -> anyhow::Result<Stream> {
        let (up, queue) = mpsc::unbounded_channel();
        let messages = tokio_stream::iter(first).chain(UnboundedReceiverStream::new(queue));
        let frames = messages.map(|kind| Ok::<_, Status>(Frame::data(framed(kind))));
        let request = http::Request::post("/weft.v1.Dispatcher/Session")
            .version(http::Version::HTTP_2)
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(Body::new(StreamBody::new(frames)))?;
        let response = channel.oneshot(request).await?;
        if let Some(status) = Status::from_header_map(response.headers()) {
            return Err(status.into());
        }
        Ok(Stream { up, down: response.into_body(), chunk: Bytes::new(), message: Vec::new() })
    }

    pub(super) fn send(&self, kind: Up) {
        // Reading shows that the session has ended.
        let _ = self.up.send(kind);
    }

    /// Returns the next message and its size. Cancel-safe.
    pub(super) async fn next(&mut self) -> anyhow::Result<(ManagerMessage, usize)> {
        loop {
            let length = self.message.get(1..PREFIX).map(|mut length| length.get_u32() as usize);
            let size = PREFIX + length.unwrap_or(0);
            let missing = size - self.message.len();
            if missing == 0 {
                let message = Bytes::from(std::mem::take(&mut self.message)).slice(PREFIX..);
                return Ok((ManagerMessage::decode(message)?, size));
            }
            if self.chunk.is_empty() {
                let frame = self.down.frame().await.context("the manager ended the session")??;
                match frame.into_data() {
                    Ok(chunk) => self.chunk = chunk,
                    Err(end) => bail!("{:?}", end.trailers_ref().and_then(Status::from_header_map)),
                }
            }
            self.message.reserve_exact(missing);
            self.message.extend_from_slice(&self.chunk.split_to(missing.min(self.chunk.len())));
        }
    }
}

fn framed(kind: Up) -> Bytes {
    let message = wire::AgentMessage { kind: Some(kind) }.encode_to_vec();
    let mut framed = vec![0];
    framed.put_u32(u32::try_from(message.len()).unwrap_or(u32::MAX));
    framed.extend(message);
    framed.into()
}
