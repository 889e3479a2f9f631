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
    pub habits: &'static [ConnectionReuse],
    /// Timeout of a response.
    pub patience: Duration,
    /// Pause between two requests: without it, the clients would starve the cluster of CPU time,
    /// and fill the kernel's connection table, which keeps each connection for two minutes.
    pub rest: Duration,
}

impl Default for LoadOptions {
    /// Both kinds of clients, a timeout longer than any pause of a busy machine, and a rate that
    /// detects faults of a few milliseconds.
    fn default() -> Self {
        LoadOptions {
            habits: &[ConnectionReuse::Fresh, ConnectionReuse::KeepAlive],
            patience: Duration::from_secs(5),
            rest: Duration::from_millis(5),
        }
    }
}

/// Running clients.
#[derive(Debug)]
pub struct Load {
    stop: Arc<AtomicBool>,
    answered: Arc<AtomicUsize>,
    clients: Vec<JoinHandle<anyhow::Result<Report>>>,
}

/// Result of the load.
#[derive(Debug, Default)]
pub struct Report {
    /// Number of successful requests.
    pub answered: usize,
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
        let answered = Arc::new(AtomicUsize::new(0));
        let mut clients = Vec::new();
        for target in targets.iter().copied() {
            for habit in options.habits.iter().copied() {
                let (netns, stop) = (from.clone(), stop.clone());
                let answered = answered.clone();
                clients.push(std::thread::Builder::new().spawn(move || {
                    let client = Client::new(target, habit, options);
                    Ok(netns.run(|| client.work(&stop, &answered))?)
                })?);
            }
        }
        Ok(Load { stop, answered, clients })
    }

    /// Number of successful requests so far.
    pub fn answered(&self) -> usize {
        self.answered.load(Ordering::Relaxed)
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
            all.answered += one.answered;
            all.failed.extend(one.failed);
            all.last_failed = all.last_failed.max(one.last_failed);
        }
        Ok(all)
    }
}

struct Client {
    target: SocketAddr,
    habit: ConnectionReuse,
    options: LoadOptions,
    open: Option<TcpStream>,
}

impl Client {
    fn new(target: SocketAddr, habit: ConnectionReuse, options: LoadOptions) -> Self {
        Client { target, habit, options, open: None }
    }

    fn work(mut self, stop: &AtomicBool, answered: &AtomicUsize) -> Report {
        let mut report = Report::default();
        while !stop.load(Ordering::Relaxed) && report.answered < MAX_REQUESTS {
            std::thread::sleep(self.options.rest);
            let begun = Instant::now();
            match self.ask() {
                Ok(()) => {
                    report.answered += 1;
                    answered.fetch_add(1, Ordering::Relaxed);
                }
                Err(why) => {
                    report.last_failed = Some(begun);
                    let now = Utc::now().format("%T%.3f");
                    report.failed.push(format!(
                        "{now} {} {:?} after {:?}: {why}",
                        self.target,
                        self.habit,
                        begun.elapsed()
                    ));
                }
            }
            if report.failed.len() >= MAX_FAILURES {
                break;
            }
        }
        report
    }

    fn ask(&mut self) -> Result<(), String> {
        let kept = self.open.take();
        if let Some(kept) = kept {
            match self.on(kept) {
                // It was closed while nothing was asked.
                Err(Trouble::Closed) => {}
                Err(Trouble::Other(why)) => return Err(why),
                Ok(()) => return Ok(()),
            }
        }
        let fresh = TcpStream::connect_timeout(&self.target, self.options.patience)
            .map_err(|why| format!("connect: {why}"))?;
        self.on(fresh).map_err(|trouble| match trouble {
            Trouble::Closed => "closed before an answer".to_owned(),
            Trouble::Other(why) => why,
        })
    }

    fn on(&mut self, mut stream: TcpStream) -> Result<(), Trouble> {
        let keep = self.habit == ConnectionReuse::KeepAlive;
        let other = |why: std::io::Error| Trouble::Other(why.to_string());
        stream.set_read_timeout(Some(self.options.patience)).map_err(other)?;
        stream.set_nodelay(true).map_err(other)?;
        let connection = if keep { "keep-alive" } else { "close" };
        let request = format!("GET / HTTP/1.1\r\nHost: weft\r\nConnection: {connection}\r\n\r\n");
        stream.write_all(request.as_bytes()).map_err(|_| Trouble::Closed)?;
        let answer = read_answer(&mut stream)?;
        if !answer.head.starts_with("HTTP/1.1 200") {
            return Err(Trouble::Other(format!("answered {:?}", answer.head)));
        }
        if keep && !answer.last {
            self.open = Some(stream);
        }
        Ok(())
    }
}

enum Trouble {
    /// Before anything was answered.
    Closed,
    Other(String),
}

struct Answer {
    head: String,
    /// The server ends the connection after it.
    last: bool,
}

fn read_answer(stream: &mut TcpStream) -> Result<Answer, Trouble> {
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
                return Ok(Answer {
                    last: head.contains("connection: close"),
                    head: head.to_ascii_uppercase(),
                });
            }
        }
        match stream.read(&mut piece) {
            Ok(0) if seen.is_empty() => return Err(Trouble::Closed),
            Ok(0) => return Err(Trouble::Other("cut off in an answer".to_owned())),
            Ok(count) => seen.extend_from_slice(&piece[..count]),
            Err(why) if seen.is_empty() && why.kind() == std::io::ErrorKind::ConnectionReset => {
                return Err(Trouble::Closed);
            }
            Err(why) => return Err(Trouble::Other(format!("read: {why}"))),
        }
    }
}
