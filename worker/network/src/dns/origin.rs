//! Opens the sockets for forwarded queries.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use tokio::net::{TcpSocket, TcpStream, UdpSocket};
use weft_kernel::netns::Netns;

use super::ENGINE_CLIENT_ADDRESS;

/// Where forwarded queries are sent from.
#[derive(Clone, Debug)]
pub(super) enum Origin {
    /// The node's own namespace.
    Node,
    /// The namespace of a standalone container, the only place where its engine's resolver listens.
    Container(Netns),
    /// The namespace of a task for these servers, such as those on its overlay networks, where the
    /// node is not. The node's for all others.
    Task(Netns, Vec<IpAddr>),
    /// The namespace of a task that may run a tunnel, so that queries take its routes. The node's for
    /// servers on loopback, which listen only there.
    Tunnel { netns: Netns, has_ipv6: bool },
}

impl Origin {
    /// Returns the origin of a query to these servers. A task that could reach none of them even
    /// without a tunnel depends on the node. Whether they respond plays no part: a query that the task's
    /// firewall has stopped must not find another way.
    pub(super) fn towards(&self, servers: &[SocketAddr]) -> &Self {
        match self {
            Origin::Tunnel { has_ipv6, .. } if needs_node(servers, *has_ipv6, is_of_node) => {
                &Origin::Node
            }
            Origin::Node | Origin::Container(_) | Origin::Task(..) | Origin::Tunnel { .. } => self,
        }
    }

    /// Returns the namespace of the task, if `server` is reached from there.
    fn of_task(&self, server: SocketAddr) -> Option<&Netns> {
        match self {
            Origin::Task(netns, servers) => servers.contains(&server.ip()).then_some(netns),
            Origin::Tunnel { netns, .. } => (!server.ip().is_loopback()).then_some(netns),
            Origin::Node | Origin::Container(_) => None,
        }
    }

    /// Returns a UDP socket that is connected to `server`.
    pub(super) async fn udp(&self, server: SocketAddr) -> io::Result<UdpSocket> {
        let any = any_like(server);
        let socket = match (self, self.of_task(server)) {
            (Origin::Container(netns), _) => bind_in(netns, ENGINE_CLIENT_ADDRESS.into()).await?,
            (_, Some(netns)) => bind_in(netns, any).await?,
            (_, None) => UdpSocket::bind((any, 0)).await?,
        };
        socket.connect(server).await?;
        Ok(socket)
    }

    /// Connects to `server` over TCP.
    pub(super) async fn tcp(&self, server: SocketAddr) -> io::Result<TcpStream> {
        match (self, self.of_task(server)) {
            (Origin::Container(netns), _) => {
                let socket = open_in(netns, TcpSocket::new_v4).await?;
                socket.bind((ENGINE_CLIENT_ADDRESS, 0).into())?;
                socket.connect(server).await
            }
            (_, Some(netns)) => {
                let new = if server.is_ipv4() { TcpSocket::new_v4 } else { TcpSocket::new_v6 };
                open_in(netns, new).await?.connect(server).await
            }
            (_, None) => TcpStream::connect(server).await,
        }
    }
}

/// Checks whether all servers are out of a task's reach.
fn needs_node(servers: &[SocketAddr], has_ipv6: bool, is_of_node: fn(SocketAddr) -> bool) -> bool {
    servers.iter().all(|server| match server.ip() {
        IpAddr::V6(address) if !has_ipv6 || address.is_unicast_link_local() => true,
        address @ (IpAddr::V4(_) | IpAddr::V6(_)) => address.is_loopback() || is_of_node(*server),
    })
}

/// Checks whether the server is at an address of this node, which is closed to tasks. The kernel then
/// chooses that address as the source too. Nothing is sent.
fn is_of_node(server: SocketAddr) -> bool {
    std::net::UdpSocket::bind((any_like(server), 0))
        .and_then(|socket| socket.connect(server).and_then(|()| socket.local_addr()))
        .is_ok_and(|source| source.ip() == server.ip())
}

fn any_like(server: SocketAddr) -> IpAddr {
    match server {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    }
}

async fn bind_in(netns: &Netns, address: IpAddr) -> io::Result<UdpSocket> {
    let socket = open_in(netns, move || std::net::UdpSocket::bind((address, 0))).await?;
    socket.set_nonblocking(true)?;
    UdpSocket::from_std(socket)
}

async fn open_in<S: Send + 'static>(
    netns: &Netns,
    open: impl FnOnce() -> io::Result<S> + Send + 'static,
) -> io::Result<S> {
    let netns = netns.clone();
    tokio::task::spawn_blocking(move || netns.run_in(open)).await?.map_err(io::Error::other)?
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);

    fn from_node(servers: &[&str], has_ipv6: bool) -> bool {
        let servers = servers.iter().map(|it| SocketAddr::new(it.parse().unwrap(), 53));
        needs_node(&Vec::from_iter(servers), has_ipv6, |server| server.ip() == NODE)
    }

    #[test]
    fn the_node_asks_for_a_task_that_can_reach_none_of_its_resolvers() {
        assert!(from_node(&["127.0.0.53"], true) && from_node(&["192.0.2.1"], true));
        assert!(from_node(&["2001:db8::53"], false) && from_node(&["fe80::1"], true));
    }

    #[test]
    fn a_second_resolver_out_of_reach_is_no_way_around_a_tunnel() {
        for second in ["2001:db8::53", "fe80::1", "192.0.2.1"] {
            assert!(!from_node(&["192.0.2.53", second], false), "{second}");
        }
        assert!(!from_node(&["2001:db8::53", "fe80::1"], true));
    }
}
