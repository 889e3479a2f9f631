//! Binds the sockets of one task's resolver inside its network namespace.

use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpListener, UdpSocket};
use std::os::fd::{AsFd, OwnedFd};
use std::{io, thread};

use nix::sched::{CloneFlags, setns};

use rustix::net::sockopt::{set_ip_freebind, set_socket_reuseaddr, set_socket_reuseport};
use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with};

use super::{RESOLVER_ADDRESS, RESOLVER_PORT};

/// Listen backlog, the same as in the standard library.
const BACKLOG: i32 = 128;

/// A non-blocking UDP and TCP socket on the same address. They stay in the namespace they were
/// created in, whichever thread uses them. Another pair may be bound to the same address during a
/// handover between processes; each query then reaches one of them.
#[derive(Debug)]
pub struct Sockets {
    /// Carries nearly all queries.
    pub udp: UdpSocket,
    /// Carries responses that are too large for UDP.
    pub tcp: TcpListener,
}

/// Error while binding the sockets.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    /// The namespace's descriptor could not be copied for the thread that enters it.
    #[error("failed to duplicate the descriptor of the task's network namespace")]
    DuplicateNamespace {
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The thread that enters the namespace cannot be spawned.
    #[error("failed to start the thread that enters the task's network namespace")]
    StartThread {
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// Entering needs CAP_SYS_ADMIN and a descriptor of a network namespace.
    #[error("failed to enter the task's network namespace")]
    EnterNamespace {
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// Another socket in the namespace has the address.
    #[error("failed to bind the resolver's {protocol} socket to {address}")]
    Bind {
        /// "udp" or "tcp".
        protocol: &'static str,
        /// Requested address.
        address: SocketAddr,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The thread panicked.
    #[error("the thread that enters the task's network namespace panicked")]
    ThreadLost,
}

/// Binds [`RESOLVER_ADDRESS`]:[`RESOLVER_PORT`] inside the network namespace `netns` (an open
/// `/proc/<pid>/ns/net` or `/run/netns/<name>`). Blocks for a few system calls.
///
/// Loopback must have been up there once, as it has in every task's namespace: before that, Linux treats
/// every address as a broadcast address, and responses would come from 127.0.0.1. If the task has set it
/// down since, the sockets work again when it is up.
pub fn bind_in(netns: impl AsFd) -> Result<Sockets, BindError> {
    let netns = netns
        .as_fd()
        .try_clone_to_owned()
        .map_err(|source| BindError::DuplicateNamespace { source })?;
    // Use a dedicated thread, so that no error can leave a pooled thread in a task's namespace.
    let thread = thread::Builder::new()
        .name("dns-bind".to_owned())
        .spawn(move || enter_and_bind(&netns))
        .map_err(|source| BindError::StartThread { source })?;
    thread.join().unwrap_or(Err(BindError::ThreadLost))
}

fn enter_and_bind(netns: &OwnedFd) -> Result<Sockets, BindError> {
    setns(netns, CloneFlags::CLONE_NEWNET)
        .map_err(|errno| BindError::EnterNamespace { source: errno.into() })?;
    bind(RESOLVER_ADDRESS, RESOLVER_PORT)
}

/// Binds in the calling thread's namespace. Port 0 takes a free one, the same for both sockets.
pub fn bind(address: Ipv4Addr, port: u16) -> Result<Sockets, BindError> {
    let address = SocketAddr::V4(SocketAddrV4::new(address, port));
    let (udp, address) =
        bind_udp(address).map_err(|source| BindError::Bind { protocol: "udp", address, source })?;
    let tcp =
        bind_tcp(address).map_err(|source| BindError::Bind { protocol: "tcp", address, source })?;
    Ok(Sockets { udp, tcp })
}

fn bind_udp(address: SocketAddr) -> io::Result<(UdpSocket, SocketAddr)> {
    let socket = UdpSocket::from(bound(address, SocketType::DGRAM)?);
    let bound = socket.local_addr()?;
    Ok((socket, bound))
}

fn bind_tcp(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = bound(address, SocketType::STREAM)?;
    rustix::net::listen(&socket, BACKLOG)?;
    Ok(TcpListener::from(socket))
}

/// Creates a non-blocking socket with `SO_REUSEPORT`.
fn bound(address: SocketAddr, kind: SocketType) -> io::Result<OwnedFd> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = socket_with(AddressFamily::INET, kind, flags, None)?;
    // A restarted agent need not wait for old connections.
    set_socket_reuseaddr(&socket, kind == SocketType::STREAM)?;
    set_socket_reuseport(&socket, true)?;
    // A task may have removed the address of its loopback for now.
    set_ip_freebind(&socket, true)?;
    rustix::net::bind(&socket, &address)?;
    Ok(socket)
}
