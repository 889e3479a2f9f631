//! Collects the interim responses that hyper's HTTP/1 client reads.

use http::{Request, Response};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Waker};

/// Maximum number of them that wait for a slow client. hyper cannot be paused, so further ones are
/// dropped.
const WAITING_MAX: usize = 16;

/// The interim responses of a connection. Only one thread uses it, but hyper requires `Send`.
#[derive(Clone, Debug, Default)]
pub(crate) struct InterimResponses(Arc<Mutex<Waiting>>);

#[derive(Debug, Default)]
struct Waiting {
    responses: VecDeque<Response<()>>,
    request: Option<Waker>,
}

impl InterimResponses {
    /// Starts to collect those of a request.
    pub(crate) fn collect<B>(&self, request: &mut Request<B>) {
        self.0.lock().responses.clear();
        let shared = self.0.clone();
        hyper::ext::on_informational(request, move |read| {
            let mut response = Response::new(());
            *response.status_mut() = read.status();
            response.headers_mut().clone_from(read.headers());
            let mut waiting = shared.lock();
            if waiting.responses.len() < WAITING_MAX {
                waiting.responses.push_back(response);
            }
            waiting.request.take().into_iter().for_each(Waker::wake);
        });
    }

    /// Takes the next one, or else registers for it.
    pub(crate) fn next(&self, cx: &Context<'_>) -> Option<Response<()>> {
        let mut waiting = self.0.lock();
        waiting.request = Some(cx.waker().clone());
        waiting.responses.pop_front()
    }
}
