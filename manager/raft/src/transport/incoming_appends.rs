//! Receives the append stream of a leader, and reports when it breaks.

use crate::election::fast::BrokenStream;
use crate::member::RaftId;
use crate::transport::server::append_request;
use crate::types::TypeConfig;
use futures::{Stream, stream};
use openraft::raft::AppendEntriesRequest;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::Streaming;
use weft_proto::wire;

/// Channel on which broken streams are reported.
pub(crate) type BrokenStreamSender = Arc<watch::Sender<Option<BrokenStream>>>;

/// The remaining requests of an append stream.
pub(crate) struct IncomingAppends {
    first: Option<wire::RaftAppendRequest>,
    rest: Streaming<wire::RaftAppendRequest>,
    guard: Guard,
}

impl IncomingAppends {
    /// Wraps a stream whose first message has been read. Its breaking is reported on `breaks`.
    pub(crate) fn new(
        first: wire::RaftAppendRequest,
        rest: Streaming<wire::RaftAppendRequest>,
        from: Option<RaftId>,
        breaks: BrokenStreamSender,
    ) -> IncomingAppends {
        IncomingAppends { first: Some(first), rest, guard: Guard { from, breaks: Some(breaks) } }
    }

    /// Returns the requests. A broken stream simply ends; earlier requests still get their replies.
    pub(crate) fn stream(self) -> impl Stream<Item = AppendEntriesRequest<TypeConfig>> {
        stream::unfold(self, IncomingAppends::next)
    }

    async fn next(mut self) -> Option<(AppendEntriesRequest<TypeConfig>, IncomingAppends)> {
        let next = match self.first.take() {
            Some(first) => Ok(Some(first)),
            None => self.rest.message().await,
        };
        match next {
            Ok(Some(request)) => match append_request(request) {
                Ok(request) => Some((request, self)),
                Err(error) => {
                    tracing::warn!(%error, "invalid message on an append stream");
                    None
                }
            },
            Ok(None) => {
                self.guard.close();
                None
            }
            Err(status) => {
                tracing::debug!(%status, "an append stream ended");
                None
            }
        }
    }
}

/// Reports a broken stream if dropped before the sender closed it. The server drops the streams of
/// a lost connection, often before their error can be read.
struct Guard {
    from: Option<RaftId>,
    breaks: Option<BrokenStreamSender>,
}

impl Guard {
    /// Records that the sender closed the stream gracefully.
    fn close(mut self) {
        self.breaks = None;
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        if let Some(breaks) = self.breaks.take() {
            let at = Instant::now();
            breaks.send_replace(self.from.map(|from| BrokenStream { from, at }));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn guard() -> (Guard, watch::Receiver<Option<BrokenStream>>) {
        let (breaks, told) = watch::channel(None);
        let guard = Guard { from: Some(RaftId(3)), breaks: Some(Arc::new(breaks)) };
        (guard, told)
    }

    #[test]
    fn a_stream_that_is_dropped_before_its_end_is_reported_as_broken() {
        let (guard, told) = guard();
        drop(guard);
        assert_eq!(told.borrow().map(|broken| broken.from), Some(RaftId(3)));
    }

    #[test]
    fn a_stream_that_its_sender_closed_is_not_reported() {
        let (guard, told) = guard();
        guard.close();
        assert_eq!(*told.borrow(), None);
    }
}
