//! Simulates the network between managers and agents, with latency, packet loss, partitions and
//! crashed peers.
//!
//! Connections behave like TCP: bytes arrive in order or not at all, a lost packet is a delay, a
//! partitioned direction delivers its bytes after it heals, and the peer of a dead process gets a
//! reset if a packet can reach it.

mod stream;

#[cfg(test)]
mod tests;

pub use stream::SimStream;

use crate::rng::SimRng;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::Ipv4Addr;
use std::sync::{Arc, Weak};
use std::time::Duration;
use stream::Connection;
use tokio::sync::mpsc;
use tokio::time::sleep;
use tonic::transport::{Channel, Endpoint};
use tower::service_fn;

/// Address of a machine. Managers use their Raft node IDs, agents the numbers from 100, and their
/// copies those from 200.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SimAddr(pub u64);

impl SimAddr {
    /// Returns the IP address that it has at first.
    pub fn first_ip(self) -> Ipv4Addr {
        Ipv4Addr::new(192, 0, 2, u8::try_from(self.0).unwrap_or(255))
    }

    /// Returns the address of a copy of this worker.
    pub fn of_copy(self) -> SimAddr {
        SimAddr(self.0 + 100)
    }

    /// Returns the machine whose identity this one has.
    pub fn original(self) -> SimAddr {
        if self.0 > 200 { SimAddr(self.0 - 100) } else { self }
    }
}

/// Connect timeout.
const DIAL: Duration = Duration::from_millis(500);
/// Additional latency of a retransmitted packet.
const RESENT: Duration = Duration::from_millis(200);

/// Latency and packet loss.
#[derive(Clone, Copy, Debug)]
pub struct LinkQuality {
    /// Minimum latency in milliseconds.
    pub min_ms: u64,
    /// Maximum latency in milliseconds.
    pub max_ms: u64,
    /// Packet loss in thousandths; lost packets are retransmitted.
    pub lost: u64,
}

/// A healthy local network.
pub const HEALTHY: LinkQuality = LinkQuality { min_ms: 0, max_ms: 2, lost: 0 };

/// The network. Clones share it.
#[derive(Clone, Debug)]
pub struct Net(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    rng: SimRng,
    link_quality: LinkQuality,
    cut: BTreeSet<(SimAddr, SimAddr)>,
    /// The addresses of machines that have been given another one.
    ips: BTreeMap<SimAddr, Ipv4Addr>,
    /// Current incarnation of each process.
    lives: BTreeMap<SimAddr, u64>,
    listeners: BTreeMap<SimAddr, mpsc::UnboundedSender<io::Result<SimStream>>>,
    lines: Vec<Weak<Connection>>,
    packets: u64,
    lost: u64,
}

/// One incarnation of a process: its handle for using the network.
#[derive(Clone, Debug)]
pub struct Incarnation {
    net: Net,
    /// Machine that it runs on.
    pub place: SimAddr,
    number: u64,
}

impl Net {
    /// A healthy network.
    pub fn new(rng: SimRng) -> Net {
        Net(Arc::new(Mutex::new(State {
            rng,
            link_quality: HEALTHY,
            cut: BTreeSet::new(),
            ips: BTreeMap::new(),
            lives: BTreeMap::new(),
            listeners: BTreeMap::new(),
            lines: Vec::new(),
            packets: 0,
            lost: 0,
        })))
    }

    /// Starts a new incarnation on a machine.
    pub fn begin(&self, place: SimAddr) -> Incarnation {
        let mut state = self.0.lock();
        let number = state.lives.entry(place).or_insert(0);
        *number += 1;
        Incarnation { net: self.clone(), place, number: *number }
    }

    /// Kills the process on a machine, and its connections.
    pub fn kill(&self, place: SimAddr) {
        let mut state = self.0.lock();
        *state.lives.entry(place).or_insert(0) += 1;
        state.listeners.remove(&place);
        for line in state.lines() {
            line.die(place);
        }
    }

    /// Returns the IP address of a machine.
    pub fn ip(&self, place: SimAddr) -> Ipv4Addr {
        self.0.lock().ips.get(&place).copied().unwrap_or(place.first_ip())
    }

    /// Gives a worker another IP address.
    pub fn set_ip(&self, place: SimAddr, ip: Ipv4Addr) {
        self.0.lock().ips.insert(place, ip);
    }

