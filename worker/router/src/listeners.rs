//! Opens the HTTP and HTTPS ports, with one listening socket per thread.

use crate::ports_in_use::PortsInUse;
use crate::threads::Threads;
use socket2::{Domain, Protocol, SockAddr, SockRef, Socket, TcpKeepalive, Type};
use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::os::fd::{AsFd, BorrowedFd};
use std::path::Path;
use std::time::{Duration, Instant};
use tracing::{info, warn};
use weft_proto::wire;
use weft_routes::Scheme;

/// Listen backlog per socket. The kernel caps it at `net.core.somaxconn`.
const BACKLOG: i32 = 4096;
/// Idle time before the first TCP keepalive probe, and the interval between probes.
const KEEPALIVE: Duration = Duration::from_secs(60);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(15);

/// The router's ports.
#[derive(Debug)]
pub(crate) struct Ports {
    open: BTreeMap<Scheme, Open>,
    /// Ports that cannot be opened, and why.
    failed: BTreeMap<Scheme, (u16, String)>,
    in_use: PortsInUse,
}

#[derive(Debug)]
struct Open {
    port: u16,
    sockets: Vec<TcpListener>,
}

impl Ports {
    /// `dir` is the router's directory.
    pub(crate) fn new(dir: &Path) -> Self {
        Self { open: BTreeMap::new(), failed: BTreeMap::new(), in_use: PortsInUse::new(dir) }
    }

    /// Opens the desired ports, reusing sockets inherited from a previous process where possible,
    /// and closes all others.
    pub(crate) fn adjust(
        &mut self,
        wanted: &BTreeMap<Scheme, u16>,
        inherited: Vec<TcpListener>,
        threads: &Threads,
    ) {
        self.open.retain(|scheme, open| {
            let stays = wanted.get(scheme) == Some(&open.port);
            if !stays {
                info!(port = open.port, "stopped listening");
                threads.close(*scheme);
            }
            stays
        });
        self.in_use.retain(|port| wanted.values().any(|wanted| *wanted == port));
        let mut inherited = inherited;
        let failed_before = std::mem::take(&mut self.failed);
        for (&scheme, &port) in wanted {
            if self.open.contains_key(&scheme) {
                continue;
            }
            let at_port =
                |socket: &mut TcpListener| socket.local_addr().is_ok_and(|at| at.port() == port);
            let sockets: Vec<_> = inherited.extract_if(.., at_port).collect();
            let claimed = if sockets.is_empty() { self.claim(port) } else { Ok(()) };
            let opened = claimed.and_then(|()| {
                complete(sockets, port, threads.count())
                    .and_then(|sockets| threads.listen(scheme, &sockets).map(|()| sockets))
                    .map_err(|error| reason(port, &error))
            });
            match opened {
                Ok(sockets) => {
                    info!(port, "listening");
                    self.open.insert(scheme, Open { port, sockets });
                }
                Err(reason) => {
                    let failed = (port, reason);
                    if failed_before.get(&scheme) != Some(&failed) {
                        warn!("{}", failed.1);
                    }
                    self.failed.insert(scheme, failed);
                }
            }
        }
    }

    /// Checks that no other program has a port, or has had it a moment ago.
    fn claim(&mut self, port: u16) -> Result<(), String> {
        // Without `SO_REUSEPORT`, or the port would be silently shared with a program that sets it.
        if let Err(error) = bind(port, false) {
            if error.kind() == io::ErrorKind::AddrInUse {
                self.in_use.record(port);
            }
            return Err(reason(port, &error));
        }
        self.in_use.claim(port, Instant::now())
    }

    /// Returns true if a port failed to open and should be retried.
    pub(crate) fn incomplete(&self) -> bool {
        !self.failed.is_empty()
    }

    /// Returns the status of every desired port.
    pub(crate) fn report(&self) -> Vec<wire::RouterPort> {
        let all: BTreeMap<u16, String> = self
            .open
            .values()
            .map(|open| (open.port, String::new()))
            .chain(self.failed.values().cloned())
            .collect();
        let port = |(port, error): (u16, String)| wire::RouterPort { port: port.into(), error };
        all.into_iter().map(port).collect()
    }

    /// Returns all listening sockets.
    pub(crate) fn sockets(&self) -> Vec<BorrowedFd<'_>> {
        self.open.values().flat_map(|open| &open.sockets).map(AsFd::as_fd).collect()
    }
}

/// Adds sockets until there is one for each thread.
fn complete(
    mut sockets: Vec<TcpListener>,
    port: u16,
    threads: usize,
) -> io::Result<Vec<TcpListener>> {
    while sockets.len() < threads {
        let socket = bind(port, true)?;
        socket.listen(BACKLOG)?;
        sockets.push(socket.into());
    }
    Ok(sockets)
}

/// Binds a socket to a port on all IPv6 and IPv4 addresses. Connections inherit its options.
fn bind(port: u16, share: bool) -> io::Result<Socket> {
    let tcp = Some(Protocol::TCP);
    let (socket, addr) = match Socket::new(Domain::IPV6, Type::STREAM, tcp) {
        Ok(socket) => {
            socket.set_only_v6(false)?;
            (socket, SocketAddr::from((Ipv6Addr::UNSPECIFIED, port)))
        }
        // The kernel may lack IPv6 support.
        Err(_) => {
            let socket = Socket::new(Domain::IPV4, Type::STREAM, tcp)?;
            (socket, SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)))
        }
    };
    socket.set_reuse_address(true)?;
    socket.set_reuse_port(share)?;
    configure(&socket)?;
    socket.set_nonblocking(true)?;
    socket.bind(&SockAddr::from(addr))?;
    Ok(socket)
}

/// Sets the options of all connections. Keepalive frees those of dead peers, whatever the timeouts.
pub(crate) fn configure(socket: &impl AsFd) -> io::Result<()> {
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE_INTERVAL);
    let socket = SockRef::from(socket);
    socket.set_tcp_nodelay(true)?;
    socket.set_tcp_keepalive(&keepalive)
}

/// Formats the reason why a port cannot be opened.
fn reason(port: u16, error: &io::Error) -> String {
    if error.kind() == io::ErrorKind::AddrInUse {
        format!("port {port} is in use by another program")
    } else {
        format!("cannot listen on port {port}: {error}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_that_another_program_shares_is_in_use() {
        let other = bind(0, true).unwrap();
        other.listen(1).unwrap();
        let port = other.local_addr().unwrap().as_socket().unwrap().port();
        let dir = tempfile::tempdir().unwrap();
        let message = Ports::new(dir.path()).claim(port).unwrap_err();
        assert_eq!(message, format!("port {port} is in use by another program"));
        drop(other);
        assert_eq!(complete(vec![], port, 3).unwrap().len(), 3);
    }
}
