//! Reads how long a CA asks its client to wait.

use bytes::Bytes;
use http::{HeaderMap, Request};
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient};
use parking_lot::Mutex;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use weft_core::retry_after::parse;
use weft_proto::time::Timestamp;

/// Remembers the headers of the last error response, which the ACME library does not pass on.
#[derive(Clone, Debug, Default)]
pub(crate) struct RetryAfter(Arc<Mutex<HeaderMap>>);

impl RetryAfter {
    /// Returns a client whose responses it watches.
    pub(crate) fn watch(&self, client: Box<dyn HttpClient>) -> Box<dyn HttpClient> {
        Box::new(Watched { client, seen: self.clone() })
    }

    /// Returns the wait that was asked for since the last call.
    pub(crate) fn take(&self, now: Timestamp) -> Option<Duration> {
        parse(&std::mem::take(&mut *self.0.lock()), now)
    }
}

struct Watched {
    client: Box<dyn HttpClient>,
    seen: RetryAfter,
}

impl HttpClient for Watched {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        let (response, seen) = (self.client.request(request), self.seen.clone());
        Box::pin(async move {
            let response = response.await?;
            if !response.parts.status.is_success() {
                seen.0.lock().clone_from(&response.parts.headers);
            }
            Ok(response)
        })
    }
}
