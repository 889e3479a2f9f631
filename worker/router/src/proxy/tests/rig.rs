//! Test harness: a proxy with tasks and clients.

use crate::completed_request::{Exchange, Recorder};
use crate::filter::Clients;
use crate::proxy::limits::Limits;
use crate::proxy::{Connection, Spawn, Worker, serve};
use crate::state::{Backend, RoutedService, State};
use crate::write_batcher::WriteBatcher;
use arc_swap::ArcSwap;
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::LocalOptions;
use tokio_util::sync::CancellationToken;
use weft_proto::assignment::HttpRouterRecord;
use weft_proto::object::Data;
use weft_proto::{ServiceId, TaskId};
use weft_routes::*;

pub(super) type Reply = Response<BoxBody<Bytes, Infallible>>;

/// Runs a test in the same kind of runtime as the router's threads.
pub(super) fn run<F: Future>(test: F) -> F::Output {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build_local(LocalOptions::default());
    let timeout = async {
        let limit = std::time::Duration::from_secs(30);
        tokio::time::timeout(limit, test).await.unwrap()
    };
    runtime.unwrap().block_on(timeout)
}

/// The recorded requests: status, service, task, error and request line.
#[derive(Clone, Debug, Default)]
pub(super) struct Records(pub(super) Rc<RefCell<Vec<String>>>);

impl Recorder for Records {
    fn record(&self, exchange: &Exchange<'_>) {
        let Exchange { status, service, task, error, method, host, target, sent, .. } = exchange;
        let service = service.unwrap_or("-");
        let task = task.unwrap_or("-");
        let line = format!("{status} {service} {task} {sent} {method} {host}{target} {error}");
        self.0.borrow_mut().push(line.trim().into());
    }
}

/// A service: its name, its route, and the addresses of its tasks (127.0.0.N).
pub(super) struct Service {
    pub(super) route: Route,
    pub(super) name: &'static str,
    pub(super) tasks: Vec<Arc<Backend>>,
    pub(super) far: BTreeSet<TaskId>,
    pub(super) secrets: BTreeMap<String, Data>,
}

/// Task N, which is at 127.0.0.N.
pub(super) fn task(number: u8) -> Arc<Backend> {
    Arc::new(Backend {
        task: TaskId::from_entropy(u128::from(number)),
        name: format!("web.{number}"),
        addr: Ipv4Addr::new(127, 0, 0, number),
        moved: None,
        open: Arc::new(AtomicUsize::new(0)),
    })
}

/// A route that forwards the requests for a host.
pub(super) fn route(host: &str, forward: Forward) -> Route {
    Route {
        name: String::new(),
        dialect: Dialect::Weft,
        owner: weft_routes::Owner::default(),
        service_cluster: None,
        matches: Matches { hosts: vec![HostPattern::Exact(host.into())], ..Matches::default() },
        tls: None,
        action: Action::Forward(Box::new(forward)),
    }
}

pub(super) fn service(route: Route, tasks: &[Arc<Backend>]) -> Service {
    Service {
        route,
        name: "web",
        tasks: tasks.to_vec(),
        far: BTreeSet::new(),
        secrets: BTreeMap::new(),
    }
}

pub(super) fn state(services: Vec<Service>, trusted: &[&str]) -> State {
    let entries = services.into_iter().enumerate().map(|(number, service)| Entry {
        service: Arc::new(RoutedService {
            id: ServiceId::from_entropy(number as u128),
            name: service.name.into(),
            backends: service.tasks,
            far: service.far,
            secrets: service.secrets,
        }),
        route: service.route.into(),
    });
    let entries: Vec<_> = entries.collect();
    State {
        services: entries.iter().map(|entry| (entry.service.id, entry.service.clone())).collect(),
        revision: 1,
        settings: HttpRouterRecord {
            port: 80,
            tls_port: 443,
            service_cluster: None,
            trusted_proxies: trusted.iter().map(|net| net.parse().unwrap()).collect(),
            challenges: Vec::new(),
            access_log: true,
        },
        serves_https: false,
        table: Table::new(entries),
    }
}

/// A router that serves connections to an address.
pub(super) struct Rig {
    pub(super) addr: SocketAddr,
    pub(super) state: Arc<ArcSwap<State>>,
    pub(super) records: Records,
}

impl Rig {
    pub(super) async fn new(services: Vec<Service>) -> Self {
        Self::with(state(services, &[]), Limits::default(), None).await
    }

    /// With a `server_name`, connections are treated as TLS connections with that SNI.
    pub(super) async fn with(
        state: State,
        limits: Limits,
        server_name: Option<&'static str>,
    ) -> Self {
        let records = Records::default();
        let state = Arc::new(ArcSwap::from_pointee(state));
        let recorder = Rc::new(records.clone());
        let shutdown = CancellationToken::new();
        let mut worker = Worker::new(
            state.clone(),
            Arc::<Clients>::default(),
            recorder,
            WriteBatcher::default(),
            shutdown,
        );
        worker.limits = limits;
        let worker = Rc::new(worker);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        tokio::task::spawn_local(async move {
            loop {
                let (io, client) = listener.accept().await.unwrap();
                io.set_nodelay(true).unwrap();
                let connection = Connection {
                    probed: None,
                    client,
                    local: addr,
                    server_name: server_name.map(String::from),
                    http2: false,
                };
                let io = worker.batcher.attach(io);
                tokio::task::spawn_local(serve(io, connection, worker.clone()));
            }
        });
        Self { addr, state, records }
    }

