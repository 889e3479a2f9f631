//! Deletes conntrack entries that point to a different destination than a new packet would get. A
//! UDP flow has no end, so it would stick to a removed task for as long as its client keeps
//! sending, or to the host itself if it predates the published port. The same applies to unanswered
//! connection attempts: the client's next retry then reaches a live task.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};

use ipnet::{IpNet, Ipv4Net};
use weft_kernel::conntrack::{Flow, FlowKind};
use weft_kernel::netns::Netns;
use weft_kernel::{conntrack, sysctl};
use weft_proto::ipv6::of_mesh;
use weft_proto::spec::Protocol;

use crate::network::rules::TableChange;

use super::error::MeshError;
use super::mesh::{Mesh, addresses_in};

/// What tracked flows are checked against: the published ports, the addresses where this node
/// serves them, and their backends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FlowTargets {
    pool: Ipv4Net,
    ports: BTreeMap<(Protocol, u16), Vec<SocketAddrV4>>,
    restricted: BTreeMap<(Protocol, u16), Vec<IpNet>>,
    own: BTreeSet<IpAddr>,
}

impl FlowTargets {
    /// Copies the targets out of a mesh.
    pub(super) fn of(mesh: &Mesh) -> Self {
        Self {
            pool: mesh.pool,
            ports: mesh.ports.clone(),
            restricted: mesh.restricted.clone(),
            own: mesh.own.clone(),
        }
    }

    /// Returns true if flows that match these targets may be stale under `next`, given how the
    /// rules `changed`. Most changes only add a backend to existing ones, which affects no flow.
    pub(super) fn leaves_stale_flows(&self, changed: TableChange, next: &FlowTargets) -> bool {
        match changed {
            TableChange::None => self != next,
            // If the targets are unchanged, another program deleted the elements in the meantime.
            TableChange::Elements => self == next || !self.only_gains_tasks(next),
            TableChange::Whole => true,
        }
    }

    fn only_gains_tasks(&self, next: &FlowTargets) -> bool {
        let stays = |(port, before): (&(Protocol, u16), &Vec<SocketAddrV4>)| {
            next.ports.get(port).is_some_and(|now| {
                // Without any task, packets may have gone to the host itself.
                (!before.is_empty() || now.is_empty()) && before.iter().all(|to| now.contains(to))
            })
        };
        let same = (&self.pool, &self.restricted, &self.own);
        same == (&next.pool, &next.restricted, &next.own)
            && self.ports.len() == next.ports.len()
            && self.ports.iter().all(stays)
    }

    /// Returns true if a new packet from the flow's client would go elsewhere.
    fn is_stale(&self, protocol: Protocol, flow: &Flow) -> bool {
        // Ports are never published on the addresses of tasks.
        if self.in_pool(flow.destination).is_some() {
            return false;
        }
        let task = self
            .in_pool(flow.reply_source)
            .map(|addr| SocketAddrV4::new(addr, flow.reply_source_port));
        match self.backends((protocol, flow.destination_port), flow.destination) {
            // A flow without a task predates the port, or started while the port had no backend.
            Some(backends) => task.is_none_or(|task| !backends.contains(&task)),
            None => task.is_some(),
        }
    }

    /// Returns the backends of a port, if this node serves it at `addr`.
    fn backends(&self, port: (Protocol, u16), addr: IpAddr) -> Option<&[SocketAddrV4]> {
        let answered = match self.restricted.get(&port) {
            None => addr.is_loopback() || self.own.contains(&addr),
            Some(nets) => {
                nets.iter().any(|net| addresses_in(&self.own, *net).any(|own| own == addr))
            }
        };
        self.ports.get(&port).filter(|_| answered).map(Vec::as_slice)
    }

    /// Returns the mesh address behind `addr`, which may be its derived IPv6 address. That of the
    /// host is like its other addresses to the tasks with access to it.
    fn in_pool(&self, addr: IpAddr) -> Option<Ipv4Addr> {
        if self.own.contains(&addr) {
            return None;
        }
        let addr = match addr {
            IpAddr::V4(addr) => addr,
            IpAddr::V6(addr) => of_mesh(addr)?,
        };
        self.pool.contains(&addr).then_some(addr)
    }
}

/// Up to this many flows, one unfiltered dump is cheaper than one per kind: every dump walks the
/// kernel's whole hash table, which has hundreds of thousands of buckets however few flows there
/// are.
const FEW: usize = 10_000;

