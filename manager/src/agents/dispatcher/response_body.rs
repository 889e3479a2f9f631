//! Writes the encoded messages of a session to its HTTP/2 stream.
//!
//! tonic would encode each message into a buffer of the session, and keep that buffer at the size
//! of the largest one: megabytes for each agent of a large cluster. So the session's handler
//! attaches a body of its own to the response, and [`DispatcherService`] puts it in place.

use crate::agents::dispatcher::encoded::Encoded;
use crate::agents::dispatcher::server::Dispatcher;
use bytes::{Bytes, BytesMut};
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use http_body::Frame;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::sync::mpsc;
use tonic::Status;
use tonic::body::Body;
use tonic::server::NamedService;
use tower::Service;
use weft_proto::wire::dispatcher_server::DispatcherServer;

/// Small parts are joined up to this size, since each chunk costs a system call.
const CHUNK: usize = 64 << 10;

/// Queue of a session's messages; an error ends it. A message leaves the queue when the one before
/// it has been written.
pub(super) type Outbound = mpsc::Sender<Result<Encoded, Status>>;

/// Body of the response to `Session`.
#[derive(Debug)]
struct SessionBody {
    queue: mpsc::Receiver<Result<Encoded, Status>>,
    /// The rest of the message that is being written.
    parts: VecDeque<Bytes>,
    /// The final status, until it is written.
    status: Option<Status>,
    ended: bool,
}

impl http_body::Body for SessionBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let mut chunk = BytesMut::new();
        while chunk.len() < CHUNK {
            if let Some(part) = self.parts.pop_front() {
                if part.len() < CHUNK {
                    chunk.extend_from_slice(&part);
                } else if chunk.is_empty() {
                    return Poll::Ready(Some(Ok(Frame::data(part))));
                } else {
                    self.parts.push_front(part);
                    break;
                }
            } else if self.ended {
                break;
            } else {
                self.parts = VecDeque::new();
                match self.queue.poll_recv(cx) {
                    Poll::Ready(Some(Ok(message))) => self.parts = message.0.into(),
                    Poll::Ready(Some(Err(status))) => self.end(status),
                    Poll::Ready(None) => self.end(Status::ok("")),
                    Poll::Pending if chunk.is_empty() => return Poll::Pending,
                    Poll::Pending => break,
                }
            }
        }
        if !chunk.is_empty() {
            return Poll::Ready(Some(Ok(Frame::data(chunk.freeze()))));
        }
        Poll::Ready(self.status.take().map(|status| {
            let mut trailers = http::HeaderMap::new();
            status.add_header(&mut trailers).map(|()| Frame::trailers(trailers))
        }))
    }
}

impl SessionBody {
    fn end(&mut self, status: Status) {
        (self.status, self.ended) = (Some(status), true);
    }
}

/// Extension of a response that carries its body.
#[derive(Clone, Debug)]
pub(super) struct AttachedBody(Arc<Mutex<Option<SessionBody>>>);

/// Returns a queue for this many messages, and the body that writes them.
pub(super) fn channel(capacity: usize) -> (Outbound, AttachedBody) {
    let (outbound, queue) = mpsc::channel(capacity);
    let body = SessionBody { queue, parts: VecDeque::new(), status: None, ended: false };
    (outbound, AttachedBody(Arc::new(Mutex::new(Some(body)))))
}

/// The gRPC service `weft.v1.Dispatcher`.
#[derive(Clone, Debug)]
pub struct DispatcherService(pub(super) DispatcherServer<Dispatcher>);

impl NamedService for DispatcherService {
    const NAME: &'static str = DispatcherServer::<Dispatcher>::NAME;
}

impl Service<http::Request<Body>> for DispatcherService {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Service::<http::Request<Body>>::poll_ready(&mut self.0, cx)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let with_body = |mut response: http::Response<Body>| {
            let attached = response.extensions_mut().remove::<AttachedBody>();
            if let Some(body) = attached.and_then(|attached| attached.0.lock().take()) {
                *response.body_mut() = Body::new(body);
            }
            response
        };
        self.0.call(request).map_ok(with_body).boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::BodyExt;

    #[tokio::test]
    async fn small_parts_are_joined_large_ones_are_not_copied_and_the_status_comes_last() {
        let (outbound, attached) = channel(4);
        let mut body = attached.0.lock().take().unwrap();
        let (small, large) = (|text: &'static str| Bytes::from(text), Bytes::from(vec![7; CHUNK]));
        for parts in [vec![small("a")], vec![small("b"), large.clone(), small("c")]] {
            outbound.send(Ok(Encoded(parts))).await.unwrap();
        }
        outbound.send(Err(Status::aborted("why"))).await.unwrap();
        let mut next = async || body.frame().await.map(Result::unwrap);
        assert_eq!(next().await.unwrap().into_data().unwrap(), "ab");
        assert_eq!(next().await.unwrap().into_data().unwrap().as_ptr(), large.as_ptr());
        assert_eq!(next().await.unwrap().into_data().unwrap(), "c");
        let trailers = next().await.unwrap().into_trailers().unwrap();
        assert_eq!(Status::from_header_map(&trailers).unwrap().message(), "why");
        assert!(next().await.is_none());
    }
}