    /// Checks whether packets pass in both directions.
    pub fn connects(&self, one: SimAddr, other: SimAddr) -> bool {
        !self.is_cut(one, other) && !self.is_cut(other, one)
    }

    /// Blocks all traffic between two machines.
    pub fn cut_both_ways(&self, one: SimAddr, other: SimAddr) {
        self.cut(one, other);
        self.cut(other, one);
    }

    /// Blocks all traffic from one machine to another.
    pub fn cut(&self, from: SimAddr, to: SimAddr) {
        self.0.lock().cut.insert((from, to));
    }

    /// Removes all partitions, latency and loss.
    pub fn heal(&self) {
        let mut state = self.0.lock();
        state.cut.clear();
        state.link_quality = HEALTHY;
        for line in state.lines() {
            line.wake();
        }
    }

    /// Changes latency and packet loss.
    pub fn set_link_quality(&self, link_quality: LinkQuality) {
        self.0.lock().link_quality = link_quality;
    }

    /// Number of packets sent, and of those retransmitted.
    pub fn packets(&self) -> (u64, u64) {
        let state = self.0.lock();
        (state.packets, state.lost)
    }

    fn is_cut(&self, from: SimAddr, to: SimAddr) -> bool {
        self.0.lock().cut.contains(&(from, to))
    }

    /// Latency of the next packet.
    fn delay(&self) -> Duration {
        let mut state = self.0.lock();
        state.packets += 1;
        let LinkQuality { min_ms, max_ms, lost } = state.link_quality;
        let lost = state.rng.per_mille(lost);
        state.lost += u64::from(lost);
        let delay = state.rng.millis(min_ms, max_ms);
        if lost { delay + RESENT } else { delay }
    }

    fn is_living(&self, life: &Incarnation) -> bool {
        self.0.lock().lives.get(&life.place) == Some(&life.number)
    }

    async fn refuses(&self, from: &Incarnation, to: SimAddr) -> bool {
        sleep(self.delay()).await;
        if !self.is_living(from) || self.is_cut(from.place, to) || self.is_cut(to, from.place) {
            sleep(RESENT).await;
            return false;
        }
        sleep(self.delay()).await;
        !self.0.lock().listeners.contains_key(&to)
    }

    async fn connect(&self, from: &Incarnation, to: SimAddr) -> io::Result<SimStream> {
        let refused = || io::Error::from(io::ErrorKind::ConnectionRefused);
        let there = self.delay();
        sleep(there).await;
        if !self.is_living(from) {
            return Err(io::Error::from(io::ErrorKind::NotConnected));
        }
        if self.is_cut(from.place, to) || self.is_cut(to, from.place) {
            sleep(DIAL).await;
            return Err(io::Error::from(io::ErrorKind::TimedOut));
        }
        let (near, far, line) = stream::pair(self.clone(), from.place, to);
        {
            let mut state = self.0.lock();
            let listener = state.listeners.get(&to).ok_or_else(refused)?;
            listener.send(Ok(far)).map_err(|_| refused())?;
            state.lines.push(Arc::downgrade(&line));
        }
        sleep(self.delay()).await;
        Ok(near)
    }
}

impl State {
    fn lines(&mut self) -> Vec<Arc<Connection>> {
        self.lines.retain(|line| line.strong_count() > 0);
        self.lines.iter().filter_map(Weak::upgrade).collect()
    }
}

impl Incarnation {
    /// Accepts connections until this incarnation ends.
    pub fn listen(&self) -> mpsc::UnboundedReceiver<io::Result<SimStream>> {
        let (accept, accepted) = mpsc::unbounded_channel();
        let mut state = self.net.0.lock();
        state.listeners.insert(self.place, accept);
        accepted
    }

    /// Checks whether a connection would be refused, because nothing listens there.
    pub async fn refuses(self, to: SimAddr) -> bool {
        self.net.refuses(&self, to).await
    }

    /// A lazily connected channel to a machine.
    pub fn channel(&self, to: SimAddr) -> Channel {
        let life = self.clone();
        let dial = service_fn(move |_| {
            let life = life.clone();
            async move {
                let pipe = life.net.connect(&life, to).await?;
                Ok::<_, io::Error>(hyper_util::rt::TokioIo::new(pipe))
            }
        });
        Endpoint::from_static("http://sim").connect_with_connector_lazy(dial)
    }
}
