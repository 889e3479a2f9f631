//! Finds the records that a change of endpoints can affect, so that only those are built again. Pure.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::net::IpAddr;
use weft_proto::assignment::{EndpointRecord, NetworkRecord, ServiceRecord};
use weft_proto::{ServiceId, Shared};

/// Services, names and addresses whose records may differ.
#[derive(Debug, Default)]
pub(crate) struct Affected {
    pub(crate) services: BTreeSet<ServiceId>,
    pub(crate) names: BTreeSet<String>,
    pub(crate) addresses: BTreeSet<IpAddr>,
    /// The addresses that have come, gone or moved to another node.
    pub(crate) moved: BTreeSet<IpAddr>,
    /// A Bloom filter of `names`, since every endpoint is looked up.
    filter: u128,
}

/// Returns the one spelling of all that are the same name in DNS.
fn canonical(name: &str) -> Cow<'_, str> {
    let name = name.strip_suffix('.').unwrap_or(name);
    if name.bytes().any(|c| c.is_ascii_uppercase()) {
        name.to_ascii_lowercase().into()
    } else {
        name.into()
    }
}

/// Names of tasks differ at their ends.
fn filter_bit(name: &str) -> u128 {
    let last = name.strip_suffix('.').unwrap_or(name).bytes().rev().take(3);
    1 << (last.fold(0, |sum, c| sum * 11 + u32::from(c.to_ascii_lowercase())) % u128::BITS)
}

fn names_of(service: &ServiceRecord) -> impl Iterator<Item = &str> {
    service.aliases.iter().map(|alias| alias.as_str()).chain([service.name.as_str()])
}

impl Affected {
    /// Compares endpoints that are sorted by task.
    pub(crate) fn between(
        network: &NetworkRecord,
        old: &[Shared<EndpointRecord>],
        new: &[Shared<EndpointRecord>],
    ) -> Self {
        let mut changes = Vec::new();
        let mut olds = old.iter().peekable();
        for one in new {
            if olds.next_if_eq(&one).is_some() {
                continue;
            }
            while let Some(removed) = olds.next_if(|other| other.task < one.task) {
                changes.push([Some(removed), None]);
            }
            let was = olds.next_if(|other| other.task == one.task);
            if was != Some(one) {
                changes.push([was, Some(one)]);
            }
        }
        changes.extend(olds.map(|removed| [Some(removed), None]));

        let ips = |one: &EndpointRecord| {
            network.derived_ipv6(one.addr).map(IpAddr::V6).into_iter().chain([one.addr])
        };
        let (mut affected, mut slots) = (Affected::default(), BTreeSet::new());
        for versions in changes {
            let [from, to] =
                versions.map(|one| one.map(|one| (one.addr, one.node, one.node_data_addr)));
            for one in versions.into_iter().flatten() {
                slots.insert(&one.name);
                affected.services.insert(one.service);
                affected.moved.extend(ips(one).filter(|_| from != to));
            }
        }
        // The name of a slot may pass to another of its tasks.
        for one in old.iter().chain(new).filter(|one| slots.contains(&one.name)) {
            one.hostname.iter().chain([&one.name]).for_each(|name| affected.add(name));
            affected.addresses.extend(ips(one));
        }
        affected
    }

    fn add(&mut self, name: &str) {
        self.filter |= filter_bit(name);
        self.names.insert(canonical(name).into_owned());
    }

    fn has(&self, name: &str) -> bool {
        self.filter & filter_bit(name) != 0 && self.names.contains(&*canonical(name))
    }

    /// Adds all names of a service.
    pub(crate) fn add_service(&mut self, service: &ServiceRecord) {
        for name in names_of(service) {
            self.add(name);
            self.add(&["tasks.", name].concat());
        }
    }

    /// Checks whether an endpoint may contribute to one of the records.
    pub(crate) fn involves(&self, one: &EndpointRecord) -> bool {
        self.addresses.contains(&one.addr)
            || self.has(&one.name)
            || one.hostname.as_ref().is_some_and(|name| self.has(name))
    }

    /// The same for a service.
    pub(crate) fn involves_service(&self, service: &ServiceRecord) -> bool {
        service.vip.is_some_and(|vip| self.addresses.contains(&vip))
            || names_of(service).any(|name| self.has(name) || self.has(&["tasks.", name].concat()))
    }
}
