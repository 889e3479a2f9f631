//! Checks the path MTU to other nodes.
//!
//! A path with a smaller MTU than the first link drops large packets only: pings and handshakes
//! pass, while downloads hang. Routers should report it (ICMP "fragmentation needed"), and the
//! kernel caches that; but many do not. So other nodes are pinged with several packet sizes.

use nix::sys::socket::getsockopt;
use nix::sys::socket::sockopt::IpMtu;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, UdpSocket};
use std::path::Path;
use weft_client::Client;
use weft_kernel::netlink::Netlink;
use weft_kernel::netns::Netns;
use weft_proto::defaults::VXLAN_PORT;
use weft_proto::finding::Finding;
use weft_proto::wire;
use weft_worker_network::encryption::{netns_path, tunnel_mtu, tunnel_peers};
use weft_worker_network::ping::largest_replies;

/// Common path MTUs: tunnels and VLAN tags reduce it. The smallest passes everywhere.
const COMMON_MTUS: [u16; 16] =
    [576, 1280, 1300, 1340, 1380, 1400, 1420, 1436, 1450, 1460, 1472, 1480, 1492, 1500, 8900, 9000];

/// Packet sizes in bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct PathMtus {
    /// MTU of the link to the other nodes.
    pub(super) link: u32,
    /// Path MTU to each node, as far as the kernel has learned it.
    pub(super) paths: BTreeMap<IpAddr, u32>,
    /// Largest ping that each node replied to. Some nodes may be configured not to reply.
    pub(super) answered: BTreeMap<IpAddr, u32>,
}

/// Checks the paths to `others`. To the nodes across NAT, of which `tunneled` are reached without a
/// relay, only a ping through the tunnel takes the right path.
pub(super) async fn check(
    run_dir: &Path,
    data_addr: IpAddr,
    others: &BTreeSet<IpAddr>,
    tunneled: &BTreeSet<IpAddr>,
) -> Option<Finding> {
    let mut observed = observe(data_addr, others).await;
    let link = observed.link;
    for (to, size) in ping_through_tunnel(run_dir, data_addr, tunneled, link).await {
        observed.paths.insert(to, link);
        observed.answered.insert(to, size);
    }
    evaluate(&observed)
}

/// Returns the largest encrypted packet that gets to each of `endpoints` and back.
async fn ping_through_tunnel(
    run_dir: &Path,
    data_addr: IpAddr,
    endpoints: &BTreeSet<IpAddr>,
    link: u32,
) -> Vec<(IpAddr, u32)> {
    if endpoints.is_empty() {
        return Vec::new();
    }
    let (Ok(inside), Ok(peers)) = (Netns::open(netns_path(run_dir)), tunnel_peers(run_dir).await)
    else {
        return Vec::new();
    };
    let peers: BTreeMap<IpAddr, IpAddr> = peers
        .iter()
        .filter_map(|peer| Some((peer.address, peer.endpoint?.ip())))
        .filter(|(_, endpoint)| endpoints.contains(endpoint))
        .collect();
    let overhead = link - tunnel_mtu(link, data_addr);
    let answered =
        largest_replies(&inside, &peers.keys().copied().collect(), &COMMON_MTUS, link, overhead)
            .await;
    answered.iter().filter_map(|(peer, size)| Some((*peers.get(peer)?, *size))).collect()
}

