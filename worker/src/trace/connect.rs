//! Tests a TCP connection and large packets to another task, from a given network namespace.

use crate::trace::targets::Location;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::net::TcpSocket;
use tokio::time::timeout;
use weft_kernel::netns::Netns;
use weft_proto::trace::ProbeResult;
use weft_worker_network::ping::largest_replies;

/// Connection timeout, enough for three attempts: the kernel retransmits the SYN after one second,
/// and after two more.
const TIMEOUT: Duration = Duration::from_secs(4);

/// Port to test when none is given (discard, RFC 863). Hardly any program listens on it, but a
/// refusal also shows that packets get there and back.
const DISCARD: u16 = 9;

/// Bytes that pass every IPv4 path (RFC 791).
const SMALL_PACKET: u16 = 576;

/// Tests a TCP connection, and returns the result.
pub(super) async fn test_connection(netns: &Netns, to: IpAddr, port: Option<u16>) -> ProbeResult {
    let to = SocketAddr::new(to, port.unwrap_or(DISCARD));
    match timeout(TIMEOUT, open(netns, to)).await {
        Ok(Ok(())) => ProbeResult::Answers,
        Ok(Err(error)) => classify(&error),
        Err(_) => ProbeResult::Silent,
    }
}

/// Tests whether packets of the path's MTU get to a target on another node, which has `reached` as its
/// result for small ones. `None` if that cannot be told.
pub(super) async fn test_full_size(
    netns: &Netns,
    to: IpAddr,
    location: Location,
    reached: ProbeResult,
    mtu: u32,
) -> Option<bool> {
    let responds = matches!(reached, ProbeResult::Answers | ProbeResult::Refuses);
    if !responds || matches!(location, Location::Local(_)) {
        return None;
    }
    let replies = largest_replies(netns, &[to].into(), &[SMALL_PACKET], mtu, 0).await;
    Some(*replies.get(&to)? >= mtu)
}

async fn open(netns: &Netns, to: SocketAddr) -> io::Result<()> {
    // A socket stays in the network namespace that it was created in.
    let socket = netns
        .run_in(|| match to {
            SocketAddr::V4(_) => TcpSocket::new_v4(),
            SocketAddr::V6(_) => TcpSocket::new_v6(),
        })
        .map_err(io::Error::other)??;
    socket.connect(to).await.map(drop)
}

/// Classifies the error of a failed connection. Pure.
#[expect(clippy::wildcard_enum_match_arm, reason = "any other error is local to this node")]
fn classify(error: &io::Error) -> ProbeResult {
    match error.kind() {
        io::ErrorKind::ConnectionRefused | io::ErrorKind::ConnectionReset => ProbeResult::Refuses,
        // Also when ARP or neighbour discovery gets no answer.
        io::ErrorKind::TimedOut | io::ErrorKind::HostUnreachable => ProbeResult::Silent,
        _ => ProbeResult::Unsent,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;

    #[tokio::test]
    async fn a_port_is_open_refused_or_unreachable() {
        let dir = tempfile::tempdir().unwrap();
        let netns = Netns::create(dir.path().join("one")).unwrap();
        let listen = || std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let listener = netns.run_in(listen).unwrap();
        let port = listener.local_addr().unwrap().port();
        let here = IpAddr::from(Ipv4Addr::LOCALHOST);
        assert_eq!(test_connection(&netns, here, Some(port)).await, ProbeResult::Answers);
        drop(listener);
        assert_eq!(test_connection(&netns, here, Some(port)).await, ProbeResult::Refuses);
        assert_eq!(test_connection(&netns, here, None).await, ProbeResult::Refuses);
        let elsewhere = IpAddr::from([192, 0, 2, 1]);
        assert_eq!(test_connection(&netns, elsewhere, None).await, ProbeResult::Unsent);
        Netns::delete(dir.path().join("one")).unwrap();
    }
}
