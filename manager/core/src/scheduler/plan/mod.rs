//! Assigns pending tasks to the best node, or records why none is suitable.

mod replacement;
mod shared_network;
mod volume_affinity;

use crate::network::nat::NatFilter;
use crate::scheduler::filter::filter_capacity;
use crate::scheduler::image_locality::ImageLocality;
use crate::scheduler::index::NodeIndex;
use crate::scheduler::node_info::NodeInfo;
use crate::scheduler::ranking::{RankedNodes, TaskGroup};
use crate::scheduler::{explain, message_throttle};
use crate::store::State;
use crate::volumes::{Home, VolumeTable};
use crate::{job_overlap, volumes};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use weft_proto::command::Change;
use weft_proto::object::{ObjectKey, Task, Volume};
use weft_proto::reason::TaskMessage;
use weft_proto::spec::MountSource;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, ServiceId, TaskId, VolumeId};

/// Schedules all pending tasks of a state. One-shot form of [`Scheduler`].
pub fn plan(state: &State, now: Timestamp) -> Vec<Change> {
    let mut scheduler = Scheduler::default();
    scheduler.sync(state, None);
    let placed = scheduler.plan(Vec::new(), &BTreeSet::new(), now);
    let tasks = placed.tasks.into_iter().map(Change::update);
    let volumes = placed.volumes.into_values().map(volumes::put);
    tasks.chain(volumes).collect()
}

/// Result of scheduling pending tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Placement {
    /// Tasks that were assigned, or have a new reason to wait.
    pub tasks: Vec<Task>,
    /// New and changed volumes that they use.
    pub volumes: BTreeMap<VolumeId, Volume>,
    /// Nodes that need a further slice of the ingress pool for their next task.
    pub short_of_addresses: Vec<NodeId>,
    /// When to plan again even if nothing changes, to update a rate-limited message.
    pub wake_at: Option<Timestamp>,
}

/// Sort key of pending tasks.
type Key = (ServiceId, u32, TaskId);

/// Schedules incrementally, with an index of the nodes kept between plans.
#[derive(Clone, Debug, Default)]
pub struct Scheduler {
    seen: State,
    index: NodeIndex,
    /// All pending tasks in the state.
    waiting: BTreeSet<Key>,
    /// Pending tasks that no plan has processed since they changed.
    fresh: BTreeSet<Key>,
    /// Tasks with mounts that have a node, and whose volumes may not be recorded: an older release placed
    /// them.
    mounting: BTreeSet<TaskId>,
    /// A node may have room that it had not before, so all pending tasks are retried.
    room: bool,
    /// Assigned and counted in `index`, but not in the state yet.
    tentative: Vec<Task>,
    recheck: Option<Timestamp>,
}

impl Scheduler {
    /// Advances to a newer state. `changed`: all objects changed since the last one; `None` if
    /// unknown, or the first time. Discards assignments that were not committed.
    pub fn sync(&mut self, state: &State, changed: Option<&BTreeSet<ObjectKey>>) {
        for task in self.tentative.drain(..) {
            self.index.remove(&task);
        }
        let Some(changed) = changed else {
            self.index = NodeIndex::of(state);
            self.waiting = state.tasks().filter(|task| waits(task)).map(|task| key(task)).collect();
            (self.fresh, self.room) = (BTreeSet::new(), true);
            let mounting = state.tasks().filter(|task| mounts_on_node(task));
            self.mounting = mounting.map(|task| task.id).collect();
            self.seen = state.clone();
            return;
        };
        self.room |= self.index.sync(&self.seen, state, changed);
        // A task may be waiting for a volume that is free now, or has to be told of a backup.
        self.room |= state.lost_copies() != self.seen.lost_copies()
            || changed
                .iter()
                .any(|key| matches!(key, ObjectKey::Volume(_) | ObjectKey::VolumeJob(_)));
        self.room |= changed.iter().any(|key| {
            [&self.seen, state].iter().any(|state| shared_network::is_concerned(state, *key))
        });
        // Its labels and its replicas say whether a task waits for an earlier one.
        self.room |= changed.iter().any(|key| {
            let ObjectKey::Service(id) = *key else { return false };
            self.seen.service(id).zip(state.service(id)).is_some_and(|(old, new)| {
                (!new.spec.task.mounts.is_empty() || new.spec.mode.is_job())
                    && (old.spec.labels != new.spec.labels || old.spec.mode != new.spec.mode)
            })
        });
        for changed in changed {
            let ObjectKey::Task(id) = changed else {
                continue;
            };
            if let Some(old) = self.seen.task(*id) {
                self.waiting.remove(&key(old));
                self.fresh.remove(&key(old));
            }
            if state.task(*id).is_some_and(|task| mounts_on_node(task)) {
                self.mounting.insert(*id);
            }
            if let Some(new) = state.task(*id).filter(|task| waits(task)) {
                self.waiting.insert(key(new));
                self.fresh.insert(key(new));
            }
        }
        self.seen = state.clone();
    }