    /// Sends a request over a new connection.
    pub(super) async fn send<B>(&self, request: Request<B>) -> Response<Incoming>
    where
        B: hyper::body::Body + 'static,
        B::Data: Send,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        self.http1().await.send_request(request).await.unwrap()
    }

    pub(super) async fn http1<B>(&self) -> http1::SendRequest<B>
    where
        B: hyper::body::Body + 'static,
        B::Data: Send,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let io = TcpStream::connect(self.addr).await.unwrap();
        let (sender, connection) = http1::handshake(TokioIo::new(io)).await.unwrap();
        tokio::task::spawn_local(async move { connection.with_upgrades().await });
        sender
    }

    pub(super) async fn http2<B>(&self) -> http2::SendRequest<B>
    where
        B: hyper::body::Body + Unpin + 'static,
        B::Data: Send,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let io = TcpStream::connect(self.addr).await.unwrap();
        let io = TokioIo::new(io);
        let (sender, connection) = http2::handshake(Spawn, io).await.unwrap();
        tokio::task::spawn_local(connection);
        sender
    }

    /// Sends raw bytes, and returns everything received until the connection closes.
    pub(super) async fn raw(&self, bytes: &[u8]) -> String {
        let mut io = TcpStream::connect(self.addr).await.unwrap();
        io.write_all(bytes).await.unwrap();
        let mut response = Vec::new();
        // A reset also counts as a close.
        let _end = io.read_to_end(&mut response).await;
        String::from_utf8_lossy(&response).into_owned()
    }

    /// Waits for `count` recorded requests and returns them.
    pub(super) async fn records(&self, count: usize) -> Vec<String> {
        while self.records.0.borrow().len() < count {
            tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        }
        self.records.0.borrow().clone()
    }
}

/// Starts a task with a request handler, and returns its port. Port 0 picks a free one.
pub(super) async fn start<F, R>(number: u8, port: u16, http2: bool, response: F) -> u16
where
    F: Fn(Request<Incoming>) -> R + Clone + 'static,
    R: Future<Output = Reply> + 'static,
{
    let listener = TcpListener::bind((Ipv4Addr::new(127, 0, 0, number), port)).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::task::spawn_local(async move {
        loop {
            let (io, _) = listener.accept().await.unwrap();
            let response = response.clone();
            let service = service_fn(move |request| {
                let response = response(request);
                async move { Ok::<_, Infallible>(response.await) }
            });
            let io = TokioIo::new(io);
            tokio::task::spawn_local(async move {
                if http2 {
                    let http = hyper::server::conn::http2::Builder::new(Spawn);
                    let _ended = http.serve_connection(io, service).await;
                } else {
                    let http = hyper::server::conn::http1::Builder::new();
                    let _ended = http.serve_connection(io, service).with_upgrades().await;
                }
            });
        }
    });
    port
}

pub(super) fn text(text: impl Into<Bytes>) -> Reply {
    Response::new(Full::new(text.into()).boxed())
}

/// Echoes the request as received: request line, headers in order, and body.
pub(super) async fn echo(request: Request<Incoming>) -> Reply {
    let (head, body) = request.into_parts();
    let mut lines: Vec<String> = head
        .headers
        .iter()
        .map(|(name, value)| format!("{name}: {}", value.to_str().unwrap()))
        .collect();
    lines.sort();
    let body = body.collect().await.unwrap();
    let trailers = format!("{:?}", body.trailers());
    let body = String::from_utf8(body.to_bytes().to_vec()).unwrap();
    let line = format!("{} {} {:?}", head.method, head.uri, head.version);
    text(format!("{line}\n{}\n\n{body}\n{trailers}", lines.join("\n")))
}

pub(super) async fn body(response: Response<Incoming>) -> String {
    let body = response.into_body().collect().await.unwrap().to_bytes();
    String::from_utf8(body.to_vec()).unwrap()
}

pub(super) fn get(host: &str, path: &str) -> http::request::Builder {
    Request::get(path).header("host", host)
}

pub(super) fn empty() -> Full<Bytes> {
    Full::default()
}

/// Starts a raw TCP task. `serve` gets each connection with its index.
pub(super) async fn start_raw<F, R>(number: u8, port: u16, serve: F) -> u16
where
    F: Fn(TcpStream, usize) -> R + 'static,
    R: Future<Output = ()> + 'static,
{
    let listener = TcpListener::bind((Ipv4Addr::new(127, 0, 0, number), port)).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::task::spawn_local(async move {
        for number in 0..=usize::MAX {
            let (io, _) = listener.accept().await.unwrap();
            tokio::task::spawn_local(serve(io, number));
        }
    });
    port
}

/// Reads the request line and headers.
pub(super) async fn read_head(io: &mut TcpStream) -> String {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        match io.read_u8().await {
            Ok(byte) => head.push(byte),
            Err(_) => break,
        }
    }
    String::from_utf8(head).unwrap()
}

/// Responds with a short text, and keeps the connection open.
pub(super) async fn respond_text(io: &mut TcpStream, text: &str) {
    let length = text.len();
    let response = format!("HTTP/1.1 200 OK\r\ncontent-length: {length}\r\n\r\n{text}");
    io.write_all(response.as_bytes()).await.unwrap();
}
