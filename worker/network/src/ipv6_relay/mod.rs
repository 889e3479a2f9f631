//! Relays the IPv6 clients of published ports to a task that has only IPv4, as docker-proxy does.
//!
//! Each relay has a thread that stays in its namespace. So every socket is made there, and a flood
//! from outside occupies none of the daemon's other threads.

mod ports;
mod tcp;
mod thread;
mod udp;
mod udp_clients;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use socket2::{Domain, Socket, Type};
use weft_kernel::netns::{Netns, NetnsError, NetnsId};
use weft_proto::spec::Protocol;

use thread::RelayThread;

/// Delay after a socket error, such as a lack of descriptors, to avoid a busy loop.
const ERROR_DELAY: Duration = Duration::from_millis(50);

/// Error of a relay. The ports that it does not concern are relayed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RelayError {
    #[error("failed to identify the network namespace of the relay for IPv6 clients")]
    Identify(#[source] NetnsError),
    #[error("failed to start the relay for IPv6 clients in its network namespace")]
    Start(#[source] io::Error),
    #[error("the relay for IPv6 clients has crashed, and will be started again")]
    Crashed,
    #[error("failed to listen for IPv6 clients on port {port}/{protocol}")]
    Listen {
        protocol: Protocol,
        port: u16,
        #[source]
        source: io::Error,
    },
    #[error(
        "IPv6 clients reach only {relayed} of {wanted} published ports, because the node has too \
         few open files to relay more to a task without IPv6; publish fewer ports, use host \
         networking, or give the service IPv6"
    )]
    TooManyPorts { relayed: usize, wanted: usize },
}

/// The relay of one task. Dropping it closes all its sockets before it returns.
#[derive(Debug, Default)]
pub(crate) struct Ipv6Relay {
    running: Option<Running>,
}

#[derive(Debug)]
struct Running {
    path: (NetnsId, Ipv4Addr),
    /// `None` after an error, so that the next call tries again.
    ports: Option<BTreeSet<(Protocol, u16)>>,
    thread: RelayThread,
}

impl Ipv6Relay {
    /// Listens on the TCP and UDP `ports` in `netns`, and relays each to the same port of `to`.
    /// Clients of the ports that stay are not disturbed. Blocks while sockets are opened.
    pub(crate) fn sync(
        &mut self,
        netns: &Netns,
        to: Ipv4Addr,
        ports: &BTreeSet<(Protocol, u16)>,
    ) -> Result<(), RelayError> {
        let path = (netns.id().map_err(RelayError::Identify)?, to);
        let kept = self.running.take().filter(|running| running.path == path);
        if ports.is_empty() {
            return Ok(());
        }
        let mut running = match kept {
            Some(running) => running,
            None => {
                let thread = RelayThread::start(netns, to).map_err(RelayError::Start)?;
                Running { path, ports: None, thread }
            }
        };
        let mut outcome = Ok(());
        if running.ports.as_ref() != Some(ports) || running.thread.has_ended() {
            outcome = running.thread.set_ports(ports.clone()).ok_or(RelayError::Crashed)?;
            running.ports = outcome.is_ok().then(|| ports.clone());
        }
        self.running = Some(running);
        outcome
    }
}

/// Binds a non-blocking socket to `[::]:port`, for IPv6 alone.
fn bind(kind: Type, port: u16) -> io::Result<Socket> {
    let socket = Socket::new(Domain::IPV6, kind.nonblocking(), None)?;
    socket.set_only_v6(true)?;
    // A restarted daemon need not wait for old connections.
    socket.set_reuse_address(true)?;
    socket.bind(&SocketAddr::from((Ipv6Addr::UNSPECIFIED, port)).into())?;
    Ok(socket)
}
