//! A cluster in virtual time: the real state, controllers and rules for problems, with imitated nodes.
//! Every commit is checked against the [`invariants`].

pub(super) mod invariants;
pub(super) mod leader;
pub(super) mod machines;
mod routers;
pub(super) mod tasks;
mod volume_jobs;

use crate::error::ApiError;
use crate::tests::world::machines::{Machine, Outside, Taken};
use leader::Leader;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use weft_core::fixture::{TestStore, cluster};
use weft_core::store::View;
use weft_core::transaction::Decision;
use weft_proto::audit::Actor;
use weft_proto::command::{Change, Command, Conflict};
use weft_proto::object::{Cluster, Node, Object, Task};
use weft_proto::time::Timestamp;
use weft_proto::{CommandId, NodeId, TaskId};

#[derive(Default)]
pub(super) struct World {
    store: TestStore,
    /// The tasks whose node has been down.
    stranded: BTreeSet<TaskId>,
    pub(super) leader: Leader,
    /// An old task may be stopped before its replacement is prepared.
    pub(super) may_stop_early: bool,
    /// The test takes the steps of volume jobs itself.
    pub(super) manual_jobs: bool,
    /// A node that applies no changes and receives no keys, and the revision that it has.
    pub(super) lagging: Option<(NodeId, u64)>,
    /// What the tasks of the service `migrate` did, as in `v1 running`.
    pub(super) migrations: Vec<String>,
    pub(super) is_rehearsal: bool,
    /// The disks of the nodes. Without any, the test itself writes what nodes report of their power and data.
    pub(super) machines: BTreeMap<NodeId, Machine>,
    pub(super) outside: Outside,
    pub(super) taken: Vec<Taken>,
    /// The tasks that nodes have started.
    pub(super) started: Vec<Task>,
    /// For each restore by hand: the time and the target that its user has named.
    pub(super) asked: BTreeMap<String, (Option<Timestamp>, bool)>,
    /// Who makes the next commit, for the audit log.
    pub(super) actor: Option<Actor>,
    pub(super) violations: Vec<String>,
    /// What was stored although the previous release would drop it.
    pub(super) early_writes: Vec<String>,
}

impl World {
    /// Starts with these objects, and with a cluster unless they have one.
    pub(super) fn new(mut objects: Vec<Object>) -> World {
        if !objects.iter().any(|it| matches!(it, Object::Cluster(_))) {
            objects.insert(0, cluster().into());
        }
        let mut world = World::default();
        world.sleep(1);
        world.write(objects.into_iter().map(Change::create).collect());
        world
    }

    pub(super) fn view(&self) -> View {
        self.store.view()
    }

    pub(super) fn now(&self) -> Timestamp {
        self.outside.now
    }

    /// Advances the time without running anything.
    pub(super) fn sleep(&mut self, seconds: u64) {
        self.outside.now = self.now().after(Duration::from_secs(seconds));
    }

    /// Commits changes, and returns false if there are none.
    #[track_caller]
    pub(super) fn write(&mut self, changes: Vec<Change>) -> bool {
        self.try_write(changes).unwrap()
    }

    fn try_write(&mut self, changes: Vec<Change>) -> Result<bool, Conflict> {
        if changes.is_empty() {
            return Ok(false);
        }
        self.outside.now = self.now().after(Duration::from_millis(1));
        let (before, id) = (self.view(), CommandId::from_entropy(self.outside.number().into()));
        let command = Command { id, at: self.now(), changes, actor: self.actor.take() };
        self.store.apply(before.revision() + 1, &command)?;
        if !self.view().is_finalized()
            && let Err(early) = weft_core::upgrade::check_changes(&before, &command.changes)
        {
            self.early_writes.push(early.to_string());
        }
        invariants::check(self, &before);
        Ok(true)
    }

    /// Commits what a command has decided, unless the API would refuse it during an upgrade.
    pub(super) fn commit<T>(
        &mut self,
        decision: Result<Decision<T>, ApiError>,
    ) -> Result<T, ApiError> {
        let Decision { changes, outcome } = decision?;
        weft_core::upgrade::check_changes(&self.view(), &changes)?;
        invariants::check_size(&self.view(), &changes);
        self.write(changes);
        Ok(outcome)
    }

    pub(super) fn change_node(&mut self, id: NodeId, change: impl FnOnce(&mut Node)) {
        let mut node = Node::clone(self.view().node(id).unwrap());
        change(&mut node);
        self.write(vec![Change::update(node)]);
    }

    pub(super) fn change_cluster(&mut self, change: impl FnOnce(&mut Cluster)) {
        let mut cluster = Cluster::clone(self.view().cluster().unwrap());
        change(&mut cluster);
        self.write(vec![Change::update(cluster)]);
    }

    /// Lets the leader and the nodes act for some rounds. Returns true once they have nothing to do.
    pub(super) fn run(&mut self, rounds: usize) -> bool {
        for _ in 0..rounds {
            let before = (self.view().revision(), self.outside.writes);
            if self.machines.is_empty() {
                self.plan();
                self.run_agents(|_| true);
            } else {
                self.report_all();
                self.plan();
            }
            if !self.do_jobs() && before == (self.view().revision(), self.outside.writes) {
                return true;
            }
        }
        false
    }

    #[track_caller]
    pub(super) fn settle(&mut self) {
        assert!(self.run(200), "the cluster does not come to rest: {:?}", self.live());
    }

    /// Returns the tasks that have not ended.
    pub(super) fn live(&self) -> Vec<Task> {
        let view = self.view();
        view.tasks()
            .filter(|task| !task.status.state.is_terminal())
            .map(|task| Task::clone(task))
            .collect()
    }
}
