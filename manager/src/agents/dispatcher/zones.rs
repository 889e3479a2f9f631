//! Tells nodes which others are near them, for services that prefer near tasks. They learn neither
//! the label nor its values. Pure.

use std::collections::{BTreeMap, BTreeSet};
use weft_core::store::State;
use weft_proto::addr::NodeNumber;
use weft_proto::assignment::Preference;
use weft_proto::object::{ObjectKey, Service};
use weft_proto::spec::Prefer;
use weft_proto::{NodeId, ServiceId};

/// Returns the preference of a service as all nodes get it.
pub(super) fn preference(view: &State, service: &Service) -> Option<Preference> {
    let zones = match &service.spec.prefer {
        Prefer::None => return None,
        Prefer::Node => Vec::new(),
        Prefer::Label(key) => zones(view, key),
    };
    Some(Preference { zones, far: BTreeSet::new() })
}

/// Groups the nodes by their value of a label. The order reveals nothing about the values.
fn zones(view: &State, key: &str) -> Vec<BTreeSet<NodeNumber>> {
    let mut by_value: BTreeMap<&String, BTreeSet<NodeNumber>> = BTreeMap::new();
    for node in view.nodes() {
        if let Some(value) = node.spec.labels.get(key) {
            by_value.entry(value).or_default().insert(node.number);
        }
    }
    let mut zones: Vec<_> = by_value.into_values().filter(|zone| zone.len() > 1).collect();
    zones.sort();
    zones
}

/// Lists the services whose zones may have changed with a node, though they have not changed
/// themselves.
pub(super) fn rezoned(old: &State, new: &State, changed: &BTreeSet<ObjectKey>) -> Vec<ServiceId> {
    let relabeled = |id: NodeId| {
        let [was, is] = [old, new].map(|state| {
            let node = state.node(id).filter(|node| !node.spec.labels.is_empty());
            node.map(|node| (node.number, &node.spec.labels))
        });
        was != is
    };
    if !changed.iter().any(|key| matches!(key, ObjectKey::Node(id) if relabeled(*id))) {
        return Vec::new();
    }
    new.services()
        .filter(|service| matches!(service.spec.prefer, Prefer::Label(_)))
        .map(|service| service.id)
        .filter(|id| !changed.contains(&ObjectKey::Service(*id)))
        .collect()
}
