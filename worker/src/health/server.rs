//! Serves `/healthz`, `/readyz` and `/metrics`.

use crate::health::{Health, MetricsPage, metrics_access};
use http::header::{ALLOW, CACHE_CONTROL, CONTENT_TYPE};
use http::{Request, Response, StatusCode};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use std::collections::VecDeque;
use std::convert::Infallible;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tracing::{info, warn};
use weft_desired::Desired;

/// Maximum number of concurrent connections. A further one replaces the oldest: if it were refused,
/// idle connections would make load balancers take a healthy node out of service.
pub(super) const CONNECTIONS_MAX: usize = 64;
/// Timeout for a request's headers, and for an idle connection.
const HEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum lifetime of a connection.
const CONNECTION_MAX_AGE: Duration = Duration::from_secs(300);
/// Retry interval for binding the port, and for accepting connections when file descriptors run
/// out.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// The served endpoints.
#[derive(Clone, Debug)]
pub(super) struct Pages {
    pub(super) health: Health,
    pub(super) metrics: Option<Metrics>,
}

/// The metrics, and the state that says who may read them.
#[derive(Clone, Debug)]
pub struct Metrics {
    /// The page.
    pub page: MetricsPage,
    /// The node's assignments.
    pub desired: watch::Receiver<Arc<Desired>>,
}

/// Serves health requests on `addr` until `stop`, and metrics if there are any. A port in use is
/// logged once and retried: the node can do its work without it.
pub async fn serve(
    addr: SocketAddr,
    health: Health,
    metrics: Option<Metrics>,
    stop: CancellationToken,
) {
    let pages = Pages { health, metrics };
    let work = async {
        let listener = bind(addr).await;
        info!(%addr, "serving {}", pages.names());
        accept(&listener, &pages).await;
    };
    stop.run_until_cancelled(work).await;
}

async fn bind(addr: SocketAddr) -> TcpListener {
    let mut said = false;
    loop {
        match TcpListener::bind(addr).await {
            Ok(listener) => return listener,
            Err(error) if said => {
                tracing::debug!(%addr, %error, "still cannot listen for /healthz")
            }
            Err(error) => {
                said = true;
                warn!(
                    %addr, %error,
                    "cannot serve /healthz and /readyz; choose another address with \"weft daemon \
                     --health-addr\", or disable them with \"--health-addr off\""
                );
            }
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// Accepts connections for as long as it is polled. Dropping it closes open ones.
pub(super) async fn accept(listener: &TcpListener, pages: &Pages) {
    let mut open = VecDeque::<AbortOnDropHandle<_>>::new();
    loop {
        match listener.accept().await {
            Ok((stream, client)) => {
                open.retain(|connection| !connection.is_finished());
                if open.len() >= CONNECTIONS_MAX {
                    open.pop_front();
                }
                let served = serve_connection(stream, client.ip(), pages.clone());
                let task = tokio::spawn(tokio::time::timeout(CONNECTION_MAX_AGE, served));
                open.push_back(AbortOnDropHandle::new(task));
                // Or a burst could replace a connection before its request is read.
                tokio::task::yield_now().await;
            }
            Err(error) => {
                warn!(%error, "cannot accept a /healthz connection");
                sleep(RETRY_INTERVAL).await;
            }
        }
    }
}

async fn serve_connection(stream: TcpStream, client: IpAddr, pages: Pages) {
    let answer = service_fn(move |request: Request<Incoming>| {
        let pages = pages.clone();
        async move { Ok::<_, Infallible>(pages.answer(&request, client).await) }
    });
    let served = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .serve_connection(TokioIo::new(stream), answer)
        .await;
    if let Err(error) = served {
        tracing::debug!(%error, "invalid /healthz request");
    }
}

impl Pages {
    fn names(&self) -> &'static str {
        match self.metrics {
            Some(_) => "/healthz, /readyz and /metrics",
            None => "/healthz and /readyz",
        }
    }

    pub(super) async fn answer<B>(&self, request: &Request<B>, client: IpAddr) -> Response<String> {
        let reads = matches!(*request.method(), http::Method::GET | http::Method::HEAD);
        let (status, text) = match (reads, request.uri().path(), &self.metrics) {
            (false, _, _) => (StatusCode::METHOD_NOT_ALLOWED, "use GET\n".to_owned()),
            (true, "/healthz", _) => (StatusCode::OK, "ok\n".to_owned()),
            (true, "/readyz", _) => self.readiness(request.uri().query().unwrap_or_default()),
            (true, "/metrics", Some(metrics)) => {
                let allowed = metrics_access::allows(&metrics.desired.borrow(), client);
                if allowed {
                    (StatusCode::OK, metrics.page.text().await)
                } else {
                    (StatusCode::FORBIDDEN, metrics_access::refusal(client))
                }
            }
            (true, _, _) => (StatusCode::NOT_FOUND, format!("there is {}\n", self.names())),
        };
        response(status, text)
    }

    /// Ignores other parameters than `port`, such as those that load balancers add against caches.
    fn readiness(&self, query: &str) -> (StatusCode, String) {
        let ports = query.split('&').filter_map(|parameter| parameter.strip_prefix("port="));
        let Ok(ports) = ports.map(str::parse).collect::<Result<Vec<u16>, _>>() else {
            let text = "invalid port: expected a published port, as in /readyz?port=8080\n";
            return (StatusCode::BAD_REQUEST, text.to_owned());
        };
        let of_ports = || ports.iter().try_for_each(|port| self.health.serves_port(*port));
        match self.health.ready().and_then(|()| of_ports()) {
            Ok(()) => (StatusCode::OK, "ready\n".to_owned()),
            Err(why) => {
                let text = format!("this node should get no traffic: {why}\n");
                (StatusCode::SERVICE_UNAVAILABLE, text)
            }
        }
    }
}

fn response(status: StatusCode, text: String) -> Response<String> {
    let mut page = Response::new(text);
    *page.status_mut() = status;
    let headers = page.headers_mut();
    // The version of the Prometheus text format; other clients ignore it.
    let text = http::HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
    headers.insert(CONTENT_TYPE, text);
    headers.insert(CACHE_CONTROL, http::HeaderValue::from_static("no-store"));
    if status == StatusCode::METHOD_NOT_ALLOWED {
        headers.insert(ALLOW, http::HeaderValue::from_static("GET, HEAD"));
    }
    page
}
