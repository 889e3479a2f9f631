//! Opens the sockets for forwarded queries.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use nix::ifaddrs::getifaddrs;
use tokio::net::{TcpSocket, TcpStream, UdpSocket};
use weft_kernel::netns::Netns;

use super::ENGINE_CLIENT_ADDRESS;
use super::resolv_conf::DNS_PORT;

/// How the names of the links begin that Weft gives a task.
const DIRECT_LINKS: [&str; 2] = ["eth", "ext"];

/// Stands for a resolver on the internet. The address is reserved for examples (RFC 5737).
const ANY_OUTSIDE_RESOLVER: (Ipv4Addr, u16) = (Ipv4Addr::new(203, 0, 113, 53), DNS_PORT);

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
    /// servers out of the task's reach, but only while the task could send the query directly.
    Tunnel { netns: Netns, has_ipv6: bool },
}

impl Origin {
    /// Returns the namespace of the task, if `server` is reached from there. Fails if the query would go
    /// around the task's tunnel or firewall.
    async fn of_task(&self, server: SocketAddr) -> io::Result<Option<&Netns>> {
        match self {
            Origin::Task(netns, servers) => Ok(servers.contains(&server.ip()).then_some(netns)),
            Origin::Tunnel { netns, has_ipv6 } if needs_node(server, *has_ipv6, is_of_node) => {
                open_in(netns, check_direct_way_out).await?;
                Ok(None)
            }
            Origin::Tunnel { netns, .. } => Ok(Some(netns)),
            Origin::Node | Origin::Container(_) => Ok(None),
        }
    }

    /// Returns a UDP socket that is connected to `server`.
    pub(super) async fn udp(&self, server: SocketAddr) -> io::Result<UdpSocket> {
        let any = any_like(server);
        let socket = match (self, self.of_task(server).await?) {
            (Origin::Container(netns), _) => bind_in(netns, ENGINE_CLIENT_ADDRESS.into()).await?,
            (_, Some(netns)) => bind_in(netns, any).await?,
            (_, None) => UdpSocket::bind((any, 0)).await?,
        };
        socket.connect(server).await?;
        Ok(socket)
    }

    /// Connects to `server` over TCP.
    pub(super) async fn tcp(&self, server: SocketAddr) -> io::Result<TcpStream> {
        match (self, self.of_task(server).await?) {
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

/// Checks whether a server is out of a task's reach even without a tunnel.
fn needs_node(server: SocketAddr, has_ipv6: bool, is_of_node: fn(SocketAddr) -> bool) -> bool {
    match server.ip() {
        IpAddr::V6(address) if !has_ipv6 || address.is_unicast_link_local() => true,
        address @ (IpAddr::V4(_) | IpAddr::V6(_)) => address.is_loopback() || is_of_node(server),
    }
}

/// Fails unless the routes and the firewall of the current namespace let a lookup leave by one of the links
/// that Weft has made.
fn check_direct_way_out() -> io::Result<()> {
    let socket = std::net::UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.connect(ANY_OUTSIDE_RESOLVER)?;
    let source = socket.local_addr()?.ip();
    let is_direct = getifaddrs()?.any(|link| {
        let address = link.address.and_then(|it| Some(IpAddr::V4(it.as_sockaddr_in()?.ip())));
        address == Some(source)
            && DIRECT_LINKS.iter().any(|prefix| link.interface_name.starts_with(prefix))
    });
    if !is_direct {
        return Err(io::Error::other("the task's routes lead into a tunnel"));
    }
    // Only a packet shows what the firewall does: the call fails if a rule drops it. The packet is empty,
    // and expires at the task's router.
    socket.set_ttl(1)?;
    socket.send(&[]).map(drop)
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

    fn from_node(server: &str, has_ipv6: bool) -> bool {
        let server = SocketAddr::new(server.parse().unwrap(), 53);
        needs_node(server, has_ipv6, |server| server.ip() == NODE)
    }

    #[test]
    fn the_node_asks_only_resolvers_that_a_task_cannot_reach() {
        assert!(from_node("127.0.0.53", true));
        assert!(from_node("192.0.2.1", true));
        assert!(from_node("2001:db8::53", false));
        assert!(from_node("fe80::1", true));
        assert!(!from_node("192.0.2.53", false));
        assert!(!from_node("2001:db8::53", true));
    }
}
