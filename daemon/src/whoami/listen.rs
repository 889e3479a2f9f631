//! Binds dual-stack sockets, or IPv4 only on hosts without IPv6.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use anyhow::Context;
use tokio::net::{TcpListener, UdpSocket};

/// In order of preference: `[::]` accepts IPv4 too (unless net.ipv6.bindv6only is set).
const ANY: [IpAddr; 2] = [IpAddr::V6(Ipv6Addr::UNSPECIFIED), IpAddr::V4(Ipv4Addr::UNSPECIFIED)];

pub(super) async fn tcp(port: u16) -> anyhow::Result<TcpListener> {
    let addresses = ANY.map(|address| (address, port).into());
    TcpListener::bind(addresses.as_slice())
        .await
        .with_context(|| format!("failed to listen on TCP port {port}"))
}

pub(super) async fn udp(port: u16) -> anyhow::Result<UdpSocket> {
    let addresses = ANY.map(|address| (address, port).into());
    UdpSocket::bind(addresses.as_slice())
        .await
        .with_context(|| format!("failed to listen on UDP port {port}"))
}
