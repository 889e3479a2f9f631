//! Describes what a node runs, and how that differs from a state that was recovered.

use crate::object::{Node, NodeState, Task};
use crate::spec::{MountSource, TaskSpec};
use crate::task_state::DesiredState;
use crate::time::Timestamp;
use crate::{Name, wire};
use aws_lc_rs::digest::{SHA256, digest};
use prost::Message;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Marks a node that may have followed a newer state than the one from which the cluster was
/// recovered. It gets no assignments, so it keeps what it runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryCheck {
    /// Revision of that state.
    pub revision: u64,
    /// Time of the recovery.
    pub at: Timestamp,
    /// For each service that differs, a phrase that follows the node's name. `None` until the node
    /// has reported.
    pub differences: Option<BTreeMap<Name, String>>,
}

impl Node {
    /// Checks whether a recovered cluster expects its report.
    pub fn is_awaited(&self) -> bool {
        self.status.state == NodeState::Ready
            && self.recovery.as_ref().is_some_and(|check| check.differences.is_none())
    }

    /// Lists the services in which it differs from the recovered state, each with a sentence.
    pub fn differences(&self) -> impl Iterator<Item = (&Name, String)> {
        let all = self.recovery.iter().flat_map(|check| check.differences.iter().flatten());
        all.map(|(service, what)| (service, format!("{} {what}", self.description.hostname)))
    }

    /// Checks whether it has any of those.
    pub fn is_ahead(&self) -> bool {
        self.differences().next().is_some()
    }
}

impl TaskSpec {
    /// Identifies the program, its configuration and its data. A service and the assignments of its
    /// tasks have the same one.
    pub fn program_digest(&self) -> Vec<u8> {
        let mut program = TaskSpec {
            image: self.image.clone(),
            env: self.env.clone(),
            files: self.files.clone(),
            mounts: self.mounts.clone(),
            ..TaskSpec::of(&self.command)
        };
        for mount in &mut program.mounts {
            // An assignment has these from the volume.
            if let MountSource::Volume(volume) = &mut mount.source {
                (volume.driver, volume.driver_options, volume.labels) = Default::default();
            }
        }
        digest(&SHA256, &wire::TaskSpec::from(&program).encode_to_vec()).as_ref().to_vec()
    }
}

impl wire::Workload {
    /// Describes the tasks that a node was assigned at a revision.
    pub fn new<'a>(revision: u64, tasks: impl IntoIterator<Item = &'a Task>) -> Self {
        let tasks = tasks
            .into_iter()
            .filter(|task| task.desired == DesiredState::Running && task.standalone.is_none())
            .map(|task| wire::WorkloadTask {
                id: task.id.to_string(),
                service: task.service_name.to_string(),
                service_id: task.service.to_string(),
                slot: task.slot,
                image: task.spec.image.iter().map(|it| it.reference.to_string()).collect(),
                program_digest: task.spec.program_digest(),
                has_ended: task.status.state.is_terminal(),
            });
        wire::Workload { revision, tasks: tasks.collect(), receipt: Vec::new() }
    }
}
