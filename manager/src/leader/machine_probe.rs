//! Probes whether a machine is alive although its agent is unresponsive: a crashed daemon restarts
//! soon, and its tasks keep running.

use crate::leader::liveness::Liveness;
use futures::future::BoxFuture;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::{Id, JoinSet};
use tokio::time::{Instant, timeout};
use weft_core::network::nat;
use weft_core::store::State;
use weft_proto::NodeId;

/// Timeout of a probe. The kernel responds, so load on the machine does not matter.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Checks whether machines are alive.
pub trait MachineProbe: fmt::Debug + Send + Sync {
    /// Returns true if the machine with this address responds, whether or not its daemon is
    /// running.
    fn answers(&self, addr: IpAddr) -> BoxFuture<'static, bool>;

    /// Returns true if the machine of a node across NAT responds through the tunnel right now.
    fn answers_through_tunnel(&self, _node: NodeId) -> bool {
        false
    }
}

/// Probes with a TCP connection. A refused connection also proves that the machine is alive.
#[derive(Clone, Copy, Debug)]
pub struct TcpProbe {
    /// The port to connect to; nothing needs to listen there.
    pub port: u16,
}

impl MachineProbe for TcpProbe {
    fn answers(&self, addr: IpAddr) -> BoxFuture<'static, bool> {
        let port = self.port;
        Box::pin(async move {
            let connected = timeout(PROBE_TIMEOUT, TcpStream::connect((addr, port))).await;
            match connected {
                Ok(Ok(_)) => true,
                Ok(Err(error)) => error.kind() == ErrorKind::ConnectionRefused,
                Err(_) => false,
            }
        })
    }
}

/// Probes with TCP, and across NAT relies on the probes of this node's data plane.
#[derive(Clone, Debug)]
pub struct NetworkProbe {
    /// For machines that are reached at their own addresses.
    pub tcp: TcpProbe,
    /// The peers across NAT that have just responded.
    pub answering: watch::Receiver<BTreeSet<NodeId>>,
}

impl MachineProbe for NetworkProbe {
    fn answers(&self, addr: IpAddr) -> BoxFuture<'static, bool> {
        self.tcp.answers(addr)
    }

    fn answers_through_tunnel(&self, node: NodeId) -> bool {
        self.answering.borrow().contains(&node)
    }
}

/// For clusters without real machines: every probe fails.
#[derive(Clone, Copy, Debug)]
pub struct NoMachines;

impl MachineProbe for NoMachines {
    fn answers(&self, _: IpAddr) -> BoxFuture<'static, bool> {
        Box::pin(async { false })
    }
}

/// Probes in flight, one per machine.
#[derive(Debug)]
pub(super) struct MachineProbes {
    probe: Arc<dyn MachineProbe>,
    asking: JoinSet<bool>,
    asked: BTreeMap<Id, NodeId>,
}

impl MachineProbes {
    pub(super) fn new(probe: Arc<dyn MachineProbe>) -> MachineProbes {
        MachineProbes { probe, asking: JoinSet::new(), asked: BTreeMap::new() }
    }

    /// Checks the machines that may be across NAT from the `leader`, where their addresses lead
    /// nowhere or to other machines. Returns the rest of `nodes`.
    pub(super) fn ask_tunnel(
        &self,
        mut nodes: Vec<(NodeId, IpAddr)>,
        state: &State,
        leader: NodeId,
        liveness: &Liveness,
        now: Instant,
    ) -> Vec<(NodeId, IpAddr)> {
        nodes.retain(|(id, _)| {
            let pair = state.node(leader).zip(state.node(*id));
            let across =
                pair.is_some_and(|(leader, node)| nat::may_need_tunnel(state, leader, node));
            if across && self.probe.answers_through_tunnel(*id) {
                liveness.answered(*id, now);
            }
            !across
        });
        nodes
    }

