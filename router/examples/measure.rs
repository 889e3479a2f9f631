//! Measures the processor time that a proxy takes for a request: this router, or any other one.
//!
//! ```text
//! measure task 127.0.0.1:9000                      answers every request with a few bytes
//! measure route 127.0.0.1:8000 127.0.0.1:9000      routes all requests to a task, in one thread
//! measure load 127.0.0.1:8000 PID [http2]          asks for some seconds; PID is that of the proxy
//! ```

use arc_swap::ArcSwap;
use bytes::Bytes;
use http::Request;
use http_body_util::BodyExt;
use http_body_util::Empty;
use hyper_util::rt::TokioIo;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::error::Error;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;
use tokio::net::TcpStream;
use tokio::task::LocalSet;
use tokio::task::spawn_local;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use weft_proto::ServiceId;
use weft_proto::TaskId;
use weft_proto::assignment::HttpRouterRecord;
use weft_router::Backend;
use weft_router::Clients;
use weft_router::Connection;
use weft_router::Exchange;
use weft_router::Recorder;
use weft_router::RoutedService;
use weft_router::State;
use weft_router::Worker;
use weft_router::serve;
use weft_routes::Action;
use weft_routes::Dialect;
use weft_routes::Entry;
use weft_routes::Forward;
use weft_routes::Matches;
use weft_routes::Route;
use weft_routes::Table;

type Outcome = Result<(), Box<dyn Error>>;

/// Connections of the load, and streams of each with HTTP/2.
const CONNECTIONS: usize = 64;
const STREAMS: usize = 8;
/// How long the load lasts.
const TIME: Duration = Duration::from_secs(5);
/// Ticks of the kernel's clock in a second (`getconf CLK_TCK`).
const TICKS: f64 = 100.0;

fn main() -> Outcome {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    LocalSet::new().block_on(&runtime, async {
        match arguments[..] {
            ["task", listen] => task(listen.parse()?).await,
            ["route", listen, task] => route(listen.parse()?, task.parse()?).await,
            ["load", proxy, pid] => load(proxy.parse()?, pid, false).await,
            ["load", proxy, pid, "http2"] => load(proxy.parse()?, pid, true).await,
            _ => Err("expected task, route or load: see the first lines of this file".into()),
        }
    })
}

async fn task(listen: SocketAddr) -> Outcome {
    let listener = TcpListener::bind(listen).await?;
    loop {
        let (mut io, _) = listener.accept().await?;
        io.set_nodelay(true)?;
        spawn_local(async move {
            let mut buffer = [0; 8192];
            // Requests without bodies come in one piece here.
            while io.read(&mut buffer).await.is_ok_and(|read| read > 0) {
                let answer = b"HTTP/1.1 200 OK\r\ncontent-length: 13\r\n\r\nHello, world!";
                if io.write_all(answer).await.is_err() {
                    return;
                }
            }
        });
    }
}

struct Nobody;

impl Recorder for Nobody {
    fn record(&self, exchange: &Exchange<'_>) {
        std::hint::black_box(exchange);
    }
}

fn state(task: SocketAddr) -> Result<State, Box<dyn Error>> {
    let SocketAddr::V4(addr) = task else {
        return Err("expected an IPv4 address of the task".into());
    };
    let backend = Backend {
        task: TaskId::from_entropy(1),
        name: "web.1".into(),
        addr: *addr.ip(),
        open: 0.into(),
    };
    let entry = Entry {
        route: Arc::new(Route {
            name: String::new(),
            dialect: Dialect::Weft,
            service_cluster: None,
            matches: Matches::default(),
            tls: None,
            action: Action::Forward(Box::new(Forward::to(addr.port()))),
        }),
        service: Arc::new(RoutedService {
            id: ServiceId::from_entropy(1),
            name: "web".into(),
            backends: vec![Arc::new(backend)],
            secrets: BTreeMap::new(),
        }),
    };
    Ok(State {
        revision: 1,
        settings: HttpRouterRecord {
            port: 80,
            tls_port: 443,
            service_cluster: None,
            trusted_proxies: Vec::new(),
            challenges: Vec::new(),
            access_log: true,
        },
        table: Table::new([entry]),
    })
}

