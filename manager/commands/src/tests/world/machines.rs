//! Imitates machines with disks, and backup targets.

use super::tasks::{next_state, report};
use crate::tests::world::World;
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use weft_core::fixture::{TestStore, node};
use weft_core::membership::recovery_check;
use weft_core::store::{State, View};
use weft_proto::command::{Change, StoreSnapshot};
use weft_proto::object::{
    BackupRecord, Content, DataCopy, DataEpoch, DataId, ManagerStatus, Node, NodeState, Object,
    RemovedCopy, Replica, SpareCopy, SpareRole, Task, VolumeRemoval,
};
use weft_proto::spec::{DataSource, is_kept_by_node};
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, Role};

pub(crate) type Records = BTreeSet<u64>;

/// The files of a volume, with the ID in their directory.
#[derive(Clone, Debug)]
pub(crate) struct Files {
    pub(crate) id: DataId,
    pub(crate) records: Records,
}

#[derive(Clone, Debug)]
pub(crate) struct Disk {
    pub(crate) files: Files,
    pub(crate) replicas: BTreeMap<Replica, DataEpoch>,
    pub(crate) choice: u64,
}

#[derive(Clone, Debug)]
pub(crate) struct Spare {
    pub(crate) volume: String,
    pub(crate) role: SpareRole,
    pub(crate) at: Timestamp,
    pub(crate) files: Files,
}

#[derive(Debug, Default)]
pub(crate) struct Machine {
    pub(crate) is_off: bool,
    /// Its daemon is stopped, and its tasks go on.
    pub(crate) is_silent: bool,
    /// The state that it has last had its assignments from.
    followed: Option<View>,
    pub(crate) volumes: BTreeMap<String, Disk>,
    pub(crate) spares: Vec<Spare>,
    /// What it keeps of removed volumes. Expiry is the real node's business, and left out.
    pub(crate) removed: Vec<(RemovedCopy, Files)>,
    /// What a job has filled, by the name of the volume.
    pub(crate) incoming: BTreeMap<String, Files>,
}

#[derive(Clone, Debug)]
pub(crate) struct Snapshot {
    pub(crate) backup: BackupRecord,
    pub(crate) records: Records,
    pub(crate) state: Option<StoreSnapshot>,
    pub(crate) is_rehearsals: bool,
}

/// What outlives a cluster.
#[derive(Debug, Default)]
pub(crate) struct Outside {
    pub(crate) now: Timestamp,
    numbers: Cell<u64>,
    machines: u16,
    /// The snapshots in each repository, by the name of the target and that of the volume.
    pub(crate) targets: BTreeMap<(String, String), Vec<Snapshot>>,
    /// The targets take nothing, and delete nothing.
    pub(crate) refuses_writes: bool,
    pub(crate) refuses_deletions: bool,
    /// Number of changes to the targets.
    pub(crate) writes: usize,
    pub(crate) log: Vec<String>,
    pub(crate) counts: BTreeMap<String, usize>,
}

impl Outside {
    /// Returns a number that it has not returned before.
    pub(crate) fn number(&self) -> u64 {
        self.numbers.update(|last| last + 1);
        self.numbers.get()
    }

    /// Describes a new machine.
    pub(crate) fn machine(&mut self) -> Node {
        self.machines += 1;
        // Above the numbers that recoveries choose.
        node(100 + self.machines)
    }

    pub(crate) fn count(&mut self, what: &str) {
        *self.counts.entry(what.to_owned()).or_default() += 1;
    }
}

/// A restore has put records in the place of a volume.
#[derive(Debug)]
pub(crate) struct Taken {
    pub(crate) volume: String,
    pub(crate) records: Records,
}

impl World {
    pub(crate) fn with_machines() -> Self {
        let mut world = World::new(Vec::new());
        world.sleep(999);
        world.replenish();
        world
    }

