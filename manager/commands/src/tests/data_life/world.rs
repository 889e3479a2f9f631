//! A cluster whose leader is real, and whose machines and targets are maps.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use weft_core::fixture::{TaskFixture, TestStore, cluster, node, task_id};
use weft_core::membership::recovery_check;
use weft_core::store::{State, View};
use weft_core::{planner, volume_jobs};
use weft_proto::command::{Change, Command, StoreSnapshot};
use weft_proto::object::{
    BackupRecord, Content, DataCopy, DataEpoch, DataId, ManagerStatus, Node, NodeState, Object,
    Replica, SpareCopy, SpareRole, Task, VolumeRemoval,
};
use weft_proto::spec::DataSource;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;
use weft_proto::{CommandId, NodeId, Role};

pub(super) type Records = BTreeSet<u64>;

/// The files of a volume, with the ID in their directory.
#[derive(Clone, Debug)]
pub(super) struct Files {
    pub(super) id: DataId,
    pub(super) records: Records,
}

#[derive(Clone, Debug)]
pub(super) struct Disk {
    pub(super) files: Files,
    pub(super) replicas: BTreeMap<Replica, DataEpoch>,
    pub(super) choice: u64,
}

#[derive(Clone, Debug)]
pub(super) struct Spare {
    pub(super) volume: String,
    pub(super) role: SpareRole,
    pub(super) at: Timestamp,
    pub(super) files: Files,
}

#[derive(Debug, Default)]
pub(super) struct Machine {
    pub(super) is_off: bool,
    /// The state that it has last had its assignments from.
    followed: Option<View>,
    pub(super) volumes: BTreeMap<String, Disk>,
    pub(super) spares: Vec<Spare>,
    /// What a job has filled, by the name of the volume.
    pub(super) incoming: BTreeMap<String, Files>,
}

#[derive(Clone, Debug)]
pub(super) struct Snapshot {
    pub(super) backup: BackupRecord,
    pub(super) records: Records,
    pub(super) state: Option<StoreSnapshot>,
    pub(super) is_rehearsals: bool,
}

/// What outlives a cluster.
#[derive(Debug, Default)]
pub(super) struct Outside {
    pub(super) now: Timestamp,
    numbers: u64,
    machines: u16,
    /// The snapshots in each repository, by the name of the target and that of the volume.
    pub(super) targets: BTreeMap<(String, String), Vec<Snapshot>>,
    /// The targets take nothing, and delete nothing.
    pub(super) refuses_writes: bool,
    pub(super) refuses_deletions: bool,
    /// Number of changes to the targets.
    pub(super) writes: usize,
    pub(super) log: Vec<String>,
    pub(super) counts: BTreeMap<String, usize>,
}

impl Outside {
    /// Returns a number that it has not returned before.
    pub(super) fn number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    /// Describes a new machine.
    pub(super) fn machine(&mut self) -> Node {
        self.machines += 1;
        // Above the numbers that recoveries choose.
        node(100 + self.machines)
    }

    pub(super) fn count(&mut self, what: &str) {
        *self.counts.entry(what.to_owned()).or_default() += 1;
    }
}

/// A restore has put records in the place of a volume.
#[derive(Debug)]
pub(super) struct Taken {
    pub(super) volume: String,
    pub(super) records: Records,
}

#[derive(Default)]
pub(super) struct World {
    store: TestStore,
    planner: planner::Planner,
    seen: Option<u64>,
    pub(super) is_rehearsal: bool,
    pub(super) machines: BTreeMap<NodeId, Machine>,
    pub(super) outside: Outside,
    pub(super) taken: Vec<Taken>,
    /// The tasks that nodes have started.
    pub(super) started: Vec<Task>,
    /// For each restore by hand: the time and the target that its user has named.
    pub(super) asked: BTreeMap<String, (Option<Timestamp>, bool)>,
    pub(super) violations: Vec<String>,
}

impl World {
    pub(super) fn new() -> Self {
        let mut world = World::default();
        world.outside.now = Timestamp::from_millis(1_000_000);
        let mut cluster = cluster();
        cluster.settings.safe_deploys = true;
        world.write(vec![Change::create(cluster)]);
        world.replenish();
        world
    }

