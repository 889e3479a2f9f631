//! Tracks the node's volumes: reports them to the managers, and deletes those that were removed
//! from the cluster.

mod directory;
mod sync;
#[cfg(test)]
mod tests;

pub use sync::VolumeSync;

use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::watch;
use weft_proto::VolumeId;

/// Volumes whose data the node has to delete, by ID, with their names.
pub type VolumeRemovals = BTreeMap<VolumeId, String>;

/// The volumes that the node reports to the managers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VolumeReport {
    /// Names of the volumes on the node; `None` until they could be listed.
    pub names: Option<BTreeSet<String>>,
    /// Deleted volumes, until the managers stop requesting their removal.
    pub removed: BTreeSet<VolumeId>,
}

/// Connects the agent with the [`VolumeSync`].
#[derive(Clone, Debug, Default)]
pub struct VolumeLink {
    /// Removals requested by the managers; `None` until one has sent them.
    pub removals: watch::Sender<Option<VolumeRemovals>>,
    /// The node's report.
    pub report: watch::Sender<VolumeReport>,
}
