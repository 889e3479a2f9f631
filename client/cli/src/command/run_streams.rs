//! Passes on the streams of a `weft run` without a terminal, and resumes them when a daemon on the
//! way has restarted.

use crate::command::run_input::Input;
use crate::error::is_transient;
use crate::output;
use anyhow::{Context, bail};
use std::io;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tonic::Code;
use weft_client::task_stream::{StreamError, TaskStream, write_output};
use weft_client::{Client, RequestError};
use weft_proto::TaskId;
use weft_proto::access::{AccessOperation, NOT_RUN, WINDOW};
use weft_proto::resumable::{RESUME_TIMEOUT, Remark, StreamOffsets};
use weft_proto::send_queue::{Packing, SendQueue};
use weft_proto::wire::AccessEnded;
use weft_proto::wire::access_frame::Kind;

/// Pause before each attempt to resume.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Returns how the command ended. With `interactive`, the user has said that the input is for it.
pub(super) async fn pass_on(
    client: &Client,
    task: TaskId,
    mut stream: TaskStream,
    has_input: bool,
    interactive: bool,
) -> anyhow::Result<AccessEnded> {
    let (mut input, mut received) = (Input::open(has_input)?, 0);
    loop {
        match relay(stream, &mut input, &mut received).await {
            Ok(ended) => {
                output::warnings(input.warning().filter(|_| !interactive).as_slice());
                return Ok(ended);
            }
            Err(error) => tolerate_lost_connection(error)?,
        }
        eprintln!("weft: the connection to the command was lost; reconnecting");
        stream = timeout(RESUME_TIMEOUT, resume(client, task))
            .await
            .with_context(|| format!("its node was not reached within {RESUME_TIMEOUT:?}"))
            .and_then(|resumed| resumed)
            .context("cannot reconnect to the command")?;
    }
}

fn tolerate_lost_connection(error: StreamError) -> anyhow::Result<()> {
    match error {
        StreamError::Io(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(()),
        StreamError::Io(error) => Err(error.into()),
        // A daemon that has just started may not know the task yet.
        StreamError::Refused(ended) if ended.code != i32::from(NOT_RUN) => Ok(()),
        StreamError::Refused(ended) => bail!(ended.message),
        // These are the codes of a connection that breaks within a response.
        StreamError::Request(error) if matches!(error.code(), Code::Unknown | Code::Internal) => {
            Ok(())
        }
        StreamError::Request(error) => {
            let error = error.into();
            if is_transient(&error) { Ok(()) } else { Err(error) }
        }
    }
}

async fn resume(client: &Client, task: TaskId) -> anyhow::Result<TaskStream> {
    loop {
        sleep(RETRY_INTERVAL).await;
        match TaskStream::open(client, task.as_str(), &AccessOperation::Attach).await {
            Ok(stream) => return Ok(stream),
            Err(error) => tolerate_lost_connection(error)?,
        }
    }
}

/// Replaces a remark with its standard error. If it has none, an empty chunk returns its credit.
fn open_remark(kind: Option<Kind>, input: &mut Input) -> io::Result<Option<Kind>> {
    let Some(Kind::Errors(chunk)) = kind else { return Ok(kind) };
    let errors = match Remark::decode(chunk).ok_or(io::ErrorKind::InvalidData)? {
        Remark::Errors(data) => data,
        Remark::InputRead(bytes) => input.confirm(bytes).map(|()| Vec::new().into())?,
    };
    Ok(Some(Kind::Errors(errors)))
}

/// Serves one connection. All output that `received` counts is written, even if the connection fails.
async fn relay(
    stream: TaskStream,
    input: &mut Input,
    received: &mut u64,
) -> Result<AccessEnded, StreamError> {
    let (to_task, mut from_task) = stream.into_frames();
    let (chunks, queue) = mpsc::channel(WINDOW as usize);
    let mut writing =
        pin!(write_output(queue, tokio::io::stdout(), tokio::io::stderr(), to_task.clone()));
    let mut unsent = SendQueue::new(Packing::Bytes);
    let mut input_ended = false;
    let from = StreamOffsets { input: input.rewind(), output: *received };
    unsent.push(Kind::Data(from.encode()));
    let ended = loop {
        while let Some(frame) = unsent.pop() {
            // If the task's side is gone, its frames end too.
            let _ = to_task.send(frame.into()).await;
        }
        // Every arm is cancel-safe. While the queue is open, only an error ends the writing.
        tokio::select! {
            Err(error) = &mut writing => return Err(error.into()),
            chunk = input.next(), if unsent.has_room() && !input_ended => {
                let chunk = chunk?;
                input_ended = chunk.is_none();
                unsent.push(chunk.map_or(Kind::End(true), |chunk| Kind::Data(chunk.into())));
            }
            frame = from_task.message() => {
                let kind = match frame {
                    Ok(Some(frame)) => open_remark(frame.kind, input)?,
                    Ok(None) => break Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()),
                    Err(status) => break Err(RequestError::from(status).into()),
                };
                match &kind {
                    Some(Kind::Ended(ended)) => break Ok(ended.clone()),
                    Some(Kind::Credit(granted)) => unsent.grant(*granted),
                    Some(chunk @ (Kind::Data(data) | Kind::Errors(data))) => {
                        *received += data.len() as u64;
                        // The queue holds a full window.
                        chunks.try_send(chunk.clone()).map_err(io::Error::other)?;
                    }
                    _ => {}
                }
            }
        }
    };
    drop(chunks);
    writing.await?;
    ended
}