    /// Starts over on another state, as after a recovery.
    pub(super) fn start_from(&mut self, snapshot: StoreSnapshot) {
        (self.store, self.planner, self.seen) = Default::default();
        self.store = TestStore::new(State::from_snapshot(snapshot));
        let view = self.view();
        self.machines.retain(|id, _| view.node(*id).is_some());
    }

    /// Joins machines until there are two managers and two workers.
    pub(super) fn replenish(&mut self) {
        while self.machines.len() < 4 {
            let mut node = self.outside.machine();
            if self.view().managers().count() < 2 {
                let (raft_id, addr) =
                    (1_000 + self.outside.number(), (node.data_addr, 2377).into());
                (node.spec.role, node.manager) =
                    (Role::Manager, Some(ManagerStatus { raft_id, addr }));
            }
            self.machines.insert(node.id, Machine::default());
            assert!(self.write(vec![Change::create(node)]));
        }
    }

    pub(super) fn view(&self) -> View {
        self.store.view()
    }

    /// Returns false if there is nothing to write, or another write came first.
    pub(super) fn write(&mut self, changes: Vec<Change>) -> bool {
        if changes.is_empty() {
            return false;
        }
        self.outside.now = self.outside.now.after(Duration::from_millis(1));
        let id = CommandId::from_entropy(self.outside.number().into());
        let command = Command { id, at: self.outside.now, changes, actor: None };
        self.store.apply(self.view().revision() + 1, &command).is_ok()
    }

    /// Lets the leader and the nodes act for some rounds. Returns true once they have nothing to do.
    pub(super) fn run(&mut self, rounds: usize) -> bool {
        for _ in 0..rounds {
            let (revision, before) = (self.view().revision(), self.outside.writes);
            self.report_all();
            self.schedule();
            let (view, now) = (self.view(), self.outside.now);
            let outside = &mut self.outside;
            for changes in volume_jobs::round(&view, now, true, &mut || outside.number().into()) {
                self.write(changes);
            }
            let has_worked = self.do_jobs();
            if !has_worked && (revision, before) == (self.view().revision(), self.outside.writes) {
                return true;
            }
        }
        false
    }

    fn schedule(&mut self) {
        let view = self.view();
        let changed = self.seen.and_then(|seen| self.store.changes_since(seen).ok());
        self.seen = Some(view.revision());
        let (now, outside) = (self.outside.now, &mut self.outside);
        let mut new_id = || task_id(outside.number().into());
        let changes = self.planner.round(&view, changed.as_deref(), now, &mut new_id).changes;
        if !changes.is_empty() && !self.write(changes) {
            self.planner.resync();
        }
    }

    /// Has every node follow its assignments, and report its tasks and its data.
    pub(super) fn report_all(&mut self) {
        let (view, mut changes) = (self.view(), Vec::new());
        for known in view.nodes() {
            let Some(machine) = self.machines.get_mut(&known.id).filter(|it| !it.is_off) else {
                if known.status.state != NodeState::Down {
                    let mut node = Node::clone(known);
                    (node.status.state, node.status.since) = (NodeState::Down, self.outside.now);
                    changes.push(Change::update(node));
                }
                continue;
            };
            let mut node = Node::clone(known);
            node.status.state = NodeState::Ready;
            if recovery_check::holds(&view, node.id) {
                machine.greet(&view, &mut node);
            } else {
                let in_use = machine.follow(&view, &mut node, &mut self.outside, &mut changes);
                machine.describe(&mut node, &in_use);
                machine.followed = Some(view.clone());
            }
            if node != **known {
                changes.push(Change::update(node));
            }
        }
        for change in &changes {
            if let Change::Put { object: Object::Task(task), .. } = change
                && task.status.state == TaskState::Running
            {
                self.started.push(task.clone());
            }
        }
        self.write(changes);
    }

    /// Lists the volumes that tasks are running with, and the machines that have them.
    pub(super) fn running(&self) -> Vec<(NodeId, String)> {
        let view = self.view();
        let tasks =
            view.tasks().filter(|task| task.status.state == TaskState::Running && task.is_wanted());
        let places = tasks
            .flat_map(|task| volumes(task).into_iter().filter_map(|it| Some((task.node?, it))));
        let is_there = |(node, name): &(NodeId, String)| {
            !recovery_check::holds(&view, *node)
                && self
                    .machines
                    .get(node)
                    .is_some_and(|it| !it.is_off && it.volumes.contains_key(name))
        };
        places.filter(is_there).collect()
    }
}

