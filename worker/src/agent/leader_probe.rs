//! Connects to the public ports of the leader, which cannot see for itself that a firewall closes them.
//! If that fails, the leader asks for those of other nodes, to rule out this node's own firewall.

use futures::StreamExt;
use futures::future::ready;
use futures::stream::FuturesUnordered;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;
use weft_proto::wire;

/// Time of the attempt. The leader repeats it.
const ATTEMPT: Duration = Duration::from_secs(1);
/// HTTP and HTTPS, by IPv4 and IPv6.
const MAX_ADDRESSES: usize = 4;

/// Reports whether any of the addresses accepts a connection. Nothing is sent on it.
pub(super) async fn report(addresses: &[String]) -> wire::NodeStats {
    let connections: FuturesUnordered<_> = addresses
        .iter()
        .take(MAX_ADDRESSES)
        .filter_map(|text| text.parse::<SocketAddr>().ok())
        .map(TcpStream::connect)
        .collect();
    let connected = timeout(ATTEMPT, connections.any(|it| ready(it.is_ok()))).await == Ok(true);
    wire::NodeStats { connected: Some(connected), ..wire::NodeStats::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn one_open_port_is_enough() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let silent = tokio::net::TcpSocket::new_v4().unwrap();
        silent.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let both = [silent.local_addr(), listener.local_addr()].map(|it| it.unwrap().to_string());
        assert_eq!(report(&both).await.connected, Some(true));
        assert_eq!(report(&both[..1]).await.connected, Some(false));
    }
}
