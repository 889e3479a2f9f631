//! Deletes conntrack entries that point to a different destination than a new packet would get. A
//! UDP flow has no end, so it would stick to a removed task for as long as its client keeps
//! sending, or to the host itself if it predates the published port. The same applies to unanswered
//! connection attempts to a removed task: the client's next retry then reaches a live one. An attempt
//! from before the port had a task is left alone, like the connections of that time.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4};

use ipnet::{IpNet, Ipv4Net};
use weft_kernel::conntrack::{Flow, FlowKind, Translation, Transport};
use weft_kernel::netns::Netns;
use weft_kernel::{conntrack, sysctl};
use weft_proto::ipv6::of_mesh;
use weft_proto::spec::Protocol;

use crate::diff::unlike;
use crate::rules::TableChange;

use super::error::MeshError;
use super::host_rules::STUB_RESOLVER;
use super::mesh::{Mesh, addresses_in};
use super::routes::derived_ipv6;

/// The flows that a change has made stale.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Stale {
    /// Those of these translations; often there are none.
    Only(Vec<Translation>),
    /// Any flow may be.
    Any,
}

/// Up to this many translations, having the kernel walk its table for each is cheaper than reading
/// it.
const FEW_TRANSLATIONS: usize = 16;

/// What tracked flows are checked against: the published ports, the addresses where this node
/// serves them, and their backends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FlowTargets {
    /// The pool's first range, and the slices of nodes outside it.
    pool: Vec<Ipv4Net>,
    ports: BTreeMap<(Protocol, u16), Vec<SocketAddrV4>>,
    restricted: BTreeMap<(Protocol, u16), Vec<IpNet>>,
    own: BTreeSet<IpAddr>,
    ipv6: bool,
}

impl FlowTargets {
    /// Copies the targets out of a mesh.
    pub(super) fn of(mesh: &Mesh) -> Self {
        Self {
            pool: Ipv4Net::aggregate(&mesh.slices.iter().copied().chain([mesh.pool]).collect()),
            ports: mesh.ports.clone(),
            restricted: mesh.restricted.clone(),
            own: mesh.own.clone(),
            ipv6: mesh.has_ipv6(),
        }
    }

    /// Returns which of the flows that match these targets are stale under `next`, given how the
    /// rules `changed`.
    pub(super) fn stale_flows(&self, changed: TableChange, next: &FlowTargets) -> Stale {
        let planned = matches!(changed, TableChange::None | TableChange::Elements);
        let mut restricted = unlike(&self.restricted, &next.restricted)
            .chain(unlike(&next.restricted, &self.restricted));
        let moved = restricted
            .any(|(port, _)| self.ports.contains_key(port) && next.ports.contains_key(port));
        // Until a port has a task, packets go to the host itself.
        let taken_over = unlike(&next.ports, &self.ports).any(|(port, _)| {
            port.0 == Protocol::Udp && self.ports.get(port).is_none_or(Vec::is_empty)
        });
        let same_node = (&self.own, self.ipv6) == (&next.own, next.ipv6);
        // No flow was sent to the slice of a node that has just joined.
        let shrunk = self.pool.iter().any(|net| !next.pool.iter().any(|kept| kept.contains(net)));
        if !planned || moved || taken_over || !same_node || shrunk {
            return Stale::Any;
        }
        let mut lost = Vec::new();
        for (key @ (protocol, port), backends) in unlike(&self.ports, &next.ports) {
            let staying: BTreeSet<_> = next.ports.get(key).into_iter().flatten().collect();
            for to in backends.iter().filter(|to| !staying.contains(to)) {
                let transport = match protocol {
                    Protocol::Tcp => Transport::Tcp,
                    Protocol::Udp => Transport::Udp,
                    Protocol::Sctp => return Stale::Any,
                };
                let ipv4 = IpAddr::V4(*to.ip());
                for ip in [ipv4].into_iter().chain(self.ipv6.then(|| derived_ipv6(ipv4))) {
                    let backend = SocketAddr::new(ip, to.port());
                    lost.push(Translation { transport, port: *port, backend });
                }
            }
        }
        if lost.len() > FEW_TRANSLATIONS { Stale::Any } else { Stale::Only(lost) }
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
            None if SocketAddr::new(addr, port.1) == STUB_RESOLVER.into() => false,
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
        self.pool.iter().any(|net| net.contains(&addr)).then_some(addr)
    }
}

/// Up to this many flows, one unfiltered dump is cheaper than one per kind: every dump walks the
/// kernel's whole hash table, which has hundreds of thousands of buckets however few flows there
/// are.
const FEW: usize = 10_000;

