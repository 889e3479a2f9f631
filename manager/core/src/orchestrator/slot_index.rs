//! Selects the slots of a large service that a plan has to read.
//!
//! Most slots are idle: their task runs, and no timer is pending. Idle slots of one [`Kind`] affect a
//! plan alike, and take their turns in order. So a plan for the busy slots and the first idle ones of
//! each kind equals the plan for all. A rule that compares slots must keep that true.

use crate::orchestrator::global::{placement_spec, slot_key};
use crate::orchestrator::node_eligibility::{NodeEligibility, eviction, node_eligibility};
use crate::orchestrator::plan_builder::PlanBuilder;
use crate::orchestrator::slot_history::{SlotHistory, is_current};
use crate::orchestrator::{required_ports, rolling_update};
use crate::store::State;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use weft_deploy::plan::is_paused;
use weft_proto::object::{JobKind, Node, ObjectKey, Service, Task, TaskPort};
use weft_proto::spec::{Protocol, TaskSpec};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;
use weft_proto::{ServiceId, Shared, TaskId};

/// Services with fewer slots are cheap to plan as a whole. Unit tests index every service.
const MIN_SLOTS: usize = if cfg!(test) { 1 } else { 32 };

/// The part of a service that is planned.
pub(super) struct Selection<'a> {
    /// `None`: all.
    pub(super) slots: Option<BTreeSet<u32>>,
    /// All tasks of those slots.
    pub(super) tasks: Vec<&'a Arc<Task>>,
    /// Number of idle slots that are left out.
    pub(super) omitted: usize,
}

impl<'a> Selection<'a> {
    pub(super) fn all(state: &'a State, service: ServiceId) -> Self {
        Selection { slots: None, tasks: state.tasks_of_service(service).collect(), omitted: 0 }
    }
}

/// The slots of all large services. Only a cache.
#[derive(Clone, Debug, Default)]
pub(super) struct SlotIndex(BTreeMap<ServiceId, ServiceSlots>);

impl SlotIndex {
    /// Marks the slots as busy whose tasks or nodes have changed.
    pub(super) fn sync(&mut self, before: &State, after: &State, changed: &[ObjectKey]) {
        for key in changed {
            if let ObjectKey::Task(id) = *key {
                if let Some(task) = before.task(id)
                    && let Some(slots) = self.mark_busy(task)
                {
                    slots.tasks.remove(&(task.slot, id));
                }
                if let Some(task) = after.task(id)
                    && let Some(slots) = self.mark_busy(task)
                {
                    slots.tasks.insert((task.slot, id));
                }
            } else if let ObjectKey::Node(id) = *key {
                for task in after.tasks_of_node(id) {
                    self.mark_busy(task);
                }
                for slots in self.0.values_mut().filter(|it| it.inputs.placement.is_some()) {
                    for node in before.node(id).into_iter().chain(after.node(id)) {
                        slots.mark_busy(slot_key(node, 0).slot);
                    }
                }
            }
        }
    }

    fn mark_busy(&mut self, task: &Task) -> Option<&mut ServiceSlots> {
        let slots = self.0.get_mut(&task.service)?;
        slots.mark_busy(task.slot);
        Some(slots)
    }

