//! Stands in for a cluster in tests: answers each call with what the test chose.

use crate::cluster::Cluster;
use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue};
use axum::response::Response;
use futures::{FutureExt, StreamExt, stream};
use hyper_util::rt::TokioIo;
use prost::Message;
use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use tonic::Status;
use tonic::service::Routes;
use tonic::transport::{Endpoint, Server};

/// Answer to a call: messages, after which a stream stays open.
#[derive(Clone, Debug)]
enum Reply {
    Messages(Vec<Vec<u8>>),
    Refusal(Status),
}

/// Method and encoded message of a call.
type Asked = (String, Vec<u8>);

/// Cluster whose answers are chosen by the test. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct FakeCluster {
    replies: Arc<Mutex<HashMap<&'static str, Reply>>>,
    asked: Arc<Mutex<Vec<Asked>>>,
}

impl FakeCluster {
    /// Answers a method from now on; with a stream if there are several messages or none.
    pub(crate) fn answer(&self, method: &'static str, messages: &[impl Message]) {
        let messages = messages.iter().map(Message::encode_to_vec).collect();
        let mut replies = self.replies.lock().unwrap();
        replies.insert(method, Reply::Messages(messages));
    }

    /// Refuses a method from now on.
    pub(crate) fn refuse(&self, method: &'static str, status: Status) {
        let mut replies = self.replies.lock().unwrap();
        replies.insert(method, Reply::Refusal(status));
    }

    /// The requests of a method so far.
    pub(crate) fn asked<T: Message + Default>(&self, method: &str) -> Vec<T> {
        let asked = self.asked.lock().unwrap();
        asked
            .iter()
            .filter(|(asked, _)| asked == method)
            .map(|(_, request)| T::decode(&**request).unwrap())
            .collect()
    }

    /// Connects a person to it.
    pub(crate) fn connect(&self, person: &str) -> Cluster {
        let fake = self.clone();
        Cluster::new(
            person,
            Arc::new(move || {
                let fake = fake.clone();
                let connector = tower::service_fn(move |_| {
                    let (near, far) = tokio::io::duplex(1 << 16);
                    let fake = fake.clone();
                    let calls = Router::new().fallback(move |request| fake.clone().serve(request));
                    let server = Server::builder().add_routes(Routes::from(calls));
                    let one = tokio_stream::once(Ok::<_, std::io::Error>(far));
                    tokio::spawn(server.serve_with_incoming(one));
                    async { Ok::<_, std::io::Error>(TokioIo::new(near)) }
                });
                let endpoint = Endpoint::from_static("http://weft.invalid");
                std::future::ready(Ok(endpoint.connect_with_connector_lazy(connector))).boxed()
            }),
        )
    }

    async fn serve(self, request: Request) -> Response {
        let path = request.uri().path().to_owned();
        let method = path.rsplit('/').next().unwrap_or_default();
        let body = to_bytes(request.into_body(), usize::MAX).await.unwrap();
        // One message: a flag and its length come first.
        let request = body.get(5..).unwrap_or_default().to_vec();
        self.asked.lock().unwrap().push((method.to_owned(), request));
        let reply = self.replies.lock().unwrap().get(method).cloned();
        let unknown =
            || Reply::Refusal(Status::unimplemented(format!("{method}: not in this test")));
        match reply.unwrap_or_else(unknown) {
            Reply::Refusal(status) => status.into_http(),
            Reply::Messages(messages) => answer(messages),
        }
    }
}

/// Sends messages, and at last the status in trailers; a stream never ends by itself.
fn answer(messages: Vec<Vec<u8>>) -> Response {
    let is_stream = messages.len() != 1;
    let frames = messages.into_iter().map(|message| {
        let length = u32::try_from(message.len()).unwrap().to_be_bytes();
        http_body::Frame::data(Bytes::from([&[0][..], &length, &message].concat()))
    });
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", HeaderValue::from_static("0"));
    let end = async move {
        if is_stream {
            std::future::pending::<()>().await;
        }
        http_body::Frame::trailers(trailers)
    };
    let frames = stream::iter(frames).chain(stream::once(end));
    let body = StreamBody(frames.map(Ok::<_, Infallible>).boxed());
    let response = Response::builder().header("content-type", "application/grpc");
    response.body(Body::new(body)).unwrap()
}

/// Body made of frames.
struct StreamBody(stream::BoxStream<'static, Result<http_body::Frame<Bytes>, Infallible>>);

impl http_body::Body for StreamBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: std::pin::Pin<&mut Self>,
        context: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<Result<http_body::Frame<Bytes>, Infallible>>> {
        self.0.poll_next_unpin(context)
    }
}
