//! Sends a list in which each task has its own spec, as callers get it unless they ask for less.
//!
//! Such a list can be thousands of times the size of its specs. So a large one is never in memory: its
//! tasks are appended to the encoded response as fast as the caller reads them.

use bytes::Bytes;
use futures::{StreamExt, stream};
use http_body::Frame;
use http_body_util::{BodyStream, StreamBody};
use std::iter;
use std::sync::Arc;
use tonic::body::Body;
use tonic::{Response, Status};
use weft_commands::error::ApiError;
use weft_commands::error_kind::{Classify, ErrorKind};
use weft_proto::convert::EncodedTask;
use weft_proto::object::Task;
use weft_proto::wire;

/// Size up to which a list is an ordinary message, and that of the pieces of a larger one.
const PIECE_BYTES: usize = 256 << 10;
/// Maximum size of a list, in MiB: what Weft's clients accept.
const MAX_MIB: usize = 512;
/// A gRPC message starts with a flag for compression, and its length in four bytes.
const PREFIX_BYTES: usize = 5;

#[derive(Debug, thiserror::Error)]
#[error(
    "the list of tasks is too large with a spec in each: {mib} MiB (limit {MAX_MIB} MiB); upgrade the \
     client, or set shares_specs in the request"
)]
struct TooLarge {
    mib: usize,
}

impl Classify for TooLarge {
    fn kind(&self) -> ErrorKind {
        ErrorKind::ResourceExhausted
    }
}

/// The tasks that the message of a response still lacks.
#[derive(Clone, Debug)]
struct Rest {
    tasks: Vec<Arc<Task>>,
    bytes: usize,
}

/// Returns a response with these tasks. It is whole only after [`complete`].
pub(super) fn response(
    tasks: Vec<Arc<Task>>,
) -> Result<Response<wire::ListTasksResponse>, ApiError> {
    let bytes: usize = tasks.iter().map(|task| EncodedTask::of(task).size()).sum();
    if bytes > MAX_MIB << 20 {
        return Err(TooLarge { mib: bytes.div_ceil(1 << 20) }.into());
    }
    let mut response = Response::new(wire::ListTasksResponse::default());
    if bytes <= PIECE_BYTES {
        response.get_mut().tasks = tasks.iter().map(|task| (&**task).into()).collect();
    } else {
        response.extensions_mut().insert(Rest { tasks, bytes });
    }
    Ok(response)
}

/// Adds the tasks to an encoded [`response`]. Any other stays as it is.
pub(in crate::api) fn complete(mut response: http::Response<Body>) -> http::Response<Body> {
    let mut rest = response.extensions_mut().remove::<Rest>();
    if rest.is_none() {
        return response;
    }
    response.map(|body| {
        let frames = BodyStream::new(body).flat_map(move |frame| {
            // The one message of a response is one frame.
            let message = frame.as_ref().ok().and_then(Frame::data_ref);
            match message.and_then(|message| Some((message, rest.take()?))) {
                Some((message, rest)) => {
                    let start = lengthened(message, rest.bytes);
                    let pieces = iter::once(start).chain(pieces(rest.tasks).map(Ok));
                    stream::iter(pieces.map(|piece| piece.map(Frame::data))).left_stream()
                }
                None => stream::iter([frame]).right_stream(),
            }
        });
        Body::new(StreamBody::new(frames))
    })
}

/// Returns a message whose prefix announces `more` bytes.
fn lengthened(message: &[u8], more: usize) -> Result<Bytes, Status> {
    let invalid = || Status::internal("cannot add the tasks to their list");
    let fields = message.get(PREFIX_BYTES..).ok_or_else(invalid)?;
    let length = u32::try_from(fields.len() + more).map_err(|_| invalid())?;
    Ok([&[0], &length.to_be_bytes()[..], fields].concat().into())
}

fn pieces(tasks: Vec<Arc<Task>>) -> impl Iterator<Item = Bytes> {
    let mut tasks = tasks.into_iter();
    iter::from_fn(move || {
        let mut piece = Vec::new();
        while piece.len() < PIECE_BYTES
            && let Some(task) = tasks.next()
        {
            EncodedTask::of(&task).write(&mut piece);
        }
        (!piece.is_empty()).then(|| piece.into())
    })
}
