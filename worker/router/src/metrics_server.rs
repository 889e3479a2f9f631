//! Serves the metrics as `GET /metrics`, samples of requests as `POST /samples`, and response times as
//! `POST /response-times`, over a Unix socket.

use crate::metrics::Metrics;
use crate::probe::RouteProber;
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use prost::Message;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::UnixListener;
use tokio::time::sleep;
use weft_probes::thin;
use weft_proto::wire;

/// Prometheus' text format.
const TEXT_FORMAT: &str = "text/plain; version=0.0.4; charset=utf-8";
/// Backoff after `accept` fails.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// Serves until the future is dropped.
pub(crate) async fn serve(listener: UnixListener, metrics: Metrics, prober: Arc<RouteProber>) {
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            sleep(ACCEPT_BACKOFF).await;
            continue;
        };
        let (metrics, prober) = (metrics.clone(), Arc::clone(&prober));
        tokio::spawn(async move {
            let (metrics, prober) = (&metrics, &*prober);
            let service = service_fn(|request: Request<Incoming>| async move {
                let is_post = request.method() == Method::POST;
                let response = if is_post && request.uri() == "/samples" {
                    let query = wire::SampleQuery::decode(body(request).await?)?;
                    Response::new(sample(metrics, prober, query).encode_to_vec())
                } else if is_post && request.uri() == "/response-times" {
                    let query = wire::ResponseBatchRequest::decode(body(request).await?)?;
                    Response::new(metrics.response_batch(query.confirmed).encode_to_vec())
                } else {
                    respond(metrics, &request).map(String::into_bytes)
                };
                Ok::<_, io::Error>(response.map(Full::<Bytes>::from))
            });
            // An error means that the client has disconnected.
            let _ = http1::Builder::new()
                .timer(TokioTimer::new())
                .serve_connection(TokioIo::new(stream), service)
                .await;
        });
    }
}

async fn body(request: Request<Incoming>) -> io::Result<Bytes> {
    Ok(request.into_body().collect().await.map_err(io::Error::other)?.to_bytes())
}

fn sample(
    metrics: &Metrics,
    prober: &RouteProber,
    query: wire::SampleQuery,
) -> wire::RequestSamples {
    prober.start(query.probes);
    let mut samples = thin(query.services.iter().map(|service| metrics.samples(service)));
    samples.extend(thin(query.services.iter().map(|service| prober.samples(service))));
    wire::RequestSamples { samples }
}

fn respond<B>(metrics: &Metrics, request: &Request<B>) -> Response<String> {
    let (status, text) = match (request.method(), request.uri().path()) {
        (&Method::GET, "/metrics") => (StatusCode::OK, metrics.page()),
        (_, "/metrics") => (StatusCode::METHOD_NOT_ALLOWED, "expected GET\n".to_owned()),
        _ => (StatusCode::NOT_FOUND, "expected /metrics\n".to_owned()),
    };
    let mut response = Response::new(text);
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, http::HeaderValue::from_static(TEXT_FORMAT));
    response
}