    /// Retries all pending tasks next time: the last plan was not committed.
    pub fn resync(&mut self) {
        self.room = true;
    }

    /// Schedules pending tasks, as far as something changed for them. `drafts`: pending tasks that
    /// are not in the state yet, or differ from it. `others`: tasks that the same transaction
    /// changes otherwise.
    pub fn plan(
        &mut self,
        drafts: Vec<Task>,
        others: &BTreeSet<TaskId>,
        now: Timestamp,
    ) -> Placement {
        let due = self.recheck.is_some_and(|at| at <= now);
        let look_at = if self.room || due { &self.waiting } else { &self.fresh };
        let drafted: BTreeSet<TaskId> = drafts.iter().map(|task| task.id).collect();
        let known = look_at
            .iter()
            .filter(|(_, _, id)| !others.contains(id) && !drafted.contains(id))
            .filter_map(|(_, _, id)| self.seen.task(*id).cloned());
        let drafts = drafts.into_iter().filter(waits).map(Arc::new);
        let mut tasks: Vec<Arc<Task>> = known.chain(drafts).collect();
        tasks.sort_by_key(|task| key(task));
        // Tasks that were not processed now keep their recheck time.
        let later = self.recheck.filter(|_| !self.room && !due);
        let had_room = std::mem::take(&mut self.room);
        self.fresh.clear();
        let mounting = std::mem::take(&mut self.mounting);
        let with_data = |task: &Arc<Task>| {
            let spec = &task.spec;
            spec.image.is_some() || !spec.mounts.is_empty() || spec.options.is_in_shared_network()
        };
        let needed = !mounting.is_empty() || tasks.iter().any(with_data);
        let mut volumes = needed.then(|| VolumeTable::new(&self.seen));
        if let Some(volumes) = &mut volumes {
            mounting
                .iter()
                .filter_map(|id| self.seen.task(*id))
                .for_each(|task| volumes.record(task));
        }
        let pending_removals = self
            .index
            .unusual()
            .filter(|_| needed)
            .flat_map(|info| info.node.removed_volumes().map(str::to_owned))
            .collect();
        let networks = tasks.iter().flat_map(|task| task.spec.networks.iter().map(|net| net.id));
        let pulling = tasks.iter().filter(|it| it.spec.image.is_some()).map(|task| task.service);
        let mut round = Round {
            nat: NatFilter::of(&self.seen, networks),
            pending_removals,
            volumes,
            index: &mut self.index,
            state: &self.seen,
            leaving: BTreeMap::new(),
            images: ImageLocality::of(&self.seen, pulling.collect(), now),
            waiting: self.waiting.len(),
            now,
            placement: Placement::default(),
        };
        round.place_all(&tasks);
        round.assign_data();
        let mut placement = round.placement;
        placement.volumes = round.volumes.map(VolumeTable::into_drafts).unwrap_or_default();
        let placed = placement.tasks.iter().filter(|task| NodeInfo::holds(task));
        self.tentative.extend(placed.cloned());
        if had_room || !self.tentative.is_empty() {
            let short = |info: &&NodeInfo| info.lacks_ingress_addr() && !info.has_most_tasks();
            placement.short_of_addresses =
                self.index.unusual().filter(short).map(|info| info.node.id).collect();
        }
        placement.wake_at = [placement.wake_at, later].into_iter().flatten().min();
        self.recheck = placement.wake_at;
        placement
    }
}

