//! Writes the traffic between nodes: of each network, of the routing mesh, and the tunnels below
//! them.

use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tracing::debug;
use weft_desired::Desired;
use weft_kernel::netlink::Counters;
use weft_proto::NetworkId;
use weft_proto::error_chain::error_chain;
use weft_proto::metrics::{Kind, Page, Source};
use weft_proto::time::Clock;
use weft_worker_network::encryption::{tunnel_address, tunnel_peers};
use weft_worker_network::peers::SMALL_CLUSTER;
use weft_worker_network::{NetnsPaths, ingress, overlay};

/// Number of networks read concurrently. Entering the namespace of each takes a thread.
const CONCURRENT_NETWORKS: usize = 8;

/// Name of the routing mesh among the networks, as in Swarm.
const MESH: &str = "ingress";

/// Maximum lifetime of a WireGuard session.
const SESSION_LIFETIME: Duration = Duration::from_secs(180);

/// Metrics of the traffic between this node and others.
#[derive(Debug)]
pub struct TrafficMetrics {
    /// The daemon's runtime directory.
    pub run_dir: PathBuf,
    /// The desired state.
    pub desired: watch::Receiver<Arc<Desired>>,
    /// Provides the time.
    pub clock: Arc<dyn Clock>,
}

impl Source for TrafficMetrics {
    fn page(&self) -> BoxFuture<'_, Page> {
        let desired = Arc::clone(&self.desired.borrow());
        Box::pin(async move {
            let mut page = Page::default();
            write_networks(&mut page, &self.networks(&desired).await);
            self.write_tunnels(&mut page, &desired).await;
            page
        })
    }
}

impl TrafficMetrics {
    async fn networks(&self, desired: &Desired) -> BTreeMap<String, Counters> {
        let places = NetnsPaths::below(&self.run_dir);
        let networks: Vec<_> = desired
            .networks
            .values()
            .map(|network| (network.name.to_string(), network.id))
            .collect();
        let read = |(name, id): (String, NetworkId)| {
            let places = &places;
            async move {
                let read = overlay::traffic(places, id).await;
                // The network may be in the middle of creation or removal.
                let read = read.map_err(|error| {
                    debug!(
                        name,
                        error = error_chain(&error),
                        "cannot read the traffic counters of a network"
                    );
                });
                Some((name, read.ok()??))
            }
        };
        let mut known: BTreeMap<_, _> = stream::iter(networks)
            .map(read)
            .buffer_unordered(CONCURRENT_NETWORKS)
            .filter_map(std::future::ready)
            .collect()
            .await;
        let mesh = ingress::traffic(&self.run_dir).await;
        known.extend(mesh.map(|counters| (MESH.to_owned(), counters)));
        known
    }

    async fn write_tunnels(&self, page: &mut Page, desired: &Desired) {
        let peers = match tunnel_peers(&self.run_dir).await {
            Ok(peers) => peers,
            Err(error) => {
                return debug!(error = error_chain(&error), "cannot read the tunnel peers");
            }
        };
        let nodes: BTreeMap<_, _> = desired
            .peers
            .values()
            .map(|peer| (IpAddr::V4(tunnel_address(peer.number)), peer))
            .collect();
        let now = self.clock.now();
        let mut family = page.family(
            Kind::Gauge,
            "weft_tunnel_last_handshake_timestamp_seconds",
            "Time of the last handshake with another node, which traffic causes every two minutes.",
        );
        // In a large cluster, a series for every pair that ever had traffic would be millions.
        let all = desired.count_nodes() <= SMALL_CLUSTER;
        for peer in peers {
            let at = peer.last_handshake(now).filter(|at| all || *at + SESSION_LIFETIME > now);
            if let (Some(node), Some(at)) = (nodes.get(&peer.address), at) {
                let id = node.node.as_str();
                family.sample(&[("peer", &node.hostname), ("peer_id", id)], at);
            }
        }
    }
}

fn write_networks(page: &mut Page, known: &BTreeMap<String, Counters>) {
    let mut write = |name, help, value: fn(&Counters) -> u64| {
        let mut family = page.family(Kind::Counter, name, help);
        for (network, counters) in known {
            family.sample(&[("network", network)], value(counters));
        }
    };
    write(
        "weft_network_receive_bytes_total",
        "Bytes that arrived from other nodes; \"ingress\" is the routing mesh.",
        |counters| counters.rx_bytes,
    );
    write("weft_network_transmit_bytes_total", "Bytes sent to other nodes.", |counters| {
        counters.tx_bytes
    });
    write(
        "weft_network_receive_packets_total",
        "Packets that arrived from other nodes.",
        |counters| counters.rx_packets,
    );
    write("weft_network_transmit_packets_total", "Packets sent to other nodes.", |counters| {
        counters.tx_packets
    });
    write(
        "weft_network_receive_drop_total",
        "Packets from other nodes that were dropped.",
        |counters| counters.rx_dropped,
    );
    write(
        "weft_network_transmit_drop_total",
        "Packets to other nodes that were dropped.",
        |counters| counters.tx_dropped,
    );
    write("weft_network_receive_errors_total", "Damaged packets from other nodes.", |counters| {
        counters.rx_errors
    });
    write(
        "weft_network_transmit_errors_total",
        "Packets to other nodes that could not be sent.",
        |counters| counters.tx_errors,
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_network_has_its_own_count() {
        let counters = |rx_bytes| Counters { rx_bytes, ..Counters::default() };
        let known = [("db", 7), (MESH, 8)].map(|(name, bytes)| (name.to_owned(), counters(bytes)));
        let mut page = Page::default();
        write_networks(&mut page, &known.into());
        let text = page.into_text();
        assert!(text.contains("weft_network_receive_bytes_total{network=\"db\"} 7\n"));
        assert!(text.contains("weft_network_receive_bytes_total{network=\"ingress\"} 8\n"));
    }
}
