//! Generates HTTP load and counts failed requests.

use chrono::Utc;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use weft_rig::Netns;

/// Maximum number of requests of one client.
const MAX_REQUESTS: usize = 200_000;
/// Maximum number of failures to record.
const MAX_FAILURES: usize = 20;

/// Connection reuse of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionReuse {
    /// A new connection for each request.
    Fresh,
    /// Persistent connections. One that the server closed before it sent a response is reopened and
    /// the request retried, as HTTP allows.
    KeepAlive,
}

/// Options of the load.
#[derive(Clone, Copy, Debug)]
pub struct LoadOptions {
    /// Kinds of clients; each target gets one of each.
    pub reuse_modes: &'static [ConnectionReuse],
    /// Timeout of a response.
    pub timeout: Duration,
    /// Pause between two requests: without it, the clients would starve the cluster of CPU time,
    /// and fill the kernel's connection table, which keeps each connection for two minutes.
    pub pause: Duration,
}

impl Default for LoadOptions {
    /// Both kinds of clients, a timeout longer than any pause of a busy machine, and a rate that
    /// detects faults of a few milliseconds.
    fn default() -> Self {
        LoadOptions {
            reuse_modes: &[ConnectionReuse::Fresh, ConnectionReuse::KeepAlive],
            timeout: Duration::from_secs(5),
            pause: Duration::from_millis(5),
        }
    }
}

/// Running clients.
#[derive(Debug)]
pub struct Load {
    stop: Arc<AtomicBool>,
    succeeded: Arc<AtomicUsize>,
    clients: Vec<JoinHandle<anyhow::Result<Report>>>,
}

/// Result of the load.
#[derive(Debug, Default)]
pub struct Report {
    /// Number of successful requests.
    pub succeeded: usize,
    /// Errors of failed requests.
    pub failed: Vec<String>,
    /// Start time of the last failed request.
    pub last_failed: Option<Instant>,
}

impl Load {
    /// Starts clients in a namespace.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub fn start(
        from: &Netns,
        targets: &[SocketAddr],
        options: LoadOptions,
    ) -> anyhow::Result<Load> {
        let stop = Arc::new(AtomicBool::new(false));
        let succeeded = Arc::new(AtomicUsize::new(0));
        let mut clients = Vec::new();
        for target in targets.iter().copied() {
            for reuse in options.reuse_modes.iter().copied() {
                let (netns, stop) = (from.clone(), stop.clone());
                let succeeded = succeeded.clone();
                clients.push(std::thread::Builder::new().spawn(move || {
                    let client = Client::new(target, reuse, options);
                    Ok(netns.run(|| client.work(&stop, &succeeded))?)
                })?);
            }
        }
        Ok(Load { stop, succeeded, clients })
    }

    /// Number of successful requests so far.
    pub fn succeeded(&self) -> usize {
        self.succeeded.load(Ordering::Relaxed)
    }

    /// Stops the clients.
    ///
    /// # Errors
    /// A client could not run.
    pub fn stop(self) -> anyhow::Result<Report> {
        self.stop.store(true, Ordering::Relaxed);
        let mut all = Report::default();
        for client in self.clients {
            let one = client.join().map_err(|_| anyhow::anyhow!("a client panicked"))??;
            all.succeeded += one.succeeded;
            all.failed.extend(one.failed);
            all.last_failed = all.last_failed.max(one.last_failed);
        }
        Ok(all)
    }
}

struct Client {
    target: SocketAddr,
    reuse: ConnectionReuse,
    options: LoadOptions,
    open: Option<TcpStream>,
}

impl Client {
    fn new(target: SocketAddr, reuse: ConnectionReuse, options: LoadOptions) -> Self {
        Client { target, reuse, options, open: None }
    }

    fn work(mut self, stop: &AtomicBool, succeeded: &AtomicUsize) -> Report {
        let mut report = Report::default();
        while !stop.load(Ordering::Relaxed) && report.succeeded < MAX_REQUESTS {
            std::thread::sleep(self.options.pause);
            let started = Instant::now();
            match self.request() {
                Ok(()) => {
                    report.succeeded += 1;
                    succeeded.fetch_add(1, Ordering::Relaxed);
                }
                Err(why) => {
                    report.last_failed = Some(started);
                    let now = Utc::now().format("%T%.3f");
                    report.failed.push(format!(
                        "{now} {} {:?} after {:?}: {why}",
                        self.target,
                        self.reuse,
                        started.elapsed()
                    ));
                }
            }
            if report.failed.len() >= MAX_FAILURES {
                break;
            }
        }
        report
    }

    fn request(&mut self) -> Result<(), String> {
        let kept = self.open.take();
        if let Some(kept) = kept {
            match self.on(kept) {
                // The connection was closed while it was idle.
                Err(RequestError::Closed) => {}
                Err(RequestError::Other(why)) => return Err(why),
                Ok(()) => return Ok(()),
            }
        }
        let fresh = TcpStream::connect_timeout(&self.target, self.options.timeout)
            .map_err(|why| format!("connect: {why}"))?;
        self.on(fresh).map_err(|error| match error {
            RequestError::Closed => "closed before a response".to_owned(),
            RequestError::Other(why) => why,
        })
    }

    fn on(&mut self, mut stream: TcpStream) -> Result<(), RequestError> {
        let keep = self.reuse == ConnectionReuse::KeepAlive;
        let other = |why: std::io::Error| RequestError::Other(why.to_string());
        stream.set_read_timeout(Some(self.options.timeout)).map_err(other)?;
        stream.set_nodelay(true).map_err(other)?;
        let connection = if keep { "keep-alive" } else { "close" };
        let request = format!("GET / HTTP/1.1\r\nHost: weft\r\nConnection: {connection}\r\n\r\n");
        stream.write_all(request.as_bytes()).map_err(|_| RequestError::Closed)?;
        let response = read_response(&mut stream)?;
        if !response.head.starts_with("HTTP/1.1 200") {
            return Err(RequestError::Other(format!("answered {:?}", response.head)));
        }
        if keep && !response.last {
            self.open = Some(stream);
        }
        Ok(())
    }
}

enum RequestError {
    /// Closed before any byte of the response.
    Closed,
    Other(String),
}

struct Response {
    head: String,
    /// The server closes the connection after this response.
    last: bool,
}

fn read_response(stream: &mut TcpStream) -> Result<Response, RequestError> {
    let mut seen = Vec::new();
    let mut piece = [0; 4096];
    loop {
        if let Some(end) = seen.windows(4).position(|four| four == b"\r\n\r\n") {
            let head = String::from_utf8_lossy(&seen[..end]).to_ascii_lowercase();
            let length: usize = head
                .lines()
                .find_map(|line| line.strip_prefix("content-length:"))
                .and_then(|text| text.trim().parse().ok())
                .unwrap_or(0);
            if seen.len() >= end + 4 + length {
                return Ok(Response {
                    last: head.contains("connection: close"),
                    head: head.to_ascii_uppercase(),
                });
            }
        }
        match stream.read(&mut piece) {
            Ok(0) if seen.is_empty() => return Err(RequestError::Closed),
            Ok(0) => return Err(RequestError::Other("truncated response".to_owned())),
            Ok(count) => seen.extend_from_slice(&piece[..count]),
            Err(why) if seen.is_empty() && why.kind() == std::io::ErrorKind::ConnectionReset => {
                return Err(RequestError::Closed);
            }
            Err(why) => return Err(RequestError::Other(format!("read: {why}"))),
        }
    }
}
