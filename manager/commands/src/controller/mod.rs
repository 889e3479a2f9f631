//! Lists the controllers: what the leader does on its own, as functions from the state and its
//! observations to changes. A driver calls them, and commits what they return.
//!
//! A controller may keep indexes and timers, but nothing that a new leader would miss.

mod future_times;
mod images;
mod notifications;
mod releases;
mod rotation;
pub mod tags;
mod tasks;
mod volume_jobs;

use crate::release::probes::Queries;
use crate::release::samples::Traffic;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use weft_core::problems::Timeline;
use weft_core::store::{ChangeSet, State};
use weft_proto::NodeId;
use weft_proto::command::Change;
use weft_proto::time::Timestamp;

/// Name of the controller that plans tasks.
pub const TASKS: &str = "tasks";
/// Resync period: a controller runs again even without an event, so a lost one only causes a delay.
const RESYNC: Duration = Duration::from_secs(10);
/// A round that may look at more objects than this is slow.
const MANY_OBJECTS: usize = 1_000;

/// Returns the controllers of a new leader.
pub fn all() -> Vec<Box<dyn Controller>> {
    vec![
        Box::<releases::Releases>::default(),
        Box::<tasks::Tasks>::default(),
        Box::new(tasks::Drains),
        Box::<volume_jobs::VolumeJobs>::default(),
        Box::new(rotation::Keys),
        Box::new(rotation::RootCa),
        Box::<releases::Histories>::default(),
        Box::<images::Images>::default(),
        Box::<notifications::Outboxes>::default(),
    ]
}

/// Decides one kind of the leader's changes.
pub trait Controller: Send {
    /// Returns its name in logs and metrics.
    fn name(&self) -> &'static str;

    /// Decides what to change now. If anything of that is committed, the next round follows at once.
    fn round(&mut self, state: &State, seen: &dyn Observations) -> Round;

    /// Checks whether the next round may take long enough to delay heartbeats on its thread.
    fn is_slow(&self, _: &State, _: &dyn Observations) -> bool {
        false
    }

    /// Notes that [`Round::changes`] of the last round were not committed, or not all.
    fn resync(&mut self) {}
}

/// What the leader knows beyond the state.
pub trait Observations {
    /// Returns the time.
    fn now(&self) -> Timestamp;
    /// Returns for how long it has been the leader, on a monotonic clock.
    fn elapsed(&self) -> Duration;
    /// Returns random bits.
    fn bits(&self) -> u128;
    /// Returns the changes after a revision, if they are still kept. They may go beyond the state.
    fn changes_since(&self, revision: u64) -> Option<Vec<Arc<ChangeSet>>>;
    /// Returns the revision that each node's kernel has applied.
    fn applied(&self) -> BTreeMap<NodeId, u64>;
    /// Returns the newest key epoch that each node holds.
    fn held_keys(&self) -> BTreeMap<NodeId, u64>;
    /// Returns the answers to the last [`Round::queries`].
    fn traffic(&self) -> Arc<Traffic>;
    /// Returns the problems.
    fn problems(&self) -> Arc<Timeline>;
}

/// What a controller has decided, and when it wants to run again.
#[derive(Debug, Default)]
pub struct Round {
    /// Changes that may be committed in batches, and without those that the store rejects.
    pub changes: Vec<Change>,
    /// Transactions that do not depend on each other.
    pub transactions: Vec<Transaction>,
    /// The next round follows as soon as the routers have answered these.
    pub queries: Option<Queries>,
    /// The nodes that a key rotation waits for, if this round has looked.
    pub keys_awaited: Option<Vec<NodeId>>,
    /// Minimum pause until the next round.
    pub pause: Duration,
    /// After the pause, the next round waits for a change of the state, until this long after this one began.
    pub deadline: Duration,
}

impl Round {
    /// Changes nothing, and runs again after a pause.
    fn after(pause: Duration) -> Round {
        Round { pause, ..Round::default() }
    }

    /// Changes nothing, and runs again when the state changes.
    fn on_change(pause: Duration, deadline: Duration) -> Round {
        Round { pause, deadline, ..Round::default() }
    }
}

/// Changes that are committed together or not at all.
#[derive(Debug)]
pub struct Transaction {
    /// The changes.
    pub changes: Vec<Change>,
    /// Their entry in the audit log, if they are made on somebody's behalf.
    pub audit: Option<Audit>,
}

impl From<Vec<Change>> for Transaction {
    fn from(changes: Vec<Change>) -> Self {
        Transaction { changes, audit: None }
    }
}

/// Describes a transaction for the audit log.
#[derive(Debug)]
pub struct Audit {
    /// On whose behalf it is made.
    pub identity: String,
    /// The RPC with which a user would make it.
    pub call: &'static str,
    /// What it does; `None` derives that from the changes.
    pub summary: Option<String>,
}

/// Returns an interval that grows with the cluster, for work that looks at every node.
fn scaled(state: &State, minimum: Duration, per_node: Duration) -> Duration {
    minimum.max(per_node.saturating_mul(u32::try_from(state.count_nodes()).unwrap_or(u32::MAX)))
}
