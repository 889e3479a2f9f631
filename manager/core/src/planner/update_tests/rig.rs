//! Runs orchestrator, allocator and scheduler against fake agents that honor `Task::replaces`, and
//! checks the promises of updates after every change.

use crate::fixture::{TestStore, *};
use crate::orchestrator;
use crate::planner::Planner;
use crate::store::State;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use weft_proto::command::{Change, Command};
use weft_proto::object::*;
use weft_proto::spec::*;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;
use weft_proto::{CommandId, NodeId};

/// Command of tasks that no node can prepare.
pub(super) const MISSING: &str = "missing";
/// Command of tasks that are prepared, and that the engine then refuses to start.
pub(super) const REFUSED: &str = "refused";

pub(super) struct UpdateRig {
    store: TestStore,
    planner: Planner,
    seen: Option<u64>,
    ids: u128,
    now: i64,
    /// An old task may be stopped before its replacement is prepared.
    pub(super) may_stop_early: bool,
}

impl UpdateRig {
    pub(super) fn new(objects: Vec<Object>) -> UpdateRig {
        let mut rig = UpdateRig {
            store: TestStore::default(),
            planner: Planner::default(),
            seen: None,
            ids: 0,
            now: 1_000,
            may_stop_early: false,
        };
        let mut cluster = cluster();
        cluster.settings.strict_data = false;
        rig.write([cluster.into()].into_iter().chain(objects).map(Change::create).collect());
        rig.settle();
        rig
    }

    pub(super) fn write(&mut self, changes: Vec<Change>) {
        if changes.is_empty() {
            return;
        }
        self.now += 1;
        let before = self.store.view();
        let index = before.revision() + 1;
        let id = CommandId::from_entropy(u128::from(index));
        self.store.apply(index, &Command { id, at: self.time(), changes, actor: None }).unwrap();
        let after = self.store.view();
        check_one_writer(&after);
        check_capacity(&after);
        if !self.may_stop_early {
            check_prepared_before_stop(&before, &after);
        }
    }

    pub(super) fn time(&self) -> Timestamp {
        Timestamp::from_millis(self.now)
    }

    /// Runs one round of the leader. Returns true if it changed something.
    pub(super) fn plan(&mut self) -> bool {
        let (view, now) = (self.store.view(), self.time());
        let changed = self.seen.and_then(|seen| self.store.changes_since(seen).ok());
        self.seen = Some(view.revision());
        let ids = &mut self.ids;
        let mut new_id = || {
            *ids += 1;
            task_id(*ids)
        };
        let changes = self.planner.round(&view, changed.as_deref(), now, &mut new_id).changes;
        let busy = !changes.is_empty();
        self.write(changes);
        busy
    }

    /// Takes the selected tasks one step further. Returns true if any of them changed.
    pub(super) fn run_agents(&mut self, selected: impl Fn(&Task) -> bool) -> bool {
        let tasks = self.live().into_iter().filter(|task| selected(task));
        let reports: Vec<_> =
            tasks.filter_map(|task| Some(self.report(&task, self.next_state(&task)?))).collect();
        let busy = !reports.is_empty();
        self.write(reports);
        busy
    }

    fn next_state(&self, task: &Task) -> Option<TaskState> {
        let state = task.status.state;
        if state < TaskState::Assigned || !is_up(&self.store.view(), task) {
            None
        } else if task.desired > DesiredState::Running {
            Some(TaskState::Shutdown)
        } else if state == TaskState::Assigned {
            let missing = task.spec.command[0] == MISSING;
            Some(if missing { TaskState::Rejected } else { TaskState::Starting })
        } else {
            let refused = task.spec.command[0] == REFUSED;
            let next = if refused { TaskState::Failed } else { TaskState::Running };
            (state == TaskState::Starting && task.replaces.is_none()).then_some(next)
        }
    }

    pub(super) fn report(&self, task: &Task, state: TaskState) -> Change {
        let mut task = task.clone().state(state).at(self.now);
        if state == TaskState::Failed && task.spec.command[0] == REFUSED {
            task.status
                .set_message(weft_proto::reason::TaskReason::NotStarted.with("failed to start"));
        }
        Change::update(task)
    }

    pub(super) fn settle(&mut self) {
        for _ in 0..200 {
            let planned = self.plan();
            if !self.run_agents(|_| true) && !planned {
                return;
            }
        }
        panic!("the cluster does not come to rest: {:?}", self.live());
    }