/// Drops the host's stale flows. Their next packets are load balanced again, or refused.
pub(super) async fn drop_stale_flows(host: &Netns, by: &FlowTargets) -> Result<(), MeshError> {
    let (host, by) = (host.clone(), by.clone());
    let work = move || {
        let count = sysctl::get(&host, "net/netfilter/nf_conntrack_count").ok();
        match count.and_then(|count| count.parse::<usize>().ok()) {
            Some(0) => return Ok(()),
            Some(..=FEW) => {
                let stale = |flow: &Flow| {
                    protocol_of(flow).is_some_and(|protocol| by.is_stale(protocol, flow))
                };
                return conntrack::delete_unconnected_flows(&host, stale).map(drop);
            }
            Some(_) | None => {}
        }
        let forget = |kind, protocol| {
            conntrack::delete_flows(&host, kind, |flow| by.is_stale(protocol, flow)).map(drop)
        };
        forget(FlowKind::Datagrams, Protocol::Udp)?;
        forget(FlowKind::Unanswered, Protocol::Tcp)?;
        forget(FlowKind::UnansweredSctp, Protocol::Sctp)
    };
    tokio::task::spawn_blocking(work).await.map_err(MeshError::Lost)?.map_err(MeshError::Flows)
}

/// Returns the protocol of a flow, if ports are published for it.
fn protocol_of(flow: &Flow) -> Option<Protocol> {
    match flow.protocol {
        6 => Some(Protocol::Tcp),
        17 => Some(Protocol::Udp),
        132 => Some(Protocol::Sctp),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    fn targets(address: Option<&str>, backends: &[&str]) -> FlowTargets {
        let port = (Protocol::Udp, 514);
        let backends = backends.iter().map(|to| to.parse().unwrap());
        FlowTargets {
            pool: "10.255.0.0/16".parse().unwrap(),
            ports: [(port, backends.collect())].into(),
            restricted: address.map(|net| (port, vec![net.parse().unwrap()])).into_iter().collect(),
            own: ["192.0.2.1", "10.255.1.254", "fd00::1"].map(ip).into(),
        }
    }

    /// Builds a flow to port 514 with replies from port 9000 of `answers`, or from the host itself.
    fn flow(to: &str, answers: Option<&str>) -> Flow {
        Flow {
            protocol: 17,
            destination: ip(to),
            destination_port: 514,
            reply_source: ip(answers.unwrap_or(to)),
            reply_source_port: if answers.is_some() { 9000 } else { 514 },
            answered: false,
        }
    }

    #[test]
    fn a_flow_older_than_its_port_is_stale_wherever_the_port_is_served() {
        let targets = targets(None, &["10.255.2.10:9000"]);
        let stale = |to| targets.is_stale(Protocol::Udp, &flow(to, None));
        assert!(
            ["192.0.2.1", "10.255.1.254", "fd00::1", "127.0.0.1", "::1"].iter().all(|to| stale(to))
        );
        assert!(!stale("198.51.100.7"), "what the host itself asks outside");
        let other = Flow { destination_port: 515, ..flow("192.0.2.1", None) };
        assert!(!targets.is_stale(Protocol::Udp, &other));
        assert!(!targets.is_stale(Protocol::Tcp, &flow("192.0.2.1", None)));
    }

    #[test]
    fn a_flow_is_stale_unless_its_task_is_a_backend_of_the_port_at_that_address() {
        let stale = |targets: &FlowTargets, to, task| {
            targets.is_stale(Protocol::Udp, &flow(to, Some(task)))
        };
        let everywhere = targets(None, &["10.255.2.10:9000"]);
        assert!(!stale(&everywhere, "192.0.2.1", "10.255.2.10"));
        assert!(stale(&everywhere, "192.0.2.1", "10.255.2.11"));
        assert!(!stale(&everywhere, "10.255.2.11", "10.255.2.11"), "called directly");
        let loopback = targets(Some("127.0.0.0/8"), &["10.255.2.10:9000"]);
        assert!(!stale(&loopback, "127.0.0.1", "10.255.2.10"));
        assert!(stale(&loopback, "192.0.2.1", "10.255.2.10"), "published there no more");
        let elsewhere = flow("192.0.2.1", None);
        assert!(!loopback.is_stale(Protocol::Udp, &elsewhere), "a program of the host has it");
    }

    #[test]
    fn flows_are_checked_unless_a_port_only_gains_tasks() {
        let [none, one, two, other] = [
            &[][..],
            &["10.255.2.10:9000"],
            &["10.255.2.10:9000", "10.255.3.10:9000"],
            &["10.255.3.10:9000"],
        ]
        .map(|backends| targets(None, backends));
        let looks = |before: &FlowTargets, changed, after: &FlowTargets| {
            before.leaves_stale_flows(changed, after)
        };
        assert!(!looks(&one, TableChange::Elements, &two));
        assert!(!looks(&one, TableChange::None, &one));
        assert!(looks(&none, TableChange::Elements, &one));
        assert!(looks(&two, TableChange::Elements, &one));
        assert!(looks(&one, TableChange::Elements, &other));
        assert!(looks(&one, TableChange::Elements, &one), "somebody took them away");
        assert!(looks(&one, TableChange::Whole, &two));
        let mut here_only = two.clone();
        here_only.own.clear();
        assert!(looks(&one, TableChange::Elements, &here_only));
    }
}
