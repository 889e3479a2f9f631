//! Opens a stream into a task through a manager, and relays data between it and local streams.

use crate::{Client, RequestError};
use std::io;
use std::pin::pin;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use weft_proto::access::{AccessOperation, CHUNK, FRAMES, Taken, WINDOW};
use weft_proto::send_queue::{Packing, SendQueue};
use weft_proto::wire;
use weft_proto::wire::access_frame::Kind;
use weft_proto::wire::{AccessEnded, AccessFrame};

/// An open stream into a task. Dropping it terminates whatever it started there.
#[derive(Debug)]
pub struct TaskStream {
    to_task: mpsc::Sender<AccessFrame>,
    from_task: Streaming<AccessFrame>,
    /// The first frame from the task's node.
    pub begun: wire::AccessBegun,
}

/// A stream into a task could not be opened, or broke.
#[derive(Debug, thiserror::Error)]
pub enum StreamError {
    /// The manager rejected the request, or the connection was lost.
    #[error(transparent)]
    Request(#[from] RequestError),
    /// The task's node could not carry out the request.
    #[error("{}", .0.message)]
    Refused(AccessEnded),
    /// A local read or write failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl TaskStream {
    /// Opens a stream into a task, and waits until the command is running or data can flow.
    pub async fn open(
        client: &Client,
        target: &str,
        order: &AccessOperation,
    ) -> Result<TaskStream, StreamError> {
        let (to_task, queue) = mpsc::channel(FRAMES);
        let start =
            Kind::Start(wire::AccessStart { target: target.to_owned(), kind: Some(order.into()) });
        // The queue is empty, so this cannot fail.
        let _ = to_task.try_send(start.into());
        let response = client.control().access(ReceiverStream::new(queue)).await;
        let mut from_task = response.map_err(RequestError::from)?.into_inner();
        let first = from_task.message().await.map_err(RequestError::from)?;
        match first.and_then(|frame| frame.kind) {
            Some(Kind::Begun(begun)) => Ok(TaskStream { to_task, from_task, begun }),
            Some(Kind::Ended(ended)) => Err(StreamError::Refused(ended)),
            Some(_) | None => Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()),
        }
    }

    /// Returns the frames to and from the task, for a caller that relays them itself.
    pub fn into_frames(self) -> (mpsc::Sender<AccessFrame>, Streaming<AccessFrame>) {
        (self.to_task, self.from_task)
    }

    /// Waits until the stream is closed by the other side.
    pub async fn ended(&mut self) -> StreamError {
        loop {
            match self.from_task.message().await {
                Ok(Some(_)) => {}
                Ok(None) => return io::Error::from(io::ErrorKind::UnexpectedEof).into(),
                Err(status) => return RequestError::from(status).into(),
            }
        }
    }

    /// Relays data until the task's side finishes and all its output is written, and returns how it
    /// ended. `events` are extra frames to send, such as signals.
    pub async fn pass_on(
        self,
        mut input: impl AsyncRead + Unpin,
        output: impl AsyncWrite + Unpin,
        errors: impl AsyncWrite + Unpin,
        mut events: mpsc::Receiver<Kind>,
    ) -> Result<AccessEnded, StreamError> {
        let TaskStream { to_task, mut from_task, .. } = self;
        let (chunks, queue) = mpsc::channel(WINDOW as usize);
        let mut chunks = Some(chunks);
        let mut writing = pin!(write_output(queue, output, errors, to_task.clone()));
        let mut written = false;
        let mut unsent = SendQueue::new(Packing::Bytes);
        let mut input_ended = false;
        let mut buffer = vec![0; CHUNK];
        let ended = loop {
            while let Some(frame) = unsent.pop() {
                // If the task's side is gone, its frames end too.
                let _ = to_task.send(frame.into()).await;
            }
            // Every arm is cancel-safe. Input is not read while the queue is full.
            tokio::select! {
                done = &mut writing, if !written => {
                    done?;
                    written = true;
                }
                read = input.read(&mut buffer), if unsent.has_room() && !input_ended => {
                    let frame = match read? {
                        0 => {
                            input_ended = true;
                            Kind::End(true)
                        }
                        count => {
                            Kind::Data(buffer.get(..count).unwrap_or_default().to_vec().into())
                        }
                    };
                    unsent.push(frame);
                }
                Some(event) = events.recv() => drop(to_task.send(event.into()).await),
                frame = from_task.message() => {
                    let frame = frame.map_err(RequestError::from)?;
                    let frame = frame.ok_or(io::ErrorKind::UnexpectedEof).map_err(io::Error::from)?;
                    match frame.kind {
                        Some(Kind::Ended(ended)) => break ended,
                        Some(Kind::Credit(granted)) => unsent.grant(granted),
                        // The connection was half-closed.
                        Some(Kind::End(_)) => chunks = None,
                        Some(chunk @ (Kind::Data(_) | Kind::Errors(_))) => {
                            if let Some(chunks) = &chunks {
                                // The queue holds a full window; errors surface in `writing`.
                                let _ = chunks.try_send(chunk);
                            }
                        }
                        _ => {}
                    }
                }
            }
        };
        drop(chunks);
        if !written {
            writing.await?;
        }
        Ok(ended)
    }
}

/// Writes output as it arrives, and grants credit for more.
pub async fn write_output(
    mut queue: mpsc::Receiver<Kind>,
    mut output: impl AsyncWrite + Unpin,
    mut errors: impl AsyncWrite + Unpin,
    to_task: mpsc::Sender<AccessFrame>,
) -> io::Result<()> {
    let mut taken = Taken::default();
    while let Some(chunk) = queue.recv().await {
        if let Kind::Errors(data) = chunk {
            errors.write_all(&data).await?;
            errors.flush().await?;
        } else if let Kind::Data(data) = chunk {
            output.write_all(&data).await?;
            output.flush().await?;
        }
        if let Some(credit) = taken.add() {
            // An error means that the task's side is gone.
            let _ = to_task.send(Kind::Credit(credit).into()).await;
        }
    }
    output.shutdown().await
}
