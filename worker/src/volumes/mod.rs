//! Keeps account of the node's volumes: lists them for the managers, and deletes those that were removed from
//! the cluster.

mod directory;
mod keeper;
#[cfg(test)]
mod tests;

pub use keeper::VolumeKeeper;

use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::watch;
use weft_proto::VolumeId;

/// Volumes whose data the node has to delete, by ID, with their names.
pub type VolumeRemovals = BTreeMap<VolumeId, String>;

/// What the node tells the managers about its volumes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VolumeReport {
    /// Names of the volumes on the node; `None` until they could be listed.
    pub names: Option<BTreeSet<String>>,
    /// Volumes that it has deleted, until the managers do not name them any more.
    pub removed: BTreeSet<VolumeId>,
}

/// Connects the agent with the [`VolumeKeeper`].
#[derive(Clone, Debug, Default)]
pub struct VolumeLink {
    /// What the managers want to be deleted; `None` until one has said it.
    pub removals: watch::Sender<Option<VolumeRemovals>>,
    /// What the node has.
    pub report: watch::Sender<VolumeReport>,
}
