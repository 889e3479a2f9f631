//! Decides who may read the metrics, which contain the names of services, nodes and hosts. Pure.

use crate::desired::Desired;
use std::net::IpAddr;
use weft_proto::assignment::PeerRecord;

/// Checks whether a client may read the metrics. Until the node knows its cluster's settings, only
/// its own programs may.
pub(super) fn allows(desired: &Desired, client: IpAddr) -> bool {
    let client = client.to_canonical();
    let allowed_by = |peer: &PeerRecord| {
        let Some(networks) = &peer.metrics_clients else {
            return true;
        };
        networks.iter().any(|network| network.contains(&client)) || has_address(peer, client)
    };
    client.is_loopback() || desired.peers.values().any(allowed_by)
}

fn has_address(peer: &PeerRecord, addr: IpAddr) -> bool {
    peer.data_addr == addr
        || match addr {
            IpAddr::V4(addr) => peer.ipv4_addrs.contains(&addr),
            IpAddr::V6(addr) => peer.ipv6_addrs.contains(&addr),
        }
}

/// Explains a refusal to the client.
pub(super) fn refusal(client: IpAddr) -> String {
    let client = client.to_canonical();
    format!(
        "{client} may not read the metrics; an administrator can allow it with: weft cluster \
         update --metrics-client-add {client}\n"
    )
}
