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
    /// The namespace of a task for these servers, which are on its overlay networks, where the node
    /// is not. The node's for all others.
    Task(Netns, Vec<IpAddr>),
    /// The namespace of a task that may run a tunnel, so that queries take its routes. The node's for
    /// servers on loopback, which listen only there.
    Tunnel(Netns),
}

impl Origin {
    /// Returns the namespace of the task, if `server` is reached from there.
    fn of_task(&self, server: SocketAddr) -> Option<&Netns> {
        match self {
            Origin::Task(netns, servers) => servers.contains(&server.ip()).then_some(netns),
            Origin::Tunnel(netns) => (!server.ip().is_loopback()).then_some(netns),
            Origin::Node | Origin::Container(_) => None,
        }
    }

    /// Returns a UDP socket that is connected to `server`.
    pub(super) async fn udp(&self, server: SocketAddr) -> io::Result<UdpSocket> {
        let any: IpAddr = match server {
            SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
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