struct Round<'a> {
    index: &'a mut NodeIndex,
    state: &'a State,
    /// Of the service that is being placed: see [`TaskGroup::leaving`].
    leaving: BTreeMap<NodeId, usize>,
    images: ImageLocality,
    /// `None` if no task can have any.
    volumes: Option<VolumeTable<'a>>,
    /// Names of volumes that some node still has to delete.
    pending_removals: BTreeSet<String>,
    /// Where the tasks of unencrypted networks are, including those of this round.
    nat: NatFilter,
    waiting: usize,
    now: Timestamp,
    placement: Placement,
}

impl Round<'_> {
    fn place_all(&mut self, tasks: &[Arc<Task>]) {
        for service in tasks.chunk_by(|a, b| a.service == b.service) {
            self.leaving = self.count_leaving(service);
            let (replacements, others): (Vec<_>, Vec<_>) =
                service.iter().partition(|task| task.replaces.is_some());
            self.place(&others);
            for task in replacements {
                self.place_replacement(task);
            }
        }
    }

    /// Places tasks of one service.
    fn place(&mut self, tasks: &[&Arc<Task>]) {
        // Few: the current spec of the service, and the one before.
        let mut alike: Vec<Vec<&Arc<Task>>> = Vec::new();
        for &task in tasks {
            if let Some(Err(wait)) = self.volumes.as_ref().map(|volumes| volumes.check_jobs(task)) {
                self.wait_for_data(task, &wait);
                continue;
            }
            if let Some(why) = job_overlap::obstacle(self.state, task) {
                self.wait(task, why);
                continue;
            }
            if task.spec.options.network_owner.is_some() {
                self.place_joiner(task);
                continue;
            }
            let free = task.node.is_none();
            let volumes = self.volumes.as_ref().filter(|_| free);
            match (task.node, volumes.map(|volumes| volumes.home(task, self.now))) {
                (Some(node), _) => self.place_on(task, node),
                (None, Some(Err(wait))) => self.wait_for_data(task, &wait),
                (None, Some(Ok(home))) if task.spec.options.shares_network => {
                    self.place_owner(task, home);
                }
                (None, Some(Ok(home)))
                    if home != Home::default()
                        || mounts_data(task)
                        || self.declared_is_being_removed(task) =>
                {
                    self.place_at_home(task, &home);
                }
                (None, _) => match alike.iter_mut().find(|some| some[0].spec == task.spec) {
                    Some(some) => some.push(task),
                    None => alike.push(vec![task]),
                },
            }
        }
        for tasks in alike {
            self.place_alike(&tasks);
        }
    }

    /// Places tasks of one service with the same spec.
    fn place_alike(&mut self, tasks: &[&Arc<Task>]) {
        let Some(first) = tasks.first() else { return };
        let group = self.group(first, None);
        // With NAT, placing one task may rule out nodes for the next.
        let mut ranked = if tasks.len() > 1 && self.state.nodes_with_nat().next().is_some() {
            RankedNodes::new(self.index, group)
        } else {
            RankedNodes::for_tasks(self.index, group, tasks.len())
        };
        let mut rest = tasks.iter();
        for task in rest.by_ref() {
            let now = self.now;
            match ranked.place(self.index, &mut |info| assigned(task, info, now)) {
                Some(placed) => self.assign(placed),
                None => {
                    let reason = ranked.refusals.summary(&task.spec);
                    self.wait(task, reason.as_str());
                    for task in rest {
                        self.wait(task, reason.as_str());
                    }
                    return;
                }
            }
        }
    }

    fn assign(&mut self, task: Task) {
        let state = self.state;
        self.nat.add(&task, |node| state.node(node));
        self.placement.tasks.push(task);
    }

    fn record(&mut self, task: &Task) {
        if let Some(volumes) = &mut self.volumes {
            volumes.assign(task);
        }
    }

    fn group(&self, task: &Task, home: Option<BTreeSet<NodeId>>) -> TaskGroup {
        let replaced = task.replaces.and_then(|id| self.state.task(id));
        TaskGroup {
            service: task.service,
            peers: volumes::quorum::peers(self.state, task.service),
            spec: task.spec.clone(),
            encrypted: self.is_encrypted(task),
            nat: self.nat.for_task(&task.spec, replaced.map(|old| &**old)),
            single: (!self.pending_removals.is_empty()).then(|| task.clone()),
            home,
            unsupported_archs: self.index.unsupported_archs(task),
            leaving: self.leaving.clone(),
            with_image: self.images.nodes(task),
            now: self.now,
        }
    }

    /// Places a task that is meant for one node, as those of global services are.
    fn place_on(&mut self, task: &Task, node: NodeId) {
        // The orchestrator removes a task whose node is gone.
        let Some(info) = self.index.get(node) else {
            return;
        };
        let wanted = self.group(task, None);
        let rejection =
            wanted.refusal(info).or_else(|| filter_capacity(info, task.service, &task.spec));
        match rejection {
            Some(rejection) => {
                let hostname = &info.node.description.hostname;
                let reason = explain::of_its_node(hostname, &rejection, &task.spec);
                self.wait(task, reason.as_str());
            }
            None => {
                let task = assigned(task, info, self.now);
                self.index.add(&task);
                self.record(&task);
                self.assign(task);
            }
        }
    }

    fn is_encrypted(&self, task: &Task) -> bool {
        let mut networks = task.spec.networks.iter().filter_map(|net| self.state.network(net.id));
        networks.any(|network| network.spec.encrypted)
    }

    fn wait(&mut self, task: &Task, why: impl Into<TaskMessage>) {
        let why = why.into();
        match message_throttle::due(task, &why.text, self.waiting) {
            message_throttle::Due::Never => {}
            message_throttle::Due::At(at) if at > self.now => {
                let earlier = self.placement.wake_at.map_or(at, |earlier| earlier.min(at));
                self.placement.wake_at = Some(earlier);
            }
            message_throttle::Due::Now | message_throttle::Due::At(_) => {
                let mut task = task.clone();
                task.status.set_message(why);
                self.placement.tasks.push(task);
            }
        }
    }
}

fn assigned(task: &Task, info: &NodeInfo, now: Timestamp) -> Task {
    let mut task = task.clone();
    task.node = Some(info.node.id);
    task.ingress_addr = info.ingress_addr();
    task.gpus = info.choose_gpus(&task.spec);
    task.status.state = TaskState::Assigned;
    task.status.at = now;
    task.status.set_message("waiting for its node's agent");
    task
}

/// Returns true if the task has a node, and mounts that may be volumes.
fn mounts_on_node(task: &Task) -> bool {
    !task.spec.mounts.is_empty() && task.is_wanted() && task.status.state >= TaskState::Assigned
}

fn mounts_data(task: &Task) -> bool {
    task.spec.mounts.iter().any(|mount| match mount.source {
        MountSource::Volume(_) => true,
        MountSource::Bind(_) => !mount.read_only,
        MountSource::Tmpfs(_) => false,
    })
}

fn waits(task: &Task) -> bool {
    task.status.state == TaskState::Pending && task.desired == DesiredState::Running
}

fn key(task: &Task) -> Key {
    (task.service, task.slot, task.id)
}
