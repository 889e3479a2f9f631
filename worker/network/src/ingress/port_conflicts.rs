//! Detects programs of the host that listen on published ports.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, UdpSocket};

use ipnet::IpNet;
use socket2::{Domain, Socket, Type};
use weft_kernel::netns::Netns;
use weft_proto::spec::Protocol;

use super::mesh::{Mesh, addresses_in};

/// Published ports that were checked already. A program that starts later finds its port published.
#[derive(Debug, Default)]
pub(super) struct PortConflicts {
    known: BTreeSet<(Protocol, u16)>,
}

impl PortConflicts {
    /// Returns newly published ports on which a program of the host listens; it gets no new
    /// connections from now on. Each port is reported once.
    pub(super) fn new_conflicts(&mut self, mesh: &Mesh, host: &Netns) -> Vec<(Protocol, u16)> {
        let published = mesh.ports.keys().copied().collect();
        let before = std::mem::replace(&mut self.known, published);
        self.known
            .difference(&before)
            .copied()
            .filter(|port| match mesh.restricted.get(port) {
                Some(nets) => {
                    nets.iter().any(|net| port_in_use(host, &mesh.own, *port, Some(*net)))
                }
                None => port_in_use(host, &mesh.own, *port, None),
            })
            .collect()
    }
}

/// Returns true if a program of the host listens on a port at one of its `own` addresses,
/// restricted to `address` if given. A namespace that cannot be entered is reported elsewhere.
pub(super) fn port_in_use<'own>(
    host: &Netns,
    own: impl IntoIterator<Item = &'own IpAddr>,
    published: (Protocol, u16),
    address: Option<IpNet>,
) -> bool {
    let (protocol, port) = published;
    let bind = |addr: IpAddr| match protocol {
        Protocol::Tcp => TcpListener::bind((addr, port)).map(drop),
        Protocol::Udp => UdpSocket::bind((addr, port)).map(drop),
        // A kernel without SCTP fails with a different error; the port is then free.
        Protocol::Sctp => {
            let of = Domain::for_address((addr, 0).into());
            let socket = Socket::new(of, Type::STREAM, Some(socket2::Protocol::SCTP));
            socket.and_then(|socket| socket.bind(&SocketAddr::new(addr, port).into()))
        }
    };
    let taken = |addr| bind(addr).is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse);
    let at: Vec<IpAddr> = match address {
        None => vec![Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()],
        Some(net) => addresses_in(own, net).collect(),
    };
    host.run_in(|| at.into_iter().any(taken)).unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_has_its_port_at_its_own_address() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let taken = (Protocol::Tcp, listener.local_addr().unwrap().port());
        let host = Netns::current().unwrap();
        let listens_at = |net: Option<&str>| {
            let net = net.map(|net| net.parse().unwrap());
            port_in_use(&host, &[], taken, net)
        };
        assert!(listens_at(None));
        assert!(listens_at(Some("127.0.0.0/8")));
        assert!(!listens_at(Some("::/0")), "at other addresses it is free");
        drop(listener);
        assert!(!listens_at(None));
    }
}