async fn route(listen: SocketAddr, task: SocketAddr) -> Outcome {
    let state = Arc::new(ArcSwap::from_pointee(state(task)?));
    let clients = Arc::<Clients>::default();
    let worker = Worker::new(state, clients, Rc::new(Nobody), CancellationToken::new());
    let worker = Rc::new(worker);
    let listener = TcpListener::bind(listen).await?;
    loop {
        let (io, client) = listener.accept().await?;
        io.set_nodelay(true)?;
        let connection = Connection {
            client,
            local: listen,
            server_name: None,
            http2: false,
        };
        spawn_local(serve(io, connection, worker.clone()));
    }
}

/// Processor time of a process, in seconds.
fn processor_time(pid: &str) -> Result<f64, Box<dyn Error>> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let fields = text.rsplit(") ").next().unwrap_or_default();
    let times = fields.split(' ').skip(11).take(2);
    let ticks: Result<Vec<f64>, _> = times.map(str::parse::<f64>).collect();
    Ok(ticks?.iter().sum::<f64>() / TICKS)
}

async fn load(proxy: SocketAddr, pid: &str, http2: bool) -> Outcome {
    let answered = Rc::new(Cell::new(0_u32));
    for _ in 0..CONNECTIONS / if http2 { STREAMS } else { 1 } {
        let answered = answered.clone();
        spawn_local(async move {
            let ended = match http2 {
                true => ask_http2(proxy, answered).await,
                false => ask(proxy, &answered).await,
            };
            if let Err(error) = ended {
                eprintln!("a connection has failed: {error}");
            }
        });
    }
    tokio::time::sleep(TIME / 5).await;
    let begin = (Instant::now(), processor_time(pid)?, answered.get());
    tokio::time::sleep(TIME).await;
    let requests = f64::from(answered.get() - begin.2);
    let processor = processor_time(pid)? - begin.1;
    let rate = requests / begin.0.elapsed().as_secs_f64();
    let each = processor * 1e6 / requests;
    println!("{each:.1} us of processor time a request, {rate:.0} requests a second");
    Ok(())
}

async fn ask(proxy: SocketAddr, answered: &Cell<u32>) -> Outcome {
    let mut io = TcpStream::connect(proxy).await?;
    io.set_nodelay(true)?;
    let mut buffer = [0; 8192];
    loop {
        io.write_all(b"GET / HTTP/1.1\r\nhost: a.io\r\n\r\n")
            .await?;
        let mut read = 0;
        while !buffer[..read].ends_with(b"world!") {
            match io.read(&mut buffer[read..]).await? {
                0 => return Err("the proxy has closed the connection".into()),
                more => read += more,
            }
        }
        answered.set(answered.get() + 1);
    }
}

#[derive(Clone)]
struct Spawn;

impl<F: Future + 'static> hyper::rt::Executor<F> for Spawn {
    fn execute(&self, future: F) {
        spawn_local(async move {
            future.await;
        });
    }
}

async fn ask_http2(proxy: SocketAddr, answered: Rc<Cell<u32>>) -> Outcome {
    let io = TcpStream::connect(proxy).await?;
    io.set_nodelay(true)?;
    let io = TokioIo::new(io);
    let (sender, connection) = hyper::client::conn::http2::handshake(Spawn, io).await?;
    for _ in 0..STREAMS {
        let mut sender = sender.clone();
        let answered = answered.clone();
        spawn_local(async move {
            loop {
                let request = Request::get("http://a.io/").body(Empty::<Bytes>::new());
                let Ok(request) = request else { return };
                let Ok(response) = sender.send_request(request).await else {
                    return;
                };
                if response.into_body().collect().await.is_ok() {
                    answered.set(answered.get() + 1);
                }
            }
        });
    }
    Ok(connection.await?)
}
