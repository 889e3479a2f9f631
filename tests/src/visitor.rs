//! Visits a site as the least forgiving client does: it resolves the name for each request, and tries
//! only the first address.

use crate::CachingResolver;
use anyhow::{Context, ensure};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream, UdpSocket};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};
use weft_rig::Host;

/// Pause between two visits.
const PAUSE: Duration = Duration::from_millis(50);
/// Timeout of a connection, which the kernel accepts however busy the machine is.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1500);
/// Timeout of a response.
const TIMEOUT: Duration = Duration::from_secs(5);

/// One request.
#[derive(Clone, Debug)]
pub struct Visit {
    /// When it began.
    pub at: Instant,
    /// The address that responded with status 200, or what went wrong.
    pub outcome: Result<Ipv4Addr, String>,
}

/// Sends requests until it is dropped.
#[derive(Debug)]
pub struct Visitor(Receiver<Visit>);

impl Visitor {
    /// Starts to request `http://NAME:PORT/` from the namespace of a host.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub fn start(
        from: &Host,
        resolver: &CachingResolver,
        name: &str,
        port: u16,
    ) -> anyhow::Result<Self> {
        let (netns, resolver, name) = (from.netns().clone(), resolver.addr(), name.to_owned());
        let (sender, visits) = channel();
        let visit = move || {
            let at = Instant::now();
            let outcome = first_address(resolver, &name).context("DNS").and_then(|address| {
                get((address, port).into(), &name).context(address).map(|()| address)
            });
            Visit { at, outcome: outcome.map_err(|error| format!("{error:#}")) }
        };
        std::thread::Builder::new().spawn(move || {
            netns.run(|| {
                while sender.send(visit()).is_ok() {
                    std::thread::sleep(PAUSE);
                }
            })
        })?;
        Ok(Self(visits))
    }

    /// Returns the visits that have ended since the last call, oldest first.
    pub fn visits(&self) -> Vec<Visit> {
        self.0.try_iter().collect()
    }
}

/// Asks for the A records of a name that is no alias (RFC 1035, 4.1). Running `dig` twenty times a
/// second would starve the cluster.
fn first_address(resolver: SocketAddr, name: &str) -> anyhow::Result<Ipv4Addr> {
    // One question, with recursion.
    let mut query = vec![0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in name.split('.') {
        query.push(label.len().try_into()?);
        query.extend(label.bytes());
    }
    query.extend([0, 0, 1, 0, 1]);
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.set_read_timeout(Some(TIMEOUT))?;
    socket.send_to(&query, resolver)?;
    let mut response = [0; 512];
    let length = socket.recv(&mut response)?;
    // After the question: a pointer to its name, type, class, TTL, length and address.
    match response.get(query.len()..length) {
        Some(&[0xc0, 12, 0, 1, 0, 1, _, _, _, _, 0, 4, a, b, c, d, ..]) => Ok([a, b, c, d].into()),
        _ => anyhow::bail!("{name} has no address (response code {})", response[3] & 0xf),
    }
}

fn get(target: SocketAddr, name: &str) -> anyhow::Result<()> {
    let mut stream = TcpStream::connect_timeout(&target, CONNECT_TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let request = format!("GET / HTTP/1.1\r\nHost: {name}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    ensure!(response.starts_with("HTTP/1.1 200"), "answered {:?}", response.lines().next());
    Ok(())
}
