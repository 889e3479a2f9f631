//! Watches over the data on the node: reports what its volumes and bind mounts hold, keeps tasks
//! from starting on lost data or beside another writer, and deletes removed volumes.

mod foreign_writers;
mod image_volumes;
mod inspect;
mod inventory;
mod ledger;
mod overlap;
mod padded_file;
mod pause_times;
mod process_volumes;
mod record;
mod removal;
mod removed_copies;
mod replaced_files;
mod reserve;
mod single_writer;
mod sizes;
mod spare_dirs;
mod start_guard;
mod stored_files;
mod survey;
mod swap;
mod sync;
#[cfg(test)]
mod tests;

pub(crate) use crate::volumes::spare_dirs::{Located, Role, Spare, SpareId};
pub(crate) use inspect::{read_id, remove_id};
pub(crate) use removed_copies::delete_expiring;

use inventory::Inventory;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::{Mutex, watch};
use weft_desired::Desired;
use weft_proto::convert::data::read_choices;
use weft_proto::object::{DataChoice, DataReport, VolumeRemoval};
use weft_proto::spec::DataSource;
use weft_proto::{NodeId, VolumeId, wire};
use weft_runtime::Runtime;
use weft_runtime::log::store::LogStore;

/// Volumes whose data the node has to delete.
pub type VolumeRemovals = BTreeMap<VolumeId, VolumeRemoval>;

/// What the managers want from the node about its data.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DataRequests {
    /// Number of the node's latest report in the cluster's state.
    pub stored: u64,
    /// The sources that services mount.
    pub sources: BTreeSet<DataSource>,
    /// Users' choices that the node has yet to report as applied.
    pub choices: BTreeMap<DataSource, DataChoice>,
    /// Changes when the node has to fetch its volume jobs again; 0 if it has none.
    pub jobs: u64,
}

impl From<wire::DataRequests> for DataRequests {
    fn from(wire: wire::DataRequests) -> Self {
        DataRequests {
            stored: wire.stored,
            sources: wire.sources.iter().filter_map(|source| source.parse().ok()).collect(),
            choices: read_choices(wire.choices),
            jobs: wire.jobs,
        }
    }
}

/// What the node reports to the managers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VolumeReport {
    /// Names of the volumes on the node; `None` until they could be listed.
    pub names: Option<BTreeSet<String>>,
    /// What they and the sources of bind mounts hold.
    pub data: DataReport,
    /// Deleted volumes, until the managers stop requesting their removal.
    pub removed: BTreeSet<VolumeId>,
}

/// Connects the agent with the [`NodeData`].
#[derive(Clone, Debug, Default)]
pub struct VolumeLink {
    /// Removals requested by the managers; `None` until one has sent them.
    pub removals: watch::Sender<Option<VolumeRemovals>>,
    /// Other requests of the managers; `None` until one has sent them.
    pub requests: watch::Sender<Option<DataRequests>>,
    /// The node's report.
    pub report: watch::Sender<VolumeReport>,
}

/// The configuration of a [`NodeData`].
#[derive(Debug)]
pub struct NodeDataConfig {
    /// The node's ID.
    pub node: NodeId,
    /// The node's host name.
    pub hostname: String,
    /// Directory with the volumes of process tasks.
    pub dir: PathBuf,
    /// File that records which data the node has.
    pub ledger: PathBuf,
    /// Manages the volumes of containers.
    pub runtime: Arc<dyn Runtime>,
    /// Keeps the output of the containers that are removed with a volume.
    pub logs: Option<Arc<LogStore>>,
    /// The tasks of this node.
    pub desired: watch::Receiver<Arc<Desired>>,
    /// The connection to the managers.
    pub link: VolumeLink,
    /// Generates the random IDs of volumes.
    pub new_id: fn() -> u64,
}

/// The data on the node.
#[derive(Debug)]
pub struct NodeData {
    node: NodeId,
    hostname: String,
    dir: PathBuf,
    runtime: Arc<dyn Runtime>,
    desired: watch::Receiver<Arc<Desired>>,
    link: VolumeLink,
    logs: Option<Arc<LogStore>>,
    /// Held from a task's last check until it counts as a writer.
    inventory: Mutex<Inventory>,
    pauses: pause_times::Pauses,
}

impl NodeData {
    /// Reads which data the node had.
    pub fn open(config: NodeDataConfig) -> Self {
        let NodeDataConfig { node, hostname, dir, ledger, runtime, desired, link, logs, new_id } =
            config;
        let inventory = Inventory::open((node, hostname.clone()), dir.clone(), ledger, new_id);
        NodeData {
            node,
            hostname,
            dir,
            runtime,
            desired,
            link,
            logs,
            inventory: Mutex::new(inventory),
            pauses: pause_times::Pauses::default(),
        }
    }
}
