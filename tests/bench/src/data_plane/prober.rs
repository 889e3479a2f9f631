//! Probes a service from a task continuously, and records when traffic was last sent to a failed
//! node.

use crate::data_plane::dns::encode_query;
use crate::data_plane::traffic::RESET;
use anyhow::Context;
use nix::sys::socket::setsockopt;
use nix::sys::socket::sockopt::Linger;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use std::{io, thread};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;
use weft_kernel::netns::Netns;

/// Interval between two connections, and between two DNS queries.
const PAUSE: Duration = Duration::from_millis(5);
/// Timeout after which a connection counts as sent to the failed node: shorter than the kernel's
/// first SYN retransmission after a second.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(900);
/// DNS resolver of tasks.
pub(crate) const RESOLVER: SocketAddr =
    SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::new(127, 0, 0, 11)), 53);
/// Timeout of a DNS query.
const TIMEOUT: Duration = Duration::from_millis(500);

/// Service to probe.
#[derive(Clone, Debug)]
pub(crate) struct ProbeTarget {
    /// Service name, for DNS queries.
    pub(crate) service: String,
    /// Virtual IP and port, for connections, if it has one.
    pub(crate) at: Option<SocketAddr>,
    /// Address of its task on the node that will fail.
    pub(crate) silent: Ipv4Addr,
}

/// Two threads in a task's namespace: one connects, one sends DNS queries.
#[derive(Debug)]
pub(crate) struct Prober {
    stop: Arc<AtomicBool>,
    connects: JoinHandle<anyhow::Result<Option<Instant>>>,
    queries: JoinHandle<anyhow::Result<Option<Instant>>>,
}

impl Prober {
    /// Starts both threads.
    pub(crate) fn start(from: &Netns, target: &ProbeTarget) -> anyhow::Result<Prober> {
        let stop = Arc::new(AtomicBool::new(false));
        let begin = |work: fn(&ProbeTarget, &AtomicBool) -> anyhow::Result<Option<Instant>>| {
            let (from, target, stop) = (from.clone(), target.clone(), Arc::clone(&stop));
            thread::Builder::new().spawn(move || from.run_in(|| work(&target, &stop))?)
        };
        Ok(Prober { connects: begin(connect)?, queries: begin(run_queries)?, stop })
    }

    /// Stops both threads. Returns the start of the last connection that was sent to the failed
    /// node, and of the last DNS query whose response contained it.
    pub(crate) fn stop(self) -> anyhow::Result<[Option<Instant>; 2]> {
        self.stop.store(true, Ordering::Relaxed);
        let [connects, queries] = [self.connects, self.queries].map(JoinHandle::join);
        let panicked = "a prober thread panicked";
        let connected = connects.ok().context(panicked)??;
        Ok([connected, queries.ok().context(panicked)??])
    }
}

fn connect(target: &ProbeTarget, stop: &AtomicBool) -> anyhow::Result<Option<Instant>> {
    let Some(at) = target.at else { return Ok(None) };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let (mut under_way, mut last) = (JoinSet::new(), None);
        while !stop.load(Ordering::Relaxed) {
            let started = Instant::now();
            under_way.spawn(async move {
                let connected = timeout(CONNECT_TIMEOUT, TcpStream::connect(at)).await;
                if let Ok(Ok(stream)) = &connected {
                    setsockopt(stream, Linger, &RESET)?;
                }
                io::Result::Ok(connected.is_err().then_some(started))
            });
            tokio::time::sleep(PAUSE).await;
            while let Some(done) = under_way.try_join_next() {
                last = last.max(done??);
            }
        }
        while let Some(done) = under_way.join_next().await {
            last = last.max(done??);
        }
        Ok(last)
    })
}

fn run_queries(target: &ProbeTarget, stop: &AtomicBool) -> anyhow::Result<Option<Instant>> {
    let (socket, mut last) = (socket()?, None);
    while !stop.load(Ordering::Relaxed) {
        let started = Instant::now();
        if resolves_failed_task(&socket, target)? {
            last = Some(started);
        }
        thread::sleep(PAUSE);
    }
    Ok(last)
}

/// Checks that a task can reach the node that will fail, both by connection and by DNS.
pub(crate) fn is_reachable(from: &Netns, target: &ProbeTarget) -> anyhow::Result<bool> {
    from.run_in(|| {
        let reached = target.at.is_none_or(|at| {
            let to = (target.silent, at.port()).into();
            std::net::TcpStream::connect_timeout(&to, TIMEOUT).is_ok()
        });
        Ok(reached && resolves_failed_task(&socket()?, target)?)
    })?
}

fn socket() -> io::Result<UdpSocket> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.connect(RESOLVER)?;
    socket.set_read_timeout(Some(TIMEOUT))?;
    Ok(socket)
}

/// Checks whether the DNS response contains the failed task; `false` without a response.
fn resolves_failed_task(socket: &UdpSocket, target: &ProbeTarget) -> io::Result<bool> {
    socket.send(&encode_query(&["tasks", &target.service]))?;
    let mut response = [0; 2048];
    let length = socket.recv(&mut response).unwrap_or(0);
    let response = response.get(..length).unwrap_or_default();
    Ok(response.windows(4).any(|part| part == target.silent.octets()))
}
