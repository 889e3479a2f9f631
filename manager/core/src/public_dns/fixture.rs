//! Builds clusters with a public name, for tests.
#![allow(missing_docs, clippy::unwrap_used, reason = "only tests use it")]

use crate::fixture;
use crate::public_dns::provider::{Mark, Records};
use crate::public_dns::{Choice, records};
use crate::store::State;
use std::collections::BTreeSet;
use std::net::IpAddr;
use weft_proto::object::{Cluster, ManagedName, Node};
use weft_proto::time::Timestamp;

pub fn at(seconds: i64) -> Timestamp {
    Timestamp::from_millis(seconds * 1000)
}

pub fn addresses(numbers: &[u8]) -> BTreeSet<IpAddr> {
    numbers.iter().map(|n| IpAddr::from([203, 0, 113, *n])).collect()
}

/// A cluster whose name `a.test` is up to date.
#[derive(Debug)]
pub struct World {
    pub cluster: Cluster,
    pub nodes: Vec<Node>,
}

impl World {
    pub fn new(count: u8) -> Self {
        let node = |n: u8| Node { data_addr: [203, 0, 113, n].into(), ..fixture::node(n.into()) };
        let mut world =
            Self { cluster: fixture::cluster(), nodes: (1..=count).map(node).collect() };
        world.managed().ttl = 60;
        let served = Records { addresses: world.tick(0), ..Records::default() };
        records::observe(world.managed(), &served, at(0));
        world
    }

    pub fn state(&self) -> State {
        let nodes = self.nodes.iter().cloned().map(Into::into);
        fixture::state([self.cluster.clone().into()].into_iter().chain(nodes).collect())
    }

    pub fn managed(&mut self) -> &mut ManagedName {
        self.cluster.public_dns.names.entry("a.test".parse().unwrap()).or_default()
    }

    /// Lets the leader choose, and returns the wanted addresses.
    pub fn tick(&mut self, seconds: i64) -> BTreeSet<IpAddr> {
        Choice::current(&self.state(), at(seconds))
            .apply(&mut self.cluster.public_dns, at(seconds));
        self.managed().wanted.clone()
    }

    /// Returns records with this cluster's mark.
    pub fn records(&self, numbers: &[u8]) -> Records {
        let marks = [Mark { owner: self.cluster.id.to_string(), serial: 1 }].into();
        Records { addresses: addresses(numbers), ttl: 60, marks, ..Records::default() }
    }
}