pub(super) fn volumes(task: &Task) -> Vec<String> {
    task.volumes(None).into_iter().map(|(name, _)| name).collect()
}

impl Machine {
    fn disk(&mut self, name: &str, outside: &mut Outside) -> &mut Disk {
        self.volumes.entry(name.to_owned()).or_insert_with(|| Disk {
            files: Files { id: DataId(outside.number()), records: Records::new() },
            replicas: BTreeMap::new(),
            choice: 0,
        })
    }

    /// Tells a recovered cluster what it runs.
    fn greet(&self, state: &State, node: &mut Node) {
        let id = node.id;
        let tasks = || self.followed.iter().flat_map(|it| it.tasks_of_node(id)).map(|it| &**it);
        self.describe(
            node,
            &tasks().filter(|it| it.is_wanted()).flat_map(volumes).collect::<Vec<_>>(),
        );
        let revision = self.followed.as_ref().map_or(0, |it| it.revision());
        recovery_check::compare(
            state,
            node,
            Some(&weft_proto::wire::Workload::new(revision, tasks())),
        );
    }

    /// Applies removals and choices, and takes its tasks a step on. Returns the volumes that are in use.
    fn follow(
        &mut self,
        state: &State,
        node: &mut Node,
        outside: &mut Outside,
        changes: &mut Vec<Change>,
    ) -> Vec<String> {
        let mut in_use = Vec::new();
        for (source, choice) in std::mem::take(&mut node.data_choices) {
            let disk = self.disk(source.as_str(), outside);
            disk.replicas.extend(choice.replicas);
            disk.choice = choice.id;
        }
        for task in state.tasks_of_node(node.id) {
            let before = task.status.state;
            let next = if before < TaskState::Assigned || before.is_terminal() {
                continue;
            } else if task.desired > DesiredState::Running {
                TaskState::Shutdown
            } else if before == TaskState::Assigned || task.replaces.is_some() {
                TaskState::Starting
            } else if before == TaskState::Running
                && (volumes(task).iter().any(|it| !self.volumes.contains_key(it))
                    || self
                        .followed
                        .as_ref()
                        .and_then(|it| it.task(task.id))
                        .is_none_or(|it| it.status.state.is_terminal()))
            {
                // The state is from a backup, and the task has ended since.
                TaskState::Failed
            } else {
                for name in volumes(task) {
                    let epoch =
                        self.disk(&name, outside).replicas.entry(task.replica()).or_default();
                    *epoch = task.data_epoch.unwrap_or_default().max(*epoch);
                    in_use.push(name);
                }
                TaskState::Running
            };
            if next != before {
                changes.push(Change::update(
                    Task::clone(task).state(next).at(outside.now.as_millis()),
                ));
            }
        }
        node.volume_removals.retain(|_, VolumeRemoval { name, .. }| {
            if !in_use.contains(name) {
                self.volumes.remove(name);
                self.spares.retain(|spare| spare.volume != *name);
            }
            in_use.contains(name)
        });
        in_use
    }

    fn describe(&self, node: &mut Node, in_use: &[String]) {
        let copy = |(name, disk): (&String, &Disk)| {
            let has_data = !disk.files.records.is_empty();
            let is_used = has_data || in_use.contains(name) || disk.choice != 0;
            let copy = DataCopy {
                content: if has_data { Content::Data } else { Content::Empty },
                replicas: if is_used { disk.replicas.clone() } else { BTreeMap::new() },
                in_use: !has_data && in_use.contains(name),
                modified: None,
                image_path: None,
                choice: disk.choice,
                data: has_data.then_some(disk.files.id),
            };
            (DataSource::Volume(name.clone()), copy)
        };
        let spare = |it: &Spare| SpareCopy {
            volume: it.volume.clone(),
            role: it.role,
            at: it.at,
            bytes: 1,
            data: Some(it.files.id),
        };
        node.description.volumes = self.volumes.keys().cloned().collect();
        node.description.data.copies = self.volumes.iter().map(copy).collect();
        node.description.data.spares = self.spares.iter().map(spare).collect();
    }
}
