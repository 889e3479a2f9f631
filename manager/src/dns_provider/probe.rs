//! Connects to the public addresses of nodes, to find a closed firewall.

use crate::agents::trace::ClusterTraces;
use futures::StreamExt;
use futures::future::{join_all, ready};
use futures::stream::FuturesUnordered;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep_until, timeout_at};
use weft_core::http_routing::publisher;
use weft_core::public_dns::Choice;
use weft_core::public_dns::nodes::last_closed;
use weft_core::store::State;
use weft_proto::NodeId;
use weft_proto::object::Omission::{PortClosed, Returning, Spare};
use weft_proto::time::Timestamp;
use weft_proto::wire::NodeStatsRequest;

/// Time of one attempt. The kernel responds, so load on the machine does not matter.
const ATTEMPT: Duration = Duration::from_secs(1);
/// A lost packet or a restart of the router must not cost a node its place.
const ATTEMPTS: usize = 3;
/// Time within which another manager has made all attempts, and answered.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(4);
/// Maximum number of nodes to probe: the listed ones, and the next in line.
const MAX_PROBED: usize = 32;
/// Maximum number of nodes that are asked to probe the leader.
const MAX_ASKED: usize = 3;

/// Returns the nodes whose HTTP and HTTPS ports the manager `me` cannot reach. It skips itself, since
/// many clouds do not let a machine reach its own public address.
pub(crate) async fn closed_nodes(state: &State, me: NodeId, now: Timestamp) -> BTreeSet<NodeId> {
    let mut others = targets(state, now);
    others.retain(|(node, _)| *node != me);
    closed_among(others, &last_closed(state)).await
}

/// Asks a few listed nodes whether the ports of `me` are closed, and returns the verdicts that count.
pub(crate) async fn verdicts_of_nodes(
    nodes: &ClusterTraces,
    state: &State,
    me: NodeId,
    now: Timestamp,
) -> Vec<bool> {
    let (all, closed) = (targets(state, now), last_closed(state));
    let Some((_, own)) = all.iter().find(|(node, _)| *node == me) else { return Vec::new() };
    let open: Vec<_> =
        all.iter().filter(|(node, _)| *node != me && !closed.contains(node)).collect();
    let mut verdicts = Vec::new();
    for (node, sockets) in open.iter().take(MAX_ASKED) {
        // A connection to its own address would pass no firewall.
        let others = open.iter().flat_map(|(_, theirs)| theirs).filter(|it| !sockets.contains(it));
        verdicts.push(verdict_of(nodes, *node, sockets, own, others.copied().collect()));
    }
    join_all(verdicts).await.into_iter().flatten().collect()
}

/// Checks whether a node, which has these `sockets`, finds this manager's `own` ones closed. If it
/// reaches none of the `others` either, the fault is more likely on its side, and it has no verdict.
async fn verdict_of(
    nodes: &ClusterTraces,
    node: NodeId,
    sockets: &[SocketAddr],
    own: &[SocketAddr],
    others: Vec<SocketAddr>,
) -> Option<bool> {
    if others.is_empty() {
        return None;
    }
    if reaches_any(nodes, node, own).await? {
        return Some(false);
    }
    // Behind one NAT, nodes often cannot reach each other's public addresses in either direction.
    (reaches_any(nodes, node, &others).await? && is_any_open(sockets).await).then_some(true)
}

/// Has a node connect to the sockets. Returns `None` if it does not say how that went.
async fn reaches_any(nodes: &ClusterTraces, node: NodeId, sockets: &[SocketAddr]) -> Option<bool> {
    let connect_to = sockets.iter().map(ToString::to_string).collect();
    let request = NodeStatsRequest { connect_to, ..NodeStatsRequest::default() };
    for _ in 0..ATTEMPTS {
        let end = Instant::now() + ATTEMPT;
        if nodes.stats(node, request.clone()).await?.connected? {
            return Some(true);
        }
        sleep_until(end).await;
    }
    Some(false)
}

fn targets(state: &State, now: Timestamp) -> Vec<(NodeId, Vec<SocketAddr>)> {
    let Some(cluster) = state.cluster() else { return Vec::new() };
    let ports = [cluster.settings.http.port, cluster.settings.http.tls_port];
    let is_served = state.routed_services().next().is_some()
        || ports.iter().any(|port| publisher(state, *port).is_some());
    Choice::current(state, now)
        .nodes
        .iter()
        .filter(|it| {
            is_served && matches!(it.omission, None | Some(PortClosed | Returning | Spare))
        })
        .take(MAX_PROBED)
        .map(|it| {
            let sockets = it.addresses.iter().flat_map(|ip| ports.map(|port| (*ip, port).into()));
            (it.node.id, sockets.collect())
        })
        .collect()
}

/// If all probes fail, the fault is more likely on this side, and the `last` verdicts stand.
pub(super) async fn closed_among(
    targets: Vec<(NodeId, Vec<SocketAddr>)>,
    last: &BTreeSet<NodeId>,
) -> BTreeSet<NodeId> {
    let count = targets.len();
    let probes = targets
        .into_iter()
        .map(|(node, sockets)| async move { (!is_any_open(&sockets).await).then_some(node) });
    let closed: BTreeSet<NodeId> = join_all(probes).await.into_iter().flatten().collect();
    if closed.len() == count { &closed & last } else { closed }
}

async fn is_any_open(sockets: &[SocketAddr]) -> bool {
    for _ in 0..ATTEMPTS {
        let end = Instant::now() + ATTEMPT;
        let connections: FuturesUnordered<_> =
            sockets.iter().copied().map(TcpStream::connect).collect();
        if timeout_at(end, connections.any(|it| ready(it.is_ok()))).await == Ok(true) {
            return true;
        }
        sleep_until(end).await;
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;
    use weft_proto::fixture;

    #[tokio::test]
    async fn a_closed_port_counts_only_if_another_is_open_or_it_was_closed_before() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let silent = tokio::net::TcpSocket::new_v4().unwrap();
        silent.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let (open, closed) = (listener.local_addr().unwrap(), silent.local_addr().unwrap());
        let [a, b] = [1, 2].map(fixture::node_id);
        let last = [a].into();
        let found = tokio::join!(
            closed_among(vec![(a, vec![closed, open]), (b, vec![closed])], &last),
            closed_among(vec![(a, vec![closed]), (b, vec![closed])], &last),
        );
        assert_eq!(found, ([b].into(), [a].into()));
    }
}
