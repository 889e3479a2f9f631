//! Finds the DNS records that a change of endpoints can affect, so that only those are built again.
//! Pure.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::net::IpAddr;
use weft_proto::assignment::{EndpointRecord, NetworkRecord};

/// Names and addresses whose records may differ.
#[derive(Debug, Default)]
pub(crate) struct Affected {
    pub(crate) names: BTreeSet<String>,
    pub(crate) addresses: BTreeSet<IpAddr>,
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

impl Affected {
    /// Compares endpoints that are sorted by task.
    pub(crate) fn between(
        network: &NetworkRecord,
        old: &[EndpointRecord],
        new: &[EndpointRecord],
    ) -> Self {
        let mut slots = BTreeSet::new();
        let mut olds = old.iter().peekable();
        for one in new {
            while let Some(other) = olds.next_if(|other| *other != one && other.task <= one.task) {
                slots.insert(&other.name);
            }
            if olds.next_if(|other| other.task == one.task).is_none() {
                slots.insert(&one.name);
            }
        }
        slots.extend(olds.map(|other| &other.name));
        let mut affected = Affected::default();
        // The name of a slot may pass to another of its tasks.
        for one in old.iter().chain(new).filter(|one| slots.contains(&one.name)) {
            one.hostname.iter().chain([&one.name]).for_each(|name| affected.add(name));
            affected.addresses.insert(one.addr);
            affected.addresses.extend(network.derived_ipv6(one.addr).map(IpAddr::V6));
        }
        affected
    }

    pub(crate) fn add(&mut self, name: &str) {
        self.names.insert(canonical(name).into_owned());
    }

    /// Checks whether an endpoint may contribute to one of the records.
    pub(crate) fn involves(&self, one: &EndpointRecord) -> bool {
        self.addresses.contains(&one.addr)
            || one
                .hostname
                .iter()
                .chain([&one.name])
                .any(|name| self.names.contains(&*canonical(name)))
    }
}
