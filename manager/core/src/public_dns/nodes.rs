//! Chooses the nodes that public names list. Pure.

use crate::http_routing::cluster_of_router;
use crate::public_dns::{active, records};
use crate::store::State;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;
use weft_proto::NodeId;
use weft_proto::convert::ConvertError;
use weft_proto::label::KnownLabel;
use weft_proto::object::{
    Node, NodeAbsence, NodeCondition, NodeState, Omission, PublicDns, is_private,
};
use weft_proto::spec::{Availability, Labels};
use weft_proto::time::Timestamp;

/// Maximum number of nodes in a name: their addresses fit a response of 512 bytes.
const MAX_NODES: usize = 8;
/// How long a node must be healthy before it returns. Each further failure doubles that.
const RETURN_AFTER: Duration = Duration::from_secs(60);
/// Limits that to 16 minutes.
const MAX_DOUBLINGS: u32 = 4;
/// How long a node must be healthy before its failures are forgotten.
const FORGET_AFTER: Duration = Duration::from_secs(60 * 60);
const LABEL: &str = KnownLabel::PublicAddr.key();

/// A node, and whether names list it.
#[derive(Debug)]
pub struct Candidate<'a> {
    /// The node.
    pub node: &'a Node,
    /// Its public addresses.
    pub addresses: Vec<IpAddr>,
    /// Why it is left out, if it is.
    pub omission: Option<Omission>,
}

/// The verdict on all nodes.
#[derive(Debug)]
pub struct Choice<'a> {
    /// Those that names list already come first, and so keep their places.
    pub nodes: Vec<Candidate<'a>>,
    absences: BTreeMap<NodeId, NodeAbsence>,
}

impl<'a> Choice<'a> {
    /// Chooses by the last probes that the leader has stored.
    pub fn current(state: &'a State, now: Timestamp) -> Self {
        Self::new(state, &last_closed(state), now)
    }

    /// Chooses, given the nodes whose ports are `closed`.
    pub fn new(state: &'a State, closed: &BTreeSet<NodeId>, now: Timestamp) -> Self {
        let listed: BTreeSet<&IpAddr> = active(state).flat_map(|(_, it)| &it.wanted).collect();
        let is_listed = |it: &Candidate<'_>| it.addresses.iter().any(|addr| listed.contains(addr));
        let mut nodes: Vec<_> = state.nodes().map(|node| judge(state, node, closed)).collect();
        nodes.sort_by_key(|it| !is_listed(it));
        let (mut absences, mut chosen) = (BTreeMap::new(), 0);
        for candidate in &mut nodes {
            let id = candidate.node.id;
            let known = state.cluster().and_then(|it| it.public_dns.absences.get(&id)).copied();
            // In a large cluster, the failures of the many spare nodes are not worth a write.
            let absence = next_absence(known, candidate.omission, now)
                .filter(|_| known.is_some() || chosen < MAX_NODES);
            absences.extend(absence.map(|absence| (id, absence)));
            if candidate.omission.is_some() {
                continue;
            }
            if chosen == MAX_NODES {
                candidate.omission = Some(Omission::Spare);
            } else if !is_listed(candidate) && absence.is_some_and(|it| must_wait(it, now)) {
                candidate.omission = Some(Omission::Returning);
            } else {
                chosen += 1;
            }
        }
        // A node that may fail again is better than those that have.
        if chosen == 0 {
            let returning = nodes.iter_mut().filter(|it| it.omission == Some(Omission::Returning));
            returning.take(MAX_NODES).for_each(|it| it.omission = None);
        }
        Self { nodes, absences }
    }

    /// Returns the addresses of the chosen nodes.
    pub fn addresses(&self) -> BTreeSet<IpAddr> {
        let chosen = self.nodes.iter().filter(|it| it.omission.is_none());
        chosen.flat_map(|it| it.addresses.iter().copied()).collect()
    }

    /// Says for the first few nodes why they are left out.
    pub fn omissions(&self) -> Vec<String> {
        let omitted = self.nodes.iter().filter_map(|it| Some((it.node, it.omission?)));
        omitted
            .filter(|(_, why)| *why != Omission::Spare)
            .take(MAX_NODES)
            .map(|(node, why)| format!("{} {}", node.description.hostname, explain(node, why)))
            .collect()
    }

    /// Makes the chosen addresses the wanted ones.
    pub fn apply(&self, dns: &mut PublicDns, now: Timestamp) {
        dns.absences.clone_from(&self.absences);
        let addresses = self.addresses();
        for managed in dns.names.values_mut().filter(|it| it.pause.is_none()) {
            records::want(managed, &addresses, now);
        }
    }
}

