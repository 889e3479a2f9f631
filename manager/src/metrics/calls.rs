//! Counts calls by RPC and result, as a tower layer.

use crate::auth::authz;
use pin_project_lite::pin_project;
use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::Instant;
use tonic::server::NamedService;
use tonic::{Code, Status};
use tower::{Layer, Service};
use weft_proto::metrics::{Counter, Histogram, Kind, Page};

/// Histogram buckets for calls: from an in-memory read to the timeout after a lost quorum.
const CALL_TIMES: &[Duration] = &[
    Duration::from_millis(1),
    Duration::from_millis(5),
    Duration::from_millis(25),
    Duration::from_millis(100),
    Duration::from_millis(500),
    Duration::from_secs(2),
    Duration::from_secs(10),
];

/// Status codes of gRPC: 0 to 16.
const CODES: usize = 17;

/// Counts of all RPCs. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct CallCounts(Arc<BTreeMap<&'static str, Calls>>);

/// Counts of one RPC.
#[derive(Debug)]
struct Calls {
    codes: Vec<Counter>,
    times: Histogram,
}

impl Default for CallCounts {
    /// Counts known RPCs only: callers can send arbitrary paths.
    fn default() -> Self {
        let calls = || Calls {
            codes: (0..CODES).map(|_| Counter::default()).collect(),
            times: Histogram::new(CALL_TIMES),
        };
        Self(Arc::new(authz::rpcs().map(|rpc| (rpc, calls())).collect()))
    }
}

impl CallCounts {
    fn record(&self, path: &str, code: Code, took: Duration) {
        let Some(calls) = self.0.get(path) else {
            return;
        };
        let number = usize::try_from(i32::from(code)).unwrap_or_default();
        if let Some(counter) = calls.codes.get(number) {
            counter.increment();
        }
        calls.times.observe(took);
    }

    /// Writes the counts of all RPCs that were called.
    pub(super) fn write(&self, page: &mut Page) {
        let mut family = page.family(
            Kind::Counter,
            "weft_api_requests_total",
            "Calls to this manager by RPC and gRPC status.",
        );
        let mut called = Vec::new();
        for (path, calls) in &*self.0 {
            let rpc = path.trim_start_matches("/weft.v1.");
            let counts: Vec<_> = (0_i32..)
                .zip(calls.codes.iter().map(Counter::get))
                .filter(|(_, count)| *count > 0)
                .collect();
            for (code, count) in &counts {
                let code = format!("{:?}", Code::from(*code));
                family.sample(&[("rpc", rpc), ("code", &code)], *count);
            }
            if !counts.is_empty() {
                called.push((rpc, &calls.times));
            }
        }
        let mut family = page.histograms(
            "weft_api_request_duration_seconds",
            "Duration of calls until the response starts.",
        );
        for (rpc, times) in called {
            family.histogram(&[("rpc", rpc)], times);
        }
    }
}

impl<S> Layer<S> for CallCounts {
    type Service = Counted<S>;

    fn layer(&self, inner: S) -> Counted<S> {
        Counted { inner, counts: self.clone() }
    }
}

/// Wraps a service whose calls are counted.
#[derive(Clone, Debug)]
pub(crate) struct Counted<S> {
    inner: S,
    counts: CallCounts,
}

impl<S: NamedService> NamedService for Counted<S> {
    const NAME: &'static str = S::NAME;
}

impl<S, Asked, Answered> Service<http::Request<Asked>> for Counted<S>
where
    S: Service<http::Request<Asked>, Response = http::Response<Answered>>,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = CountedCall<S::Future>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: http::Request<Asked>) -> Self::Future {
        CountedCall {
            path: request.uri().path().to_owned(),
            begun: Instant::now(),
            counts: self.counts.clone(),
            call: self.inner.call(request),
        }
    }
}

pin_project! {
    /// A call that is counted when its response starts.
    pub struct CountedCall<F> {
        #[pin]
        call: F,
        path: String,
        begun: Instant,
        counts: CallCounts,
    }
}

impl<F> fmt::Debug for CountedCall<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("CountedCall").field(&self.path).finish()
    }
}

impl<F, Answered, E> Future for CountedCall<F>
where
    F: Future<Output = Result<http::Response<Answered>, E>>,
{
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        let response = std::task::ready!(this.call.poll(context));
        if let Ok(response) = &response {
            // A failed call has its status in the headers; a stream may still fail later.
            let status = Status::from_header_map(response.headers());
            let code = status.map_or(Code::Ok, |status| status.code());
            this.counts.record(this.path, code, this.begun.elapsed());
        }
        Poll::Ready(response)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::convert::Infallible;
    use tower::service_fn;

    #[tokio::test]
    async fn calls_are_counted_by_their_result_and_unknown_ones_are_not() {
        let counts = CallCounts::default();
        let response = async |request: http::Request<()>| {
            let refused = request.uri().path().ends_with("RemoveNode");
            Ok::<_, Infallible>(if refused {
                Status::permission_denied("no").into_http::<String>()
            } else {
                http::Response::new(String::new())
            })
        };
        let mut service = counts.layer(service_fn(response));
        for method in ["ListNodes", "RemoveNode", "ListNodes", "Nonsense"] {
            let path = format!("/weft.v1.Control/{method}");
            let request = http::Request::get(path).body(()).unwrap();
            service.call(request).await.unwrap();
        }
        let mut page = Page::default();
        counts.write(&mut page);
        let text = page.into_text();
        for line in [
            "weft_api_requests_total{rpc=\"Control/ListNodes\",code=\"Ok\"} 2",
            "weft_api_requests_total{rpc=\"Control/RemoveNode\",code=\"PermissionDenied\"} 1",
            "weft_api_request_duration_seconds_count{rpc=\"Control/ListNodes\"} 2",
        ] {
            assert!(text.lines().any(|found| found == line), "{line}: {text}");
        }
        assert!(!text.contains("Nonsense"));
    }
}