    /// Starts over on another state, as after a recovery.
    pub(crate) fn start_from(&mut self, snapshot: StoreSnapshot) {
        self.fail_over();
        self.store = TestStore::new(State::from_snapshot(snapshot));
        let view = self.view();
        self.machines.retain(|id, _| view.node(*id).is_some());
    }

    /// Joins machines until there are two managers and two workers.
    pub(crate) fn replenish(&mut self) {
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

    /// Has every node follow its assignments, and report its tasks and its data.
    pub(crate) fn report_all(&mut self) {
        let (view, mut changes) = (self.view(), Vec::new());
        for known in view.nodes() {
            let machine = self.machines.get_mut(&known.id);
            let Some(machine) = machine.filter(|it| !it.is_off && !it.is_silent) else {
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

    /// Writes a new record to a volume, and returns it.
    pub(crate) fn append(&mut self, node: NodeId, volume: &str) -> u64 {
        let record = self.outside.number();
        let disk = self.machines.get_mut(&node).unwrap().volumes.get_mut(volume).unwrap();
        disk.files.records.insert(record);
        record
    }

    /// Lists the volumes that tasks are running with, and the machines that have them.
    pub(crate) fn mounted(&self) -> Vec<(NodeId, String)> {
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

/// Lists the volumes of a task that are on the disk of its machine.
pub(crate) fn volumes(task: &Task) -> Vec<String> {
    task.volumes(None)
        .into_iter()
        .filter(|(_, source)| is_kept_by_node(source.driver.as_deref(), &source.driver_options))
        .map(|(name, _)| name)
        .collect()
}

impl Machine {
    /// Returns a machine that joins with the disk of this one.
    pub(crate) fn reinstalled(self) -> Machine {
        Machine { volumes: self.volumes, ..Machine::default() }
    }

    /// Lists the tasks whose programs run on it, whatever the managers believe by now.
    pub(crate) fn programs(&self, node: NodeId, now: Timestamp) -> Vec<Task> {
        let followed = self.followed.iter().filter(|_| !self.is_off);
        followed
            .flat_map(|state| state.tasks_of_node(node))
            .filter(|task| next_state(task, now) == Some(TaskState::Running))
            .map(|task| Task::clone(task))
            .collect()
    }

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
            let Some(mut next) = next_state(task, outside.now) else { continue };
            if (before, next) == (TaskState::Running, TaskState::Running)
                && (volumes(task).iter().any(|it| !self.volumes.contains_key(it))
                    || self
                        .followed
                        .as_ref()
                        .and_then(|it| it.task(task.id))
                        .is_none_or(|it| it.status.state.is_terminal()))
            {
                // The state is from a backup, and the task has ended since.
                next = TaskState::Failed;
            } else if next == TaskState::Running {
                for name in volumes(task) {
                    let epoch =
                        self.disk(&name, outside).replicas.entry(task.replica()).or_default();
                    *epoch = task.data_epoch.unwrap_or_default().max(*epoch);
                    in_use.push(name);
                }
            }
            if next != before {
                changes.push(report(task, next, outside.now));
            }
        }
        node.volume_removals.retain(|_, removal| {
            let is_used = in_use.contains(&removal.name);
            if !is_used {
                self.remove(removal);
            }
            is_used
        });
        in_use
    }

    fn remove(&mut self, VolumeRemoval { name, keep, .. }: &VolumeRemoval) {
        if let Some(volume) = keep {
            self.put_aside(name, SpareRole::Retired, volume.at);
            for spare in self.spares.iter().filter(|spare| spare.volume == *name) {
                let copy = RemovedCopy { volume: volume.clone(), at: spare.at };
                self.removed.push((copy, spare.files.clone()));
            }
        }
        self.volumes.remove(name);
        self.spares.retain(|spare| spare.volume != *name);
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
        node.description.data.removed = self.removed.iter().map(|(copy, _)| copy.clone()).collect();
        node.description.data.spares = self.spares.iter().map(spare).collect();
    }
}