    /// Probes the machines of these nodes.
    pub(super) fn ask(&mut self, nodes: Vec<(NodeId, IpAddr)>) {
        let mut in_flight: BTreeSet<NodeId> = self.asked.values().copied().collect();
        for (node, addr) in nodes {
            if in_flight.insert(node) {
                let handle = self.asking.spawn(self.probe.answers(addr));
                self.asked.insert(handle.id(), node);
            }
        }
    }

    /// Passes the results of finished probes to the failure detector.
    pub(super) fn collect(&mut self, liveness: &Liveness, now: Instant) {
        while let Some(ended) = self.asking.try_join_next_with_id() {
            let (id, responses) = match ended {
                Ok(ended) => ended,
                Err(broke) => (broke.id(), false),
            };
            if let Some(node) = self.asked.remove(&id).filter(|_| responses) {
                liveness.answered(node, now);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;
    use tokio::net::TcpListener;
    use weft_proto::command::Change;
    use weft_proto::object::Object;

    #[tokio::test]
    async fn kernel_responds_with_and_without_a_daemon() {
        let here = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let daemon = TcpListener::bind((here, 0)).await.unwrap();
        let port = daemon.local_addr().unwrap().port();
        let probe = TcpProbe { port };
        assert!(probe.answers(here).await);
        drop(daemon);
        assert!(probe.answers(here).await, "it refuses");
    }

    #[tokio::test]
    async fn each_machine_has_one_probe_at_a_time_and_its_result_is_recorded() {
        let here = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let daemon = TcpListener::bind((here, 0)).await.unwrap();
        let port = daemon.local_addr().unwrap().port();
        let mut probes = MachineProbes::new(Arc::new(TcpProbe { port }));
        let node = weft_core::fixture::node_id(1);
        probes.ask(vec![(node, here), (node, here)]);
        assert_eq!(probes.asked.len(), 1);
        let (liveness, since) = (Liveness::default(), Instant::now());
        let later = since + Duration::from_secs(6);
        while !probes.asked.is_empty() {
            tokio::task::yield_now().await;
            probes.collect(&liveness, later);
        }
        let state = weft_core::fixture::state(vec![weft_core::fixture::node(1).into()]);
        let changes = liveness.plan(&state, since, later, weft_proto::time::Timestamp::default());
        assert!(matches!(&changes[..], [Change::Put { object: Object::Node(node), .. }]
            if node.is_away()));
    }

    #[test]
    fn machines_across_nat_are_judged_by_the_tunnel_and_not_by_their_addresses() {
        use weft_core::fixture::{cluster, node, node_id, state};
        let mut cluster = cluster();
        cluster.settings.ingress_encrypted = true;
        let nodes = [1, 2, 3].map(|n| {
            let mut node = node(n);
            node.description.encrypts = true;
            node.description.external.observed = (n > 1).then_some([203, 0, 113, 7].into());
            Object::from(node)
        });
        let state = state([vec![cluster.into()], nodes.to_vec()].concat());
        let answering = watch::channel(BTreeSet::from([node_id(2)])).1;
        let probe = NetworkProbe { tcp: TcpProbe { port: 0 }, answering };
        let probes = MachineProbes::new(Arc::new(probe));
        let (liveness, since) = (Liveness::default(), Instant::now());
        let now = since + Duration::from_secs(6);
        let silent = liveness.nodes_to_probe(&state, since, now);
        let rest = probes.ask_tunnel(silent, &state, node_id(1), &liveness, now);
        assert_eq!(rest, [(node_id(1), node(1).data_addr)]);
        let own = weft_proto::wire::Heard { node_id: node_id(1).to_string(), ..Default::default() };
        liveness.heard(&[own], now);
        let changes = liveness.plan(&state, since, now, weft_proto::time::Timestamp::default());
        let is_away = |id| {
            changes.iter().any(|change| {
                matches!(change, Change::Put { object: Object::Node(node), .. }
                    if node.id == id && node.is_away())
            })
        };
        assert!(is_away(node_id(2)) && !is_away(node_id(3)));
    }
}
