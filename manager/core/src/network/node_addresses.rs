//! Lists the addresses of all nodes for a cluster in which not all are peers of each other. Pure.
//!
//! Only a task's own node can keep it from another node, since it masquerades the task's packets.

use crate::store::{Claim, State};
use std::collections::BTreeSet;
use std::net::IpAddr;
use weft_proto::NodeId;
use weft_proto::addr::NodeNumber;
use weft_proto::assignment::{Assignment, AssignmentKey, NodeAddressesRecord};
use weft_proto::object::{Node, ObjectKey};

/// Node numbers in one record. A node that joins has its whole block sent to all others.
const BLOCK: u16 = 64;

/// Returns all blocks; none if every node is an ingress node.
pub fn all(view: &State) -> impl Iterator<Item = Assignment> {
    blocks(view).into_iter().filter_map(move |block| assignment(view, block))
}

/// Returns their numbers.
pub fn blocks(view: &State) -> BTreeSet<u16> {
    if view.has_ingress_nodes() {
        view.nodes().map(|node| block_of(node)).collect()
    } else {
        BTreeSet::new()
    }
}

/// Returns the blocks that have changed with one node.
pub fn changes(old: &State, new: &State, node: NodeId) -> Vec<(AssignmentKey, Option<Assignment>)> {
    if !new.has_ingress_nodes() {
        return Vec::new();
    }
    let [was, is] = [old, new]
        .map(|view| view.node(node).map(|node| (node.number, record(block_of(node), [&**node]))));
    if was == is {
        return Vec::new();
    }
    let blocks: BTreeSet<u16> = was.iter().chain(&is).map(|(_, own)| own.block).collect();
    blocks
        .into_iter()
        .map(|block| (AssignmentKey::NodeAddresses(block), assignment(new, block)))
        .collect()
}

fn block_of(node: &Node) -> u16 {
    node.number.get() / BLOCK
}

/// Returns one block; `None` if it has no node.
pub fn assignment(view: &State, block: u16) -> Option<Assignment> {
    let nodes = (0..BLOCK).filter_map(|offset| {
        let number = NodeNumber::try_from(block * BLOCK + offset).ok()?;
        let ObjectKey::Node(id) = view.holder(&Claim::NodeNumber(number))? else {
            return None;
        };
        // A node with many tasks holds further numbers.
        view.node(id).filter(|node| node.number == number).map(|node| &**node)
    });
    let found = record(block, nodes);
    (!found.data_addrs.is_empty()).then_some(Assignment::NodeAddresses(found))
}

fn record<'a>(block: u16, nodes: impl IntoIterator<Item = &'a Node>) -> NodeAddressesRecord {
    let mut record = NodeAddressesRecord { block, ..NodeAddressesRecord::default() };
    for node in nodes {
        let ipv4 = node.description.ipv4_nets.iter().map(|net| IpAddr::V4(net.addr()));
        let ipv6 = node.description.ipv6_addrs.iter().copied().map(IpAddr::V6);
        record.data_addrs.push(node.data_addr);
        record.other_addrs.extend(ipv4.chain(ipv6).filter(|addr| *addr != node.data_addr));
        record.docker_ports.extend(node.description.docker_port);
    }
    record
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{cluster, cluster_with_ingress_nodes, ingress_node, node, node_id, state};

    #[test]
    fn a_node_changes_only_its_block_and_only_by_its_addresses() {
        assert_eq!(all(&state(vec![cluster().into(), node(1).into()])).count(), 0);
        let with = |last: Node| {
            state(vec![cluster_with_ingress_nodes().into(), node(1).into(), last.into()])
        };
        let (old, id, key) = (with(node(64)), node_id(64), AssignmentKey::NodeAddresses(1));
        assert_eq!(all(&old).count(), 2);
        assert!(changes(&old, &with(ingress_node(64)), id).is_empty());
        assert_eq!(changes(&old, &with(node(2)), id), [(key, None)]);

        let mut changed = node(64);
        changed.description.ipv4_nets =
            vec!["192.0.2.64/24".parse().unwrap(), "198.51.100.7/24".parse().unwrap()];
        changed.description.docker_port = Some(2390);
        let expected = Assignment::NodeAddresses(NodeAddressesRecord {
            block: 1,
            data_addrs: vec![changed.data_addr],
            other_addrs: vec![IpAddr::from([198, 51, 100, 7])],
            docker_ports: [2390].into(),
        });
        assert_eq!(changes(&old, &with(changed), id), [(key, Some(expected))]);
    }
}
