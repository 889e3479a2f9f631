//! Plans the changes from the installed forwarding and neighbour entries of a network to the wanted
//! ones. Pure.

use super::observe::ForwardingState;
use crate::diff::{diff, unlike};
use crate::node_networks::Overlay;
use std::collections::BTreeSet;
use std::net::IpAddr;
use weft_kernel::netlink::Mac;

/// One change of a forwarding or neighbour entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Stop answering ARP and neighbour discovery for an address.
    DeleteNeighbour(IpAddr),
    /// Stop forwarding frames for an address from the bridge to the VXLAN device.
    DeletePortEntry(Mac),
    /// Remove the mapping from an Ethernet address to its node.
    DeleteTunnelEntry(Mac),
    /// Send frames for an Ethernet address to this node.
    SetTunnelEntry(Mac, IpAddr),
    /// Forward frames for an Ethernet address from the bridge to the VXLAN device.
    SetPortEntry(Mac),
    /// Answer ARP and neighbour discovery for an address.
    SetNeighbour(IpAddr, Mac),
    /// Send broadcast and multicast to this node too.
    AddFloodEntry(IpAddr),
    /// Stop doing so.
    DeleteFloodEntry(IpAddr),
}

/// Plans the changes. Removals come first, so that an address can move. The neighbour entry comes
/// last, so that the path is complete before the address can be resolved.
pub(super) fn plan(known: &ForwardingState, wanted: &Overlay) -> Vec<Step> {
    let wanted = ForwardingState::of(wanted);
    let neighbours = diff(&wanted.neighbours, &known.neighbours);
    let tunnels = diff(&wanted.tunnels, &known.tunnels);
    let stale = known.behind_tunnel.difference(&wanted.behind_tunnel).copied();
    let missing = wanted.behind_tunnel.difference(&known.behind_tunnel).copied();
    let removals = neighbours
        .removed
        .into_iter()
        .map(Step::DeleteNeighbour)
        .chain(stale.map(Step::DeletePortEntry))
        .chain(tunnels.removed.into_iter().map(Step::DeleteTunnelEntry));
    let additions = tunnels
        .changed
        .into_iter()
        .map(|(mac, node)| Step::SetTunnelEntry(mac, node))
        .chain(missing.map(Step::SetPortEntry))
        .chain(neighbours.changed.into_iter().map(|(ip, mac)| Step::SetNeighbour(ip, mac)));
    let left = known.flooded.difference(&wanted.flooded).copied().map(Step::DeleteFloodEntry);
    let joined = wanted.flooded.difference(&known.flooded).copied().map(Step::AddFloodEntry);
    removals.chain(left).chain(additions).chain(joined).collect()
}

/// Returns two states of a network without the endpoints that they have in common; `None` if more
/// than endpoints differs.
pub(super) fn differences(before: &Overlay, after: &Overlay) -> Option<[Overlay; 2]> {
    let bare = |overlay: &Overlay| {
        let (ports, remotes, nodes, flooded) = Default::default();
        Overlay { ports, remotes, nodes, flooded, ..*overlay }
    };
    // The flags of the port to other nodes depend on whether anything is flooded.
    if bare(before) != bare(after) || before.flooded.is_empty() != after.flooded.is_empty() {
        return None;
    }
    // The addresses of an endpoint share its forwarding entries.
    let changed =
        unlike(&before.remotes, &after.remotes).chain(unlike(&after.remotes, &before.remotes));
    let macs: BTreeSet<Mac> = changed.map(|(_, remote)| remote.mac).collect();
    Some([(before, after), (after, before)].map(|(one, other)| {
        let remotes = one.remotes.iter().filter(|(_, remote)| macs.contains(&remote.mac));
        Overlay {
            ports: unlike(&one.ports, &other.ports).map(|(task, port)| (*task, *port)).collect(),
            remotes: remotes.map(|(ip, remote)| (*ip, *remote)).collect(),
            flooded: &one.flooded - &other.flooded,
            ..bare(one)
        }
    }))
}

