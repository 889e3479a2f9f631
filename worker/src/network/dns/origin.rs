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
}

impl Origin {
    /// Returns a UDP socket that is connected to `server`.
    pub(super) async fn udp(&self, server: SocketAddr) -> io::Result<UdpSocket> {
        let socket = match self {
            Origin::Node => {
                let any: IpAddr = match server {
                    SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
                    SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
                };
                UdpSocket::bind((any, 0)).await?
            }
            Origin::Container(netns) => {
                let bind = || std::net::UdpSocket::bind((ENGINE_CLIENT_ADDRESS, 0));
                let socket = open_in(netns, bind).await?;
                socket.set_nonblocking(true)?;
                UdpSocket::from_std(socket)?
            }
        };
        socket.connect(server).await?;
        Ok(socket)
    }

    /// Connects to `server` over TCP.
    pub(super) async fn tcp(&self, server: SocketAddr) -> io::Result<TcpStream> {
        match self {
            Origin::Node => TcpStream::connect(server).await,
            Origin::Container(netns) => {
                let socket = open_in(netns, TcpSocket::new_v4).await?;
                socket.bind((ENGINE_CLIENT_ADDRESS, 0).into())?;
                socket.connect(server).await
            }
        }
    }
}

async fn open_in<S: Send + 'static>(netns: &Netns, open: fn() -> io::Result<S>) -> io::Result<S> {
    let netns = netns.clone();
    tokio::task::spawn_blocking(move || netns.run_in(open)).await?.map_err(io::Error::other)?
}