    /// Advances the time without running anything.
    pub(super) fn sleep(&mut self, seconds: i64) {
        self.now += seconds * 1_000;
    }

    /// Runs the cluster for a minute.
    pub(super) fn finish(&mut self) {
        for _ in 0..10 {
            self.settle();
            self.sleep(6);
        }
    }

    pub(super) fn fail_over(&mut self) {
        (self.planner, self.seen) = (Planner::default(), None);
    }

    pub(super) fn service(&self) -> Service {
        Service::clone(self.store.view().service(service_id(1)).unwrap())
    }

    pub(super) fn update(&mut self, change: impl FnOnce(&mut ServiceSpec)) {
        let old = self.service();
        let mut spec = old.spec.clone();
        change(&mut spec);
        self.write(vec![Change::update(orchestrator::updated(&self.store.view(), &old, spec))]);
    }

    pub(super) fn roll_back(&mut self) {
        let (state, old) = (self.store.view(), self.service());
        let target = orchestrator::rollback_target(&old);
        let service = target.map(|spec| orchestrator::rolled_back(&state, &old, spec.into()));
        self.write(service.into_iter().map(Change::update).collect());
    }

    pub(super) fn change_node(&mut self, id: NodeId, change: impl FnOnce(&mut Node)) {
        let mut node = Node::clone(self.store.view().node(id).unwrap());
        change(&mut node);
        self.write(vec![Change::update(node)]);
    }

    /// Switches a node off, or on again without the tasks that it had.
    pub(super) fn toggle_power(&mut self, id: NodeId) {
        let was_down = self.store.view().node(id).unwrap().status.state == NodeState::Down;
        let lost = |task: &Task| task.node == Some(id) && task.status.state >= TaskState::Assigned;
        let tasks = self.live().into_iter().filter(|task| was_down && lost(task));
        self.write(tasks.map(|task| self.report(&task, TaskState::Orphaned)).collect());
        let (state, since) =
            (if was_down { NodeState::Ready } else { NodeState::Down }, self.time());
        self.change_node(id, |node| (node.status.state, node.status.since) = (state, since));
    }

    /// Returns the tasks that have not ended.
    pub(super) fn live(&self) -> Vec<Task> {
        let view = self.store.view();
        let live = view.tasks().filter(|task| !task.status.state.is_terminal());
        live.map(|task| Task::clone(task)).collect()
    }
}

fn is_up(state: &State, task: &Task) -> bool {
    task.node.and_then(|id| state.node(id)).is_some_and(|n| n.status.state == NodeState::Ready)
}

/// Returns the tasks that run, or that their agents may start at any moment.
fn started(state: &State) -> impl Iterator<Item = &Arc<Task>> {
    state.tasks().filter(|task| {
        (TaskState::Assigned..=TaskState::Running).contains(&task.status.state)
            && task.replaces.is_none()
            && is_up(state, task)
    })
}

fn check_one_writer(state: &State) {
    let mut slots = BTreeSet::new();
    for task in started(state).filter(|task| !task.spec.mounts.is_empty()) {
        assert!(slots.insert((task.service, task.slot)), "{} has two writers", task.name());
    }
}

fn check_capacity(state: &State) {
    let (mut cpus, mut ports) = (BTreeMap::new(), BTreeSet::new());
    for task in started(state) {
        let node = state.node(task.node.unwrap()).unwrap();
        let reserved = cpus.entry(node.id).or_insert(0);
        *reserved += task.spec.reservations.nano_cpus;
        assert!(*reserved <= node.description.resources.nano_cpus, "CPUs are booked twice");
        for port in &task.spec.host_ports {
            assert!(ports.insert((node.id, port.published)), "a port is booked twice");
        }
    }
}

fn check_prepared_before_stop(before: &State, after: &State) {
    let serves = |task: &&Arc<Task>| task.is_wanted() && task.status.state == TaskState::Running;
    for old in before.tasks().filter(serves) {
        let updated = |task: &Arc<Task>| {
            let reasons = ["the service was updated", "the service was rolled back"];
            reasons.iter().any(|reason| task.status.message.starts_with(reason))
        };
        if after.task(old.id).is_some_and(updated) {
            let prepared = after.tasks_of_service(old.service).any(|new| {
                new.slot == old.slot && new.is_wanted() && new.status.state >= TaskState::Starting
            });
            assert!(prepared, "{} was stopped before its replacement was prepared", old.name());
        }
    }
}
