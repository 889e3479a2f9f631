//! Caches what follows from all nodes, until one of them changes.

use super::State;
use crate::store::SubnetSet;
use ipnet::IpNet;
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use weft_proto::object::Node;

#[derive(Debug, Default)]
pub(super) struct NodeCache {
    /// A walk through the tree misses the CPU's cache several times for each node.
    list: OnceLock<Vec<Arc<Node>>>,
    data_addrs: OnceLock<SubnetSet>,
    ipv4_nets: OnceLock<SubnetSet>,
    data_names: OnceLock<BTreeSet<String>>,
}

impl State {
    /// Returns all nodes, by ID.
    pub fn nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.node_cache.list.get_or_init(|| self.nodes.values().cloned().collect()).iter()
    }

    /// Returns the data path addresses of all nodes.
    pub fn data_addrs(&self) -> &SubnetSet {
        let addrs = || self.nodes().map(|node| IpNet::from(node.data_addr)).collect();
        self.node_cache.data_addrs.get_or_init(addrs)
    }

    /// Returns the IPv4 networks that the machines of nodes are attached to.
    pub fn host_networks(&self) -> &SubnetSet {
        let nets = || self.nodes().flat_map(|node| &node.description.ipv4_nets);
        self.node_cache.ipv4_nets.get_or_init(|| nets().copied().map(IpNet::V4).collect())
    }

    /// Returns the names of the volumes that nodes have, and of the data that replicas have used.
    pub fn data_names(&self) -> &BTreeSet<String> {
        self.node_cache.data_names.get_or_init(|| {
            let names = self.nodes().flat_map(|node| {
                let used = node.description.data.copies.keys().chain(node.data_choices.keys());
                let volumes = node.description.volumes.iter().cloned();
                volumes.chain(used.map(|source| source.as_str().to_owned()))
            });
            names.collect()
        })
    }
}
