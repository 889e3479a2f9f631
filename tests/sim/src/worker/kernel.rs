//! Stands in for the data plane: every network is configured at once, and carries no packets.

use std::collections::BTreeSet;
use std::path::PathBuf;
use weft_desired::Desired;
use weft_proto::TaskId;
use weft_worker_network::dataplane::{Network, ReconcileOutcome};

#[derive(Debug)]
pub(super) struct Kernel;

impl Network for Kernel {
    async fn reconcile(&mut self, _: &Desired, active: &BTreeSet<TaskId>) -> ReconcileOutcome {
        let tasks = active.iter().map(|task| (*task, Ok(PathBuf::from("/netns")))).collect();
        ReconcileOutcome { tasks, ..ReconcileOutcome::default() }
    }

    async fn clear(&mut self) -> Vec<String> {
        Vec::new()
    }
}