    /// Selects from a service in the last synced state; `None` if it is planned as a whole.
    pub(super) fn select<'a>(
        &mut self,
        state: &'a State,
        id: ServiceId,
        now: Timestamp,
    ) -> Option<Selection<'a>> {
        let known = self.0.remove(&id);
        let service = state.service(id)?;
        let inputs = Inputs::of(state, service)?;
        // A clock that was set back revives timers.
        let known = known.filter(|slots| slots.inputs == inputs && slots.planned_at <= now);
        let mut slots = known.unwrap_or_else(|| ServiceSlots::new(state, id, inputs));
        let replicas = service.spec.mode.slots().unwrap_or_default();
        for below in replicas.min(slots.replicas)..replicas.max(slots.replicas) {
            slots.mark_busy(below + 1);
        }
        (slots.replicas, slots.planned_at) = (replicas, now);
        let selection = slots.select(state);
        // Global services group their tasks by node, which must then be the same as by slot.
        let is_in_place = |task: &&Arc<Task>| {
            let node = task.node.map(|id| state.node(id));
            node.is_some_and(|node| node.is_none_or(|node| slot_key(node, 0).slot == task.slot))
        };
        if service.spec.mode.is_global() && !selection.tasks.iter().all(is_in_place) {
            return None;
        }
        self.0.insert(id, slots);
        Some(selection)
    }

    /// Finds the slots that have become idle, once all rules have been applied to the selection.
    pub(super) fn planned(&mut self, builder: &PlanBuilder<'_>, id: ServiceId) {
        if let (Some(slots), Some(service)) = (self.0.get_mut(&id), builder.state.service(id)) {
            for slot in std::mem::take(&mut slots.busy) {
                slots.classify(builder, service, slot);
            }
        }
    }
}

/// Everything besides its own tasks and their node that decides whether a slot is idle.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Inputs {
    spec: Shared<TaskSpec>,
    /// Of a global service: the spec that selects its nodes.
    placement: Option<Shared<TaskSpec>>,
    ports: Vec<TaskPort>,
    paused: bool,
    /// Start of the update that is in progress.
    updating_since: Option<Timestamp>,
    parallelism: u32,
    /// The longest timer that begins when a task runs.
    watched_for: Duration,
    /// Versions of the volume jobs that may evict tasks.
    volume_jobs: Vec<u64>,
}

impl Inputs {
    fn of(state: &State, service: &Service) -> Option<Inputs> {
        let mode = service.spec.mode;
        let slots = mode.slots().map_or(Ok(state.count_nodes()), usize::try_from).ok()?;
        // Canaries are chosen by counting all slots.
        if slots < MIN_SLOTS || mode.is_job() || service.stopped || state.canary(service).is_some()
        {
            return None;
        }
        let update = service.update.as_ref().filter(|update| !update.state.has_ended());
        let rolls_back = update.is_some_and(|update| update.state.is_rollback());
        let config = if rolls_back { service.spec.rollback } else { service.spec.update };
        let monitor = update.map(|_| config.monitor).max(state.overlap(service));
        let jobs = state.open_jobs().filter(|job| job.holds_tasks() || job.kind == JobKind::Move);
        Some(Inputs {
            spec: service.spec.task.clone(),
            placement: mode.is_global().then(|| placement_spec(state, service).clone()),
            ports: state.task_ports(service, &service.spec),
            paused: is_paused(service),
            updating_since: update.map(|update| update.started),
            parallelism: config.parallelism,
            watched_for: config.delay.max(monitor.unwrap_or_default()),
            volume_jobs: jobs.map(|job| job.meta.version).collect(),
        })
    }
}

/// What an idle slot means for the others.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Kind {
    /// It waits for its turn in an update.
    outdated: bool,
    /// See [`required_ports::served`].
    served: Option<Vec<bool>>,
    /// See [`required_ports::opened`].
    opened: Option<BTreeSet<(Protocol, u16)>>,
}

#[derive(Clone, Debug)]
struct ServiceSlots {
    inputs: Inputs,
    /// Zero for a global service.
    replicas: u32,
    planned_at: Timestamp,
    tasks: BTreeSet<(u32, TaskId)>,
    busy: BTreeSet<u32>,
    idle: BTreeMap<Kind, BTreeSet<u32>>,
}

