//! Keeps public DNS names pointing at the nodes that can serve.
//!
//! `nodes` chooses the addresses, and `records` decides what to write and what to remember; both are
//! pure. The leader runs them in `leader/dns_names.rs`.

#[cfg(any(test, feature = "test-util"))]
pub mod fixture;
pub mod nodes;
pub mod provider;
pub mod records;

#[cfg(test)]
mod tests;

pub use nodes::{Choice, check_label, explain};

use crate::store::State;
use std::fmt::Display;
use weft_proto::command::Change;
use weft_proto::object::{Cluster, ManagedName, PublicDns, PublicName};

/// Returns all names.
pub fn names(state: &State) -> impl Iterator<Item = (&PublicName, &ManagedName)> {
    state.cluster().into_iter().flat_map(|cluster| &cluster.public_dns.names)
}

/// Returns the names that are not paused.
pub fn active(state: &State) -> impl Iterator<Item = (&PublicName, &ManagedName)> {
    names(state).filter(|(_, managed)| managed.pause.is_none())
}

/// Finds a managed name.
pub fn find<'a>(state: &'a State, name: &PublicName) -> Option<&'a ManagedName> {
    state.cluster()?.public_dns.names.get(name)
}

/// Returns the changes that store an edit: none if it has no effect.
pub fn changes(state: &State, edit: impl FnOnce(&mut PublicDns)) -> Vec<Change> {
    let Some(cluster) = state.cluster() else { return Vec::new() };
    let mut public_dns = cluster.public_dns.clone();
    edit(&mut public_dns);
    if public_dns == cluster.public_dns {
        return Vec::new();
    }
    vec![Change::update(Cluster { public_dns, ..Cluster::clone(cluster) })]
}

/// Formats addresses for a message.
pub fn listed(items: impl IntoIterator<Item: Display>) -> String {
    let texts: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    if texts.is_empty() { "nothing".to_owned() } else { texts.join(", ") }
}