/// Returns the nodes whose ports were closed at the last probe that counted.
pub fn last_closed(state: &State) -> BTreeSet<NodeId> {
    let absences = state.cluster().into_iter().flat_map(|it| &it.public_dns.absences);
    absences.filter(|(_, absence)| absence.port_closed).map(|(node, _)| *node).collect()
}

fn judge<'a>(state: &State, node: &'a Node, closed: &BTreeSet<NodeId>) -> Candidate<'a> {
    let addresses = addresses(node);
    let lacks_routes =
        state.routed_services().next().is_some() && cluster_of_router(state, node.id) != Some(None);
    let reasons = [
        (Omission::NoIngress, !state.is_ingress_node(node.id) || lacks_routes),
        (Omission::NoAddress, addresses.is_empty()),
        (Omission::Drained, node.spec.availability == Availability::Drain),
        (Omission::Down, node.status.state != NodeState::Ready),
        (Omission::Isolated, node.has(NodeCondition::Isolated)),
        (Omission::PortClosed, closed.contains(&node.id)),
    ];
    let omission = reasons.into_iter().find_map(|(why, applies)| applies.then_some(why));
    Candidate { node, addresses, omission }
}

fn next_absence(
    known: Option<NodeAbsence>,
    omission: Option<Omission>,
    now: Timestamp,
) -> Option<NodeAbsence> {
    let failures = known.map_or(0, |it| it.failures);
    match omission {
        Some(Omission::NoIngress | Omission::NoAddress) => None,
        Some(why) => {
            let was_healthy = known.is_none_or(|it| it.healthy_since.is_some());
            Some(NodeAbsence {
                failures: failures.saturating_add((was_healthy && why != Omission::Drained).into()),
                port_closed: why == Omission::PortClosed,
                healthy_since: None,
            })
        }
        None => {
            let since = known?.healthy_since.unwrap_or(now);
            let absence = NodeAbsence { failures, port_closed: false, healthy_since: Some(since) };
            (now.since(since) < FORGET_AFTER).then_some(absence)
        }
    }
}

fn must_wait(absence: NodeAbsence, now: Timestamp) -> bool {
    let wait = RETURN_AFTER * 2_u32.pow(absence.failures.saturating_sub(1).min(MAX_DOUBLINGS));
    absence.healthy_since.is_none_or(|since| now.since(since) < wait)
}

/// Returns the public addresses of a node. The one that its connections come from is not among them:
/// it may be that of a home router.
pub(super) fn addresses(node: &Node) -> Vec<IpAddr> {
    if let Some(value) = node.spec.labels.get(LABEL) {
        return read_label(value).unwrap_or_default();
    }
    let mut own = node.description.external.public.into_iter().chain([node.data_addr]);
    Vec::from_iter(own.find(|addr| is_routable(addr) && !is_private(*addr)))
}

fn is_routable(addr: &IpAddr) -> bool {
    let stays_on_link = match addr {
        IpAddr::V4(addr) => addr.is_link_local() || addr.is_broadcast(),
        IpAddr::V6(addr) => addr.is_unicast_link_local(),
    };
    !(stays_on_link || addr.is_unspecified() || addr.is_loopback() || addr.is_multicast())
}

fn read_label(value: &str) -> Option<Vec<IpAddr>> {
    let read = |text: &str| text.trim().parse().ok().map(|it: IpAddr| it.to_canonical());
    let all: Vec<IpAddr> = value.split(',').map(read).collect::<Option<_>>()?;
    let families: BTreeSet<bool> = all.iter().map(IpAddr::is_ipv4).collect();
    (families.len() == all.len() && all.iter().all(is_routable)).then_some(all)
}

/// Validates the label with a node's public addresses.
pub fn check_label(labels: &Labels) -> Result<(), ConvertError> {
    if labels.get(LABEL).is_some_and(|value| read_label(value).is_none()) {
        let expected = "expected an address that clients can reach, or one of each family, as in \
                        203.0.113.3,2001:db8::3";
        return Err(ConvertError::at(LABEL, expected));
    }
    Ok(())
}

/// Describes an omission after the name of its node.
pub fn explain(node: &Node, omission: Omission) -> String {
    let host = &node.description.hostname;
    match omission {
        Omission::NoIngress => "does not serve the cluster's published ports or routes".to_owned(),
        Omission::NoAddress => {
            format!("has no public address (weft node update {host} --label-add {LABEL}=ADDRESS)")
        }
        Omission::Drained => "is drained".to_owned(),
        Omission::Down => "is down".to_owned(),
        Omission::Isolated => NodeCondition::Isolated.summary().to_owned(),
        Omission::PortClosed => {
            "accepts no connection on its public HTTP and HTTPS ports (check its firewall)"
                .to_owned()
        }
        Omission::Returning => "returns once it has stayed healthy".to_owned(),
        Omission::Spare => format!("is not needed, since {MAX_NODES} others are listed"),
    }
}
