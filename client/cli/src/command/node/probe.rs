//! `weft probe-ports`: runs on each machine while `weft node add` checks the ports between them.
//!
//! A raw socket gets a copy of each UDP packet that passes the firewall, whether or not the daemon
//! or the kernel has bound its port.

use crate::output;
use anyhow::Context;
use clap::Args;
use futures::future::try_join_all;
use rustix::net::{AddressFamily, SocketType, ipproto};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::io::{copy, sink, stdin};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::sleep;

/// Pause between attempts. Packets may get lost, and other machines start listening later.
const INTERVAL: Duration = Duration::from_millis(200);

/// Options of `weft probe-ports`.
#[derive(Debug, Args)]
pub(crate) struct ProbeArgs {
    /// Text that marks the packets of this check
    #[arg(long)]
    mark: String,
    /// Address of this node's data path traffic
    #[arg(long)]
    from: IpAddr,
    /// Address to send UDP packets to (repeatable)
    #[arg(long)]
    udp: Vec<SocketAddr>,
    /// Address to connect to (repeatable)
    #[arg(long)]
    tcp: Vec<SocketAddr>,
}

/// A line of the output, in JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Event {
    /// Packets that arrive from now on are reported.
    Listening,
    /// A packet of another probe has arrived.
    Received { from: IpAddr, port: u16 },
    /// A TCP connection was accepted.
    Connected(SocketAddr),
}

/// Probes until standard input ends.
pub(crate) async fn run(args: &ProbeArgs) -> anyhow::Result<()> {
    let connecting = try_join_all(args.tcp.iter().map(|addr| connect(*addr)));
    let (mut input, mut nowhere) = (stdin(), sink());
    tokio::select! {
        failed = async { tokio::try_join!(listen(args), send(args), connecting) } => failed.map(drop),
        ended = copy(&mut input, &mut nowhere) => Ok(ended.map(drop)?),
    }
}

fn report(event: Event) -> anyhow::Result<()> {
    output::text(&serde_json::to_string(&event)?)
}

async fn connect(addr: SocketAddr) -> anyhow::Result<()> {
    while TcpStream::connect(addr).await.is_err() {
        sleep(INTERVAL).await;
    }
    report(Event::Connected(addr))
}

async fn send(args: &ProbeArgs) -> anyhow::Result<()> {
    let socket = UdpSocket::bind((args.from, 0))
        .await
        .with_context(|| format!("cannot send from {}", args.from))?;
    // The leading zeros make it invalid for both VXLAN and WireGuard.
    let payload = format!("\0\0\0\0{} {}", args.mark, args.from);
    loop {
        for addr in &args.udp {
            // A packet that this machine's firewall rejects counts like any other that is lost.
            drop(socket.send_to(payload.as_bytes(), addr).await);
        }
        sleep(INTERVAL).await;
    }
}

async fn listen(args: &ProbeArgs) -> anyhow::Result<()> {
    let family = if args.from.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let socket = rustix::net::socket(family, SocketType::RAW, Some(ipproto::UDP))
        .context("cannot open a raw socket")?;
    let socket = std::net::UdpSocket::from(socket);
    socket.set_nonblocking(true)?;
    let socket = UdpSocket::from_std(socket)?;
    report(Event::Listening)?;
    let mut seen = BTreeSet::new();
    // Longer packets are not probes, and are cut off.
    let mut packet = [0; 256];
    loop {
        let length = socket.recv(&mut packet).await.context("cannot receive packets")?;
        let event = parse(&packet[..length], args.from.is_ipv4(), &args.mark);
        if let Some(event) = event.filter(|event| seen.insert(*event)) {
            report(event)?;
        }
    }
}

/// Raw sockets include the IP header for IPv4 only.
fn parse(packet: &[u8], is_ipv4: bool, mark: &str) -> Option<Event> {
    let ip_header = if is_ipv4 { usize::from(packet.first()? & 0xf) * 4 } else { 0 };
    let (udp_header, payload) = packet.get(ip_header..)?.split_first_chunk::<8>()?;
    let from = str::from_utf8(payload).ok()?.trim_start_matches('\0').strip_prefix(mark)?;
    let port = u16::from_be_bytes([udp_header[2], udp_header[3]]);
    Some(Event::Received { from: from.trim().parse().ok()?, port })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_packets_with_the_mark_count() {
        let udp = [&[0x80, 0, 0x12, 0xb5, 0, 0, 0, 0][..], b"\0\0\0\0abc 192.0.2.1"].concat();
        let ipv4 = [&[0x45; 20][..], &udp].concat();
        let received = Some(Event::Received { from: "192.0.2.1".parse().unwrap(), port: 4789 });
        assert_eq!(parse(&ipv4, true, "abc"), received);
        assert_eq!(parse(&udp, false, "abc"), received);
        assert_eq!(parse(&ipv4, true, "xyz"), None);
        assert_eq!(parse(&ipv4[..24], true, "abc"), None);
    }
}
