//! Makes one end of an idle TCP connection send a segment.
//!
//! A reset counts only with the exact sequence number, which the path does not know while nothing is
//! sent. But an end that gets a stray SYN from its peer answers with a challenge ACK (RFC 5961), which
//! a rule can reject. A working connection is not harmed.

use crate::echo::checksum;
use crate::netns::Netns;
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, SockaddrStorage, sendto, socket,
};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsRawFd;

const TCP: u8 = 6;
const HOPS: u8 = 64;
/// Bytes of a TCP header, and of an IPv4 header.
const HEADER: u8 = 20;
/// With ACK, connection tracking neither starts a flow for the SYN, nor changes the one that it has.
const SYN_ACK: u8 = 0x12;

/// A TCP connection, as one of its ends sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Connection {
    /// That end.
    pub own: SocketAddr,
    /// The other one.
    pub peer: SocketAddr,
}

/// Sends a segment from `netns` to the own end of each connection, in the name of its peer. Blocks.
///
/// # Errors
/// Returns the first failure; the other segments were sent.
pub fn send(netns: &Netns, connections: &[Connection]) -> io::Result<()> {
    let send = |connection: &Connection| {
        let to = SocketAddr::new(connection.own.ip(), 0);
        let family = if to.is_ipv4() { AddressFamily::Inet } else { AddressFamily::Inet6 };
        let raw = socket(family, SockType::Raw, SockFlag::SOCK_CLOEXEC, SockProtocol::Raw)?;
        sendto(raw.as_raw_fd(), &packet(connection), &SockaddrStorage::from(to), MsgFlags::empty())
    };
    let results =
        netns.run_in(|| Vec::from_iter(connections.iter().map(send))).map_err(io::Error::other)?;
    Ok(results.into_iter().try_for_each(|result| result.map(drop))?)
}

fn packet(Connection { own, peer }: &Connection) -> Vec<u8> {
    let addresses = [peer, own]
        .map(|end| match end.ip() {
            IpAddr::V4(ip) => ip.octets().to_vec(),
            IpAddr::V6(ip) => ip.octets().to_vec(),
        })
        .concat();
    let ports = [peer, own].map(|end| end.port().to_be_bytes()).concat();
    // Sequence numbers, length in words, flags and window.
    let start = [ports.as_slice(), &[0; 8], &[(HEADER / 4) << 4, SYN_ACK, 0xff, 0xff]].concat();
    let sum = checksum(&[addresses.as_slice(), &[0, TCP, 0, HEADER], &start].concat());
    // The kernel fills in the checksum of IPv4.
    let ip: &[u8] = if own.is_ipv4() {
        &[0x45, 0, 0, 2 * HEADER, 0, 0, 0, 0, HOPS, TCP, 0, 0]
    } else {
        &[0x60, 0, 0, 0, 0, HEADER, TCP, HOPS]
    };
    [ip, &addresses, &start, &sum.to_be_bytes(), &[0, 0]].concat()
}