/// Drops the host's stale flows. Their next packets are load balanced again, or refused.
pub(super) async fn drop_stale_flows(
    host: &Netns,
    stale: Stale,
    by: &FlowTargets,
) -> Result<(), MeshError> {
    if stale == Stale::Only(Vec::new()) {
        return Ok(());
    }
    let (host, by) = (host.clone(), by.clone());
    let work = move || {
        if let Stale::Only(lost) = stale
            && conntrack::flush_translations(&host, &lost)?
        {
            return Ok(());
        }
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
            pool: vec!["10.255.0.0/16".parse().unwrap()],
            ports: [(port, backends.collect())].into(),
            restricted: address.map(|net| (port, vec![net.parse().unwrap()])).into_iter().collect(),
            own: ["192.0.2.1", "10.255.1.254", "fd00::1"].map(ip).into(),
            ipv6: false,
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

    const ONE: &str = "10.255.2.10:9000";
    const OTHER: &str = "10.255.3.10:9000";

    fn only(transport: Transport, backends: &[&str]) -> Stale {
        let of = |to: &&str| Translation { transport, port: 514, backend: to.parse().unwrap() };
        Stale::Only(backends.iter().map(of).collect())
    }

    fn with_protocol(protocol: Protocol, backends: &[&str]) -> FlowTargets {
        let udp = targets(None, backends);
        let ports = udp.ports.values().map(|to| ((protocol, 514), to.clone())).collect();
        FlowTargets { ports, ..udp }
    }

    #[test]
    fn only_the_flows_of_a_lost_task_are_stale() {
        let stale = |before, after| {
            targets(None, before).stale_flows(TableChange::Elements, &targets(None, after))
        };
        assert_eq!(stale(&[ONE], &[ONE, OTHER]), only(Transport::Udp, &[]));
        assert_eq!(stale(&[ONE], &[ONE]), only(Transport::Udp, &[]));
        assert_eq!(stale(&[ONE, OTHER], &[ONE]), only(Transport::Udp, &[OTHER]));
        assert_eq!(stale(&[ONE], &[OTHER]), only(Transport::Udp, &[ONE]));
        assert_eq!(stale(&[ONE], &[]), only(Transport::Udp, &[ONE]));
    }

    #[test]
    fn a_new_tcp_port_makes_no_flow_stale_and_its_removal_those_of_both_families() {
        let port = FlowTargets { ipv6: true, ..with_protocol(Protocol::Tcp, &[ONE]) };
        let none = FlowTargets { ports: BTreeMap::new(), ..port.clone() };
        assert_eq!(none.stale_flows(TableChange::Elements, &port), only(Transport::Tcp, &[]));
        let both = only(Transport::Tcp, &[ONE, "[fd78:4ae5:347b::aff:20a]:9000"]);
        assert_eq!(port.stale_flows(TableChange::Elements, &none), both);
    }

    #[test]
    fn a_new_slice_makes_no_flow_stale_and_a_removed_one_any() {
        let before = targets(None, &[ONE]);
        let mut after = before.clone();
        after.pool.push("10.192.0.0/24".parse().unwrap());
        assert_eq!(before.stale_flows(TableChange::Elements, &after), only(Transport::Udp, &[]));
        assert_eq!(after.stale_flows(TableChange::Elements, &before), Stale::Any);
    }

    #[test]
    fn all_flows_are_checked_when_the_stale_ones_cannot_be_named() {
        let all = |before: &FlowTargets, changed, after: &FlowTargets| {
            before.stale_flows(changed, after) == Stale::Any
        };
        let (empty, one) = (targets(None, &[]), targets(None, &[ONE]));
        let unpublished = FlowTargets { ports: BTreeMap::new(), ..one.clone() };
        assert!(all(&unpublished, TableChange::Elements, &one));
        assert!(all(&empty, TableChange::Elements, &one));
        assert!(all(&one, TableChange::Corrected, &one), "somebody took them away");
        assert!(all(&one, TableChange::Whole, &one));
        assert!(all(&one, TableChange::Elements, &targets(Some("127.0.0.0/8"), &[ONE])));
        assert!(all(&one, TableChange::None, &FlowTargets { own: BTreeSet::new(), ..one.clone() }));
        let [before, after] = [&[ONE][..], &[]].map(|to| with_protocol(Protocol::Sctp, to));
        assert!(all(&before, TableChange::Elements, &after));
        let many: Vec<_> = (0..=FEW_TRANSLATIONS).map(|n| format!("10.255.{n}.10:9000")).collect();
        let many: Vec<_> = many.iter().map(String::as_str).collect();
        assert!(all(&targets(None, &many), TableChange::Elements, &empty));
    }
}
