//! Closes open response streams when the caller's permissions are revoked.

use futures::future::BoxFuture;
use http_body::{Body, Frame, SizeHint};
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};
use tonic::Status;

/// Wraps a response body. A user's response fails as soon as their permissions change, so an open
/// stream outlives them only until the change reaches this manager.
pub struct RevocableBody<B> {
    inner: B,
    until: Until,
}

enum Until {
    /// The response of a node or a local process: never revoked.
    Free,
    /// Resolves with the status to end with.
    Event(BoxFuture<'static, Status>),
    Over,
}

impl<B> RevocableBody<B> {
    /// Wraps a body that is never revoked.
    pub(super) fn unlimited(inner: B) -> Self {
        RevocableBody { inner, until: Until::Free }
    }

    /// Wraps a body that ends with the status of `event`, unless it has ended before.
    pub(super) fn until(inner: B, event: BoxFuture<'static, Status>) -> Self {
        RevocableBody { inner, until: Until::Event(event) }
    }
}

impl<B: Default> Default for RevocableBody<B> {
    fn default() -> Self {
        RevocableBody::unlimited(B::default())
    }
}

impl<B> fmt::Debug for RevocableBody<B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RevocableBody").finish_non_exhaustive()
    }
}

impl<B: Body + Unpin> Body for RevocableBody<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        let this = &mut *self;
        match &mut this.until {
            Until::Free => {}
            Until::Over => return Poll::Ready(None),
            Until::Event(event) => {
                if let Poll::Ready(status) = event.as_mut().poll(context) {
                    this.until = Until::Over;
                    // The headers were sent long ago; trailers carry the final status.
                    let head: http::Response<()> = status.into_http();
                    let mut trailers = head.into_parts().0.headers;
                    trailers.remove(http::header::CONTENT_TYPE);
                    return Poll::Ready(Some(Ok(Frame::trailers(trailers))));
                }
            }
        }
        Pin::new(&mut this.inner).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        match self.until {
            Until::Over => true,
            Until::Free | Until::Event(_) => self.inner.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self.until {
            Until::Free => self.inner.size_hint(),
            Until::Event(_) | Until::Over => SizeHint::default(),
        }
    }
}
