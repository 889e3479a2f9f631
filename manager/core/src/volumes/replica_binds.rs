//! Keeps new replicas from starting on an empty directory of their own under the path of one bind mount.
//!
//! For a volume, the request is refused instead. Whether the nodes share a directory, or have been given
//! its files, is known only once they have looked at it.

use crate::volumes::copy_affinity::Kind;
use crate::volumes::scheduling_table::VolumeTable;
use crate::volumes::sharing::{allows, wants_own_copies};
use crate::volumes::task_placement::{Wait, replicas_with};
use weft_proto::object::{Content, Task};
use weft_proto::spec::{DataSource, IGNORE_DATA_LABEL};

impl VolumeTable<'_> {
    /// Makes a replica wait that has never run, if it would get other files than one that has a node.
    pub(super) fn check_replica_binds(&self, task: &Task) -> Result<(), Wait> {
        let mounts = task.data_mounts(None).into_iter();
        let mut binds = mounts.filter(|mount| mount.writable && mount.volume.is_none());
        let scattered = binds.find(|mount| self.would_start_empty(task, &mount.source));
        let Some(mount) = scattered.filter(|_| self.is_further_replica(task)) else {
            return Ok(());
        };
        Err(Wait::for_data(&format!(
            "the replicas would get other files on each node in {}. To share the files, mount a \
             network file system there, or keep the replicas on one node with a constraint such as \
             node.hostname==NODE. To give each replica its own, set max_replicas_per_node \
             (--replicas-max-per-node) to 1. If the files are no data, mount them read-only, or list \
             their path in the container label {IGNORE_DATA_LABEL}",
            mount.source.describe()
        )))
    }

    fn would_start_empty(&self, task: &Task, source: &DataSource) -> bool {
        if replicas_with(self.state, task, source) < 2 {
            return false;
        }
        let copies = self.copies(source);
        let has = |wanted: [Content; 2]| copies.all.iter().any(|it| wanted.contains(&it.content));
        has([Content::Empty, Content::Absent])
            && !has([Content::Special, Content::Shared])
            && self.affinity(task, Kind::Bind, &copies, false).is_ok_and(|it| it.required.is_none())
    }

    /// Checks whether the task begins a replica beside others, on a node that need not be theirs.
    fn is_further_replica(&self, task: &Task) -> bool {
        let state = self.state;
        let Some(service) = state.service(task.service) else { return false };
        let has_choice = state.nodes().filter(|node| allows(&task.spec, node)).nth(1).is_some();
        let tasks = || state.tasks_of_service(task.service);
        let has_run = tasks().any(|other| other.slot == task.slot && other.may_have_run());
        let has_sibling = tasks().any(|it| it.is_wanted() && it.node.is_some())
            || self.assigned.iter().any(|(service, ..)| *service == task.service);
        has_choice && has_sibling && !has_run && !wants_own_copies(&service.spec)
    }
}
