//! Indexes the volumes and bind mounts in which services keep data, so that the dispatcher need not
//! read every service to know what to ask the nodes about.

use crate::store::state::State;
use rpds::RedBlackTreeMapSync;
use std::collections::BTreeSet;
use std::sync::Arc;
use weft_proto::ServiceId;
use weft_proto::object::{Service, Task};
use weft_proto::spec::DataSource;

/// Slots whose sources are indexed; as many as a node reports.
const MAX_SLOTS: u32 = 1_000;

/// The sources of data that each service mounts. Clones share everything.
#[derive(Clone, Debug, Default)]
pub struct DataSources(RedBlackTreeMapSync<ServiceId, Arc<BTreeSet<DataSource>>>);

impl DataSources {
    /// Checks in constant time that nothing has changed since `other` was cloned.
    pub fn is_same(&self, other: &Self) -> bool {
        self.0.ptr_eq(&other.0)
    }

    /// Lists the sources, once for each service that mounts them.
    pub fn iter(&self) -> impl Iterator<Item = &DataSource> {
        self.0.values().flat_map(|sources| sources.iter())
    }

    /// Lists the services that mount a source.
    pub fn services_with<'a>(&'a self, source: &'a DataSource) -> impl Iterator<Item = ServiceId> {
        self.0.iter().filter(|(_, sources)| sources.contains(source)).map(|(id, _)| *id)
    }

    pub(super) fn put(&mut self, service: &Service) {
        let sources = sources_of(service);
        if sources.is_empty() {
            self.remove(service.id);
        } else if self.0.get(&service.id).is_none_or(|known| **known != sources) {
            self.0.insert_mut(service.id, Arc::new(sources));
        }
    }

    pub(super) fn remove(&mut self, service: ServiceId) {
        // A removal that finds nothing would still copy a part of the tree.
        if self.0.contains_key(&service) {
            self.0.remove_mut(&service);
        }
    }
}

impl State {
    /// Returns the sources of data that services mount.
    pub fn data_sources(&self) -> &DataSources {
        &self.data_sources
    }
}

fn sources_of(service: &Service) -> BTreeSet<DataSource> {
    if service.spec.task.mounts.is_empty() {
        return BTreeSet::new();
    }
    let of_slot = |slot| -> BTreeSet<DataSource> {
        let task = Task::planned(service.id, &service.spec, slot);
        task.data_mounts(None).into_iter().map(|mount| mount.source).collect()
    };
    let first = of_slot(1);
    if first == of_slot(2) {
        return first;
    }
    let slots = service.spec.mode.slots().unwrap_or(1).clamp(1, MAX_SLOTS);
    (1..=slots).flat_map(of_slot).collect()
}