/// Returns the bridge ports of tasks that are not attached anymore.
pub(super) fn stale_ports(
    known: &ForwardingState,
    wanted: &Overlay,
    keep: &BTreeSet<weft_proto::TaskId>,
) -> Vec<weft_kernel::netlink::IfName> {
    known
        .ports
        .iter()
        .filter(|(_, task)| !wanted.ports.contains_key(task) && !keep.contains(task))
        .map(|(name, _)| name.clone())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mac::mac_of;
    use crate::node_networks::Remote;
    use proptest::prelude::*;
    use std::collections::BTreeMap;
    use weft_proto::NetworkId;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    fn overlay(remotes: &[(&str, &str)]) -> Overlay {
        Overlay {
            port: 4789,
            id: NetworkId::from_entropy(1),
            vni: weft_proto::addr::Vni::FIRST,
            encrypted: false,
            local: ip("192.168.50.1"),
            mtu: 1450,
            ports: BTreeMap::new(),
            remotes: remotes
                .iter()
                .map(|(addr, node)| {
                    let (mac, node) = (mac_of(ip(addr)), ip(node));
                    (ip(addr), Remote { mac, node })
                })
                .collect(),
            nodes: BTreeSet::new(),
            flooded: BTreeSet::new(),
        }
    }

    fn apply(known: &mut ForwardingState, steps: &[Step]) {
        for step in steps {
            match *step {
                Step::DeleteNeighbour(ip) => _ = known.neighbours.remove(&ip),
                Step::DeletePortEntry(mac) => _ = known.behind_tunnel.remove(&mac),
                Step::DeleteTunnelEntry(mac) => _ = known.tunnels.remove(&mac),
                Step::SetTunnelEntry(mac, node) => _ = known.tunnels.insert(mac, node),
                Step::AddFloodEntry(node) => _ = known.flooded.insert(node),
                Step::DeleteFloodEntry(node) => _ = known.flooded.remove(&node),
                Step::SetPortEntry(mac) => _ = known.behind_tunnel.insert(mac),
                Step::SetNeighbour(ip, mac) => _ = known.neighbours.insert(ip, mac),
            }
        }
    }

    #[test]
    fn after_the_plan_there_is_nothing_left_to_do() {
        let mut known = ForwardingState::default();
        let steps = [
            overlay(&[("10.5.0.2", "192.168.50.2"), ("10.5.0.3", "192.168.50.3")]),
            overlay(&[("10.5.0.3", "192.168.50.2"), ("10.5.0.4", "192.168.50.3")]),
            overlay(&[]),
        ];
        for mut wanted in steps {
            wanted.flooded = wanted.remotes.values().map(|remote| remote.node).collect();
            let steps = plan(&known, &wanted);
            apply(&mut known, &steps);
            assert_eq!(plan(&known, &wanted), []);
            assert_eq!(known.neighbours.len(), wanted.remotes.len());
        }
        assert_eq!(known, ForwardingState::default());
    }

    /// Up to six endpoints, each on one of two nodes, and with or without an IPv6 address.
    fn overlays() -> impl Strategy<Value = Overlay> {
        prop::collection::btree_map(2..8_u8, (2..4_u8, any::<bool>()), 0..6).prop_map(|all| {
            let mut overlay = overlay(&[]);
            for (n, (node, ipv6)) in all {
                let ipv4 = IpAddr::from([10, 5, 0, n]);
                let remote = Remote { mac: mac_of(ipv4), node: [192, 168, 50, node].into() };
                overlay.remotes.insert(ipv4, remote);
                overlay.remotes.extend(ipv6.then(|| (ip(&format!("fd05::{n}")), remote)));
            }
            overlay
        })
    }

    proptest! {
        #[test]
        fn the_differences_take_the_same_steps_as_the_whole_networks(
            before in overlays(), after in overlays(),
        ) {
            let [from, to] = differences(&before, &after).unwrap();
            let whole = plan(&ForwardingState::of(&before), &after);
            prop_assert_eq!(plan(&ForwardingState::of(&from), &to), whole);
        }
    }

    #[test]
    fn an_address_that_moves_to_another_node_changes_one_entry() {
        let mut known = ForwardingState::default();
        let first = plan(&known, &overlay(&[("10.5.0.2", "192.168.50.2")]));
        apply(&mut known, &first);
        assert_eq!(
            plan(&known, &overlay(&[("10.5.0.2", "192.168.50.9")])),
            [Step::SetTunnelEntry(mac_of(ip("10.5.0.2")), ip("192.168.50.9"))]
        );
    }
}