impl ServiceSlots {
    fn new(state: &State, service: ServiceId, inputs: Inputs) -> ServiceSlots {
        let tasks: BTreeSet<(u32, TaskId)> =
            state.tasks_of_service(service).map(|task| (task.slot, task.id)).collect();
        let mut busy: BTreeSet<u32> = tasks.iter().map(|(slot, _)| *slot).collect();
        if inputs.placement.is_some() {
            busy.extend(state.nodes().map(|node| slot_key(node, 0).slot));
        }
        let planned_at = Timestamp::default();
        ServiceSlots { inputs, replicas: 0, planned_at, tasks, busy, idle: BTreeMap::new() }
    }

    fn mark_busy(&mut self, slot: u32) {
        self.busy.insert(slot);
        for idle in self.idle.values_mut() {
            idle.remove(&slot);
        }
    }

    fn tasks_of<'a>(&self, state: &'a State, slot: u32) -> Vec<&'a Arc<Task>> {
        let ids = self.tasks.range((slot, TaskId::FIRST)..=(slot, TaskId::LAST));
        ids.filter_map(|(_, id)| state.task(*id)).collect()
    }

    fn select<'a>(&self, state: &'a State) -> Selection<'a> {
        let (mut slots, mut omitted) = (self.busy.clone(), 0);
        for (kind, idle) in &self.idle {
            let count =
                if kind.outdated { rolling_update::at_once(self.inputs.parallelism) } else { 1 };
            slots.extend(idle.iter().take(count));
            omitted += idle.len().saturating_sub(count);
        }
        let tasks = slots.iter().flat_map(|slot| self.tasks_of(state, *slot)).collect();
        Selection { slots: Some(slots), tasks, omitted }
    }

    /// Records a slot as busy or idle, or forgets one that neither has nor needs a live task.
    fn classify(&mut self, builder: &PlanBuilder<'_>, service: &Service, slot: u32) {
        let tasks = self.tasks_of(builder.state, slot).into_iter().cloned().collect();
        let mut history = SlotHistory { tasks };
        history.sort();
        let needs_task = match &self.inputs.placement {
            Some(spec) => builder
                .state
                .node_numbered(slot)
                .is_some_and(|node| node_eligibility(node, spec) == NodeEligibility::Run),
            None => (1..=self.replicas).contains(&slot),
        };
        let changes = history.tasks.iter().any(|task| builder.is_planned(task));
        let is_live = history.tasks.iter().any(|task| !task.status.state.is_terminal());
        if needs_task
            && !changes
            && let Some(kind) = self.idle_kind(builder, service, &history)
        {
            self.idle.entry(kind).or_default().insert(slot);
        } else if needs_task || changes || is_live {
            self.busy.insert(slot);
        }
    }

    fn idle_kind(
        &self,
        builder: &PlanBuilder<'_>,
        service: &Service,
        history: &SlotHistory,
    ) -> Option<Kind> {
        let task = history.wanted().next()?;
        let is_over = |old: &Task| {
            let may_count_as_failure = old.status.state != TaskState::Shutdown
                && self.inputs.updating_since.is_some_and(|since| old.meta.created_at >= since);
            old.status.state.is_terminal()
                && old.desired == DesiredState::Shutdown
                && !may_count_as_failure
        };
        let outdated = !self.inputs.paused && !is_current(task, service);
        // That depends on the other tasks of its node.
        let may_update_in_place = outdated && service.spec.task.keeps_tasks_of(&task.spec);
        let is_idle = task.status.state == TaskState::Running
            && task.may_have_run()
            && !task.status.is_held()
            && !may_update_in_place
            && task.status.at.after(self.inputs.watched_for) <= builder.now
            && history.tasks.iter().all(|other| other.id == task.id || is_over(other))
            && stays(builder.state, builder.state.node(task.node?)?, task);
        is_idle.then(|| Kind {
            outdated,
            opened: required_ports::opened(history),
            served: required_ports::served(&self.inputs.ports, history),
        })
    }
}

/// Checks whether a task stays on its node, whatever happens to other nodes and to its networks.
fn stays(state: &State, node: &Node, task: &Task) -> bool {
    node.blocking_condition(&task.spec).is_none() && eviction(state, task).is_none()
}
