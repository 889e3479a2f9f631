mod large;
mod rotation;
mod simulation;
mod tunnels;

use crate::fixture::*;
use crate::network::keys::TunnelDelta;
use crate::store::State;
use std::net::{IpAddr, Ipv4Addr};
use weft_proto::object::{Network, Node, ObjectKey, Task};
use weft_proto::task_state::TaskState;

/// A ready node that supports encryption and has reported its public key.
fn keyed(n: u16) -> Node {
    let mut node = node(1);
    (node.id, node.number) = (node_id(n.into()), n.try_into().unwrap());
    node.data_addr = IpAddr::V4(Ipv4Addr::from_bits(0xc000_0200 + u32::from(n)));
    node.description.hostname = format!("n{n}");
    node.description.encrypts = true;
    node.tunnel_key = Some(tunnel_key(n));
    node
}

/// Computes the delta between any two states.
fn delta(old: &State, new: &State) -> TunnelDelta {
    let keys = |state: &State| -> Vec<ObjectKey> {
        let nodes = state.nodes().map(|node| ObjectKey::Node(node.id));
        let networks = state.networks().map(|network| ObjectKey::Network(network.id));
        nodes.chain(networks).chain(state.tasks().map(|task| ObjectKey::Task(task.id))).collect()
    };
    let ring = (old.key_ring() != new.key_ring()).then_some(ObjectKey::KeyRing);
    TunnelDelta::of(old, new, &keys(old).into_iter().chain(keys(new)).chain(ring).collect())
}

fn encrypted(n: u8) -> Network {
    let mut network = network(n);
    network.spec.encrypted = true;
    network
}

/// A task that runs on a node and has an address on each of these networks.
fn on(n: u8, node: u16, networks: &[u8]) -> Task {
    let mut task = task(n.into(), &service(1, 1))
        .slot(n.into())
        .on(&crate::fixture::node(node))
        .state(TaskState::Running);
    for network in networks {
        let addr = IpAddr::V4(Ipv4Addr::new(10, 0, *network, 2 + n));
        task.addresses.insert(network_id((*network).into()), addr);
    }
    task
}
