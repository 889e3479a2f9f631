//! Repeats calls that an overloaded manager has refused. It has not started them, so that is safe for
//! every call.

use crate::retry::RETRY_TIMEOUT;
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, stream};
use http_body::Frame;
use http_body_util::{BodyExt, BodyStream, Full, StreamBody};
use std::task::{Context, Poll};
use tokio::time::{Instant, sleep};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Bytes;
use tonic::codegen::http::{Request, Response};
use tonic::transport::{Channel, Error};
use tower::{Service, ServiceExt};
use weft_proto::reason::pushback;

/// Size up to which a request is kept for another attempt: the largest that managers accept, releases aside.
const MAX_KEPT: usize = 4 << 20;

/// A channel that repeats refused calls.
#[derive(Clone, Debug)]
pub struct RetryingChannel(pub(crate) Channel);

impl Service<Request<Body>> for RetryingChannel {
    type Response = Response<Body>;
    type Error = Error;
    type Future = BoxFuture<'static, Result<Response<Body>, Error>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let channel = self.0.clone();
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let send = move |body| channel.clone().oneshot(Request::from_parts(head.clone(), body));
            let whole = match buffer(body) {
                Ok(whole) => whole,
                Err(stream) => return send(stream).await,
            };
            let deadline = Instant::now() + RETRY_TIMEOUT;
            loop {
                let response = send(Body::new(Full::new(whole.clone()))).await?;
                match Status::from_header_map(response.headers()).as_ref().and_then(pushback) {
                    Some(pause) if Instant::now() < deadline => sleep(pause).await,
                    Some(_) | None => return Ok(response),
                }
            }
        })
    }
}

/// Returns the bytes of a request that is complete. A stream is returned as it was.
fn buffer(mut body: Body) -> Result<Bytes, Body> {
    let (mut read, mut other) = (Vec::new(), None);
    while other.is_none() && read.len() <= MAX_KEPT {
        match body.frame().now_or_never() {
            None => break,
            Some(None) => return Ok(read.into()),
            Some(Some(Ok(frame))) => match frame.into_data() {
                Ok(data) => read.extend_from_slice(&data),
                Err(trailers) => other = Some(Ok(trailers)),
            },
            Some(Some(Err(status))) => other = Some(Err(status)),
        }
    }
    let data = (!read.is_empty()).then(|| Ok(Frame::data(Bytes::from(read))));
    let frames = stream::iter(data.into_iter().chain(other)).chain(BodyStream::new(body));
    Err(Body::new(StreamBody::new(frames)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fake::FakeCluster;
    use crate::{Client, Control};
    use std::time::Duration;
    use weft_proto::reason::overloaded;
    use weft_proto::wire;

    fn refusal() -> Status {
        overloaded("too many requests", Duration::from_secs(1))
    }

    #[tokio::test(start_paused = true)]
    async fn a_read_is_repeated_only_if_the_manager_asks_for_it() {
        let request = wire::ListTasksRequest { service: "web".to_owned(), ..Default::default() };
        for (status, calls) in [(refusal(), 2), (Status::unavailable("no leader"), 1)] {
            let fake = FakeCluster::default()
                .fails("ListTasks", status)
                .returns("ListTasks", &wire::ListTasksResponse::default());
            let listed = Client::new(fake.channel()).control().list_tasks(request.clone()).await;
            assert_eq!(listed.is_ok(), calls == 2);
            assert_eq!(
                fake.requests::<wire::ListTasksRequest>("ListTasks"),
                vec![request.clone(); calls]
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_write_that_was_only_refused_is_not_said_to_be_in_doubt() {
        for (first, is_in_doubt) in [(refusal(), false), (Status::unavailable("no leader"), true)] {
            let fake = FakeCluster::default()
                .fails("CreateService", first)
                .fails("CreateService", refusal());
            let (client, request) =
                (Client::new(fake.channel()), wire::CreateServiceRequest::default());
            let error = client.send(&request, Control::create_service).await.unwrap_err();
            assert_eq!(error.to_string().contains("may have been made"), is_in_doubt, "{error}");
        }
    }

    #[tokio::test]
    async fn a_stream_loses_nothing() {
        let frame = |text: &'static str| Ok::<_, Status>(Frame::data(Bytes::from(text)));
        let later = stream::once(tokio::task::yield_now().map(move |()| frame("c")));
        let body = Body::new(StreamBody::new(stream::iter(["a", "b"].map(frame)).chain(later)));
        assert_eq!(buffer(body).unwrap_err().collect().await.unwrap().to_bytes(), "abc");
    }
}