/// Returns no finding if nothing is known.
fn evaluate(path_mtu: &PathMtus) -> Option<Finding> {
    let link = path_mtu.link;
    let narrowest = path_mtu.paths.iter().chain(&path_mtu.answered).min_by_key(|(_, path)| **path);
    if let Some((to, path)) = narrowest.filter(|(_, path)| **path < link) {
        return Some(Finding::warning(
            "packets",
            format!(
                "the path MTU to {to} is {path} bytes, but networks on this node use {link}: \
                 larger packets are lost"
            ),
            format!(
                "set the MTU of the link on that path, on every node: ip link set LINK mtu {path}"
            ),
        ));
    }
    (!path_mtu.paths.is_empty() && link > 0).then(|| {
        let all = path_mtu.paths.len();
        let says = match path_mtu.answered.len() {
            answered if answered == all => {
                format!("packets of {link} bytes reach all other nodes")
            }
            answered => format!(
                "packets of {link} bytes (the MTU) should reach all other nodes: {answered} of \
                 {all} replied to a ping of that size"
            ),
        };
        Finding::ok("packets", says)
    })
}

/// Reads the kernel's path MTUs and pings the other nodes.
async fn observe(data_addr: IpAddr, others: &BTreeSet<IpAddr>) -> PathMtus {
    let link = match Netlink::current() {
        Ok(netlink) => netlink.owner_of(data_addr).await.ok().flatten(),
        Err(_) => None,
    };
    let link = link.map_or(0, |link| link.mtu);
    let answered = match Netns::current() {
        Ok(netns) => largest_replies(&netns, others, &COMMON_MTUS, link, 0).await,
        Err(_) => BTreeMap::new(),
    };
    let known = others.iter().filter_map(|to| Some((*to, path(data_addr, *to)?)));
    PathMtus { link, paths: known.collect(), answered }
}

fn path(from: IpAddr, to: IpAddr) -> Option<u32> {
    let socket = UdpSocket::bind((from, 0)).ok()?;
    // Selects the route, and sends nothing.
    socket.connect((to, VXLAN_PORT)).ok()?;
    getsockopt(&socket, IpMtu).ok()?.try_into().ok()
}

/// Returns the data path addresses of the other nodes; empty if no manager responds on the socket.
pub(super) async fn nodes(client: &Client) -> Vec<IpAddr> {
    let read = Some(wire::ReadOptions { stale: true, min_revision: 0 });
    let response = client.control().list_nodes(wire::ListNodesRequest { read }).await;
    response
        .map(|response| response.into_inner().nodes)
        .unwrap_or_default()
        .into_iter()
        .filter_map(|node| node.data_addr.parse().ok())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::finding::Grade;

    #[test]
    fn a_path_mtu_below_the_link_mtu_is_reported() {
        let to = |last: u8, bytes| (IpAddr::from([192, 0, 2, last]), bytes);
        let mut path_mtu = PathMtus {
            link: 1500,
            paths: BTreeMap::from([to(2, 1500), to(3, 1500)]),
            answered: BTreeMap::from([to(2, 1500)]),
        };
        let found = evaluate(&path_mtu).unwrap();
        assert!(found.grade == Grade::Ok && found.says.contains("1 of 2 replied"));
        path_mtu.answered.extend([to(3, 1500)]);
        assert!(!evaluate(&path_mtu).unwrap().says.contains("should"));
        path_mtu.answered.extend([to(3, 1450)]);
        let found = evaluate(&path_mtu).unwrap();
        assert!(found.grade == Grade::Warning && found.says.contains("192.0.2.3 is 1450"));
        path_mtu.paths.extend([to(2, 1400)]);
        assert!(evaluate(&path_mtu).unwrap().remedy.contains("mtu 1400"));
        assert_eq!(evaluate(&PathMtus::default()), None);
    }

    #[tokio::test]
    async fn the_largest_successful_ping_is_recorded() {
        // The loopback passes everything up to its own MTU.
        let to = BTreeSet::from([IpAddr::from([127, 0, 0, 1])]);
        let netns = Netns::current().unwrap();
        let answered = largest_replies(&netns, &to, &COMMON_MTUS, 9000, 0).await;
        assert_eq!(answered, BTreeMap::from([(IpAddr::from([127, 0, 0, 1]), 9000)]));
        assert_eq!(largest_replies(&netns, &to, &[], 70_000, 0).await, BTreeMap::new());
    }
}
