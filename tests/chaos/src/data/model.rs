//! Tracks what users have asked for, and what the data of each replica must hold.

use crate::data::observation::{Container, Node, Observation, Place, Task};
use crate::data::records::{Records, Seen};
use crate::data::step::{Flaw, NodeEvent, NodeStep, Step};
use std::collections::{BTreeMap, BTreeSet};

/// Number of records from which on a bind source or an image's volume ties its task. Nodes notice
/// the first data within 2 s, and tasks need twice as long to write this many.
pub(super) const RECORDS_THAT_TIE: u32 = 20;

/// Where a service keeps its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Storage {
    NamedVolume,
    VolumePerSlot,
    ImageVolume,
    BindMount,
}

impl Storage {
    const ALL: [Self; 4] =
        [Self::NamedVolume, Self::VolumePerSlot, Self::ImageVolume, Self::BindMount];

    /// Replicas beyond this would share their data on purpose, or only take time.
    pub(super) fn max_replicas(self) -> u32 {
        match self {
            Self::NamedVolume | Self::BindMount => 1,
            Self::VolumePerSlot | Self::ImageVolume => 2,
        }
    }

    fn ties_once_written(self) -> bool {
        matches!(self, Self::ImageVolume | Self::BindMount)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Absent,
    Started,
    Stopped,
}

/// A replica and its data.
#[derive(Clone, Debug, Default)]
pub(super) struct Replica {
    /// The round in which it first had a task.
    pub(super) since: u32,
    /// Its current copy; `None` before its first record.
    pub(super) home: Option<Place>,
    /// What its next task must find.
    pub(super) records: Records,
    pub(super) seen: Seen,
    /// A user has destroyed its current copy.
    pub(super) lost: bool,
    /// Another copy has held data.
    pub(super) has_other_copies: bool,
    /// It has not run since its service was renamed.
    pub(super) renamed: bool,
    /// Its data was too new to tie it when this round began.
    pub(super) untied: bool,
    /// This round's steps can destroy its current copy.
    pub(super) may_lose: bool,
    /// It may move to a node where its bind source has content, because its own is in trouble.
    pub(super) may_move: bool,
    /// A task that must go on running.
    pub(super) protected: Option<String>,
    /// A task whose container a user has ended in this round.
    pub(super) doomed: Option<String>,
}

#[derive(Clone, Debug)]
pub(super) struct Service {
    pub(super) id: u32,
    pub(super) storage: Storage,
    pub(super) host_network: bool,
    pub(super) state: State,
    pub(super) replicas: u32,
    pub(super) revision: u32,
    /// The revision that a rollback returns to, if the last change was an update.
    pub(super) previous: Option<u32>,
    /// The update to the previous revision may not have completed, so a rollback may skip it.
    unfinished: bool,
    /// The last round in which it was updated, or a task waited.
    busy_in: u32,
    /// Such a rollback was its last change.
    pub(super) revision_unknown: bool,
    pub(super) flaw: Option<Flaw>,
    /// Trouble on a node may have failed tasks of its last update.
    pub(super) may_pause: bool,
    /// It did so, and tasks of other revisions may stay.
    pub(super) paused: bool,
    /// Its tasks before the last step.
    pub(super) earlier_tasks: BTreeSet<String>,
    pub(super) slots: BTreeMap<u32, Replica>,
    uses_other_name: bool,
    /// Rises when it is created again and leaves its data behind.
    generation: u32,
}

impl Service {
    fn new(id: u32, storage: Storage, host_network: bool) -> Self {
        Service {
            id,
            storage,
            host_network,
            state: State::Absent,
            replicas: 1,
            revision: 0,
            previous: None,
            unfinished: false,
            busy_in: 0,
            revision_unknown: false,
            flaw: None,
            may_pause: false,
            paused: false,
            earlier_tasks: BTreeSet::new(),
            slots: BTreeMap::new(),
            uses_other_name: false,
            generation: 0,
        }
    }

    pub(super) fn name(&self) -> String {
        format!("s{}{}", self.id, if self.uses_other_name { 'b' } else { 'a' })
    }

    /// Names its data in records, and its volumes or directory.
    pub(super) fn data(&self) -> String {
        format!("d{}g{}", self.id, self.generation)
    }

    /// Returns its containers, under both of its names.
    pub(super) fn containers<'a>(&self, seen: &'a Observation) -> Vec<&'a Container> {
        let stem = format!("s{}", self.id);
        let is_own = |it: &&Container| it.service.strip_suffix(['a', 'b']) == Some(&stem);
        seen.containers.iter().filter(is_own).collect()
    }

    pub(super) fn running<'a>(&self, seen: &'a Observation, slot: u32) -> Vec<&'a Container> {
        self.containers(seen).into_iter().filter(|it| it.slot == slot && it.is_running()).collect()
    }

    pub(super) fn tasks<'a>(&self, seen: &'a Observation) -> Vec<&'a Task> {
        let name = self.name();
        seen.tasks.iter().filter(|task| task.service == name).collect()
    }

    /// Returns a replica, which is new if it has never had a task.
    pub(super) fn replica(&mut self, slot: u32, round: u32) -> &mut Replica {
        let untied = self.storage.ties_once_written();
        self.slots.entry(slot).or_insert(Replica { since: round, untied, ..Replica::default() })
    }

    fn begin_round(&mut self, away: Option<Node>, step: Option<NodeStep>) {
        let node_of = |test: fn(NodeEvent) -> bool| Some(step.filter(|s| test(s.event))?.node);
        let pruned = node_of(|event| event == NodeEvent::Prune);
        // A slow restart also counts: the node may be marked as down meanwhile.
        let troubled = node_of(|event| event != NodeEvent::Prune).or(away);
        let binds = self.storage == Storage::BindMount;
        for replica in self.slots.values_mut() {
            let is_on = |node: Option<Node>| {
                replica.home.as_ref().is_some_and(|home| Some(home.node) == node)
            };
            replica.untied =
                self.storage.ties_once_written() && replica.records.count() < RECORDS_THAT_TIE;
            replica.may_lose = !binds && is_on(pruned);
            replica.may_move = binds && is_on(troubled);
            replica.doomed = None;
            if self.flaw.is_none() || is_on(troubled) {
                replica.protected = None;
            }
        }
    }

    fn change_spec(&mut self, revision: u32, previous: Option<u32>, round: &Round) {
        (self.revision, self.previous, self.flaw) = (revision, previous, None);
        (self.may_pause, self.paused) = (round.node_step.is_some() || round.away.is_some(), false);
    }

    fn unprotect(&mut self) {
        self.slots.values_mut().for_each(|replica| replica.protected = None);
    }

    fn create(&mut self, renamed: bool, round: &Round) {
        self.uses_other_name ^= renamed;
        (self.state, self.replicas) = (State::Started, self.replicas.max(1));
        self.change_spec(round.number, None, round);
        self.unprotect();
        if self.storage == Storage::ImageVolume {
            // Such volumes are anonymous: they belong to one service, not to its name.
            self.generation += 1;
            self.slots.clear();
        }
        self.slots.values_mut().for_each(|replica| replica.renamed |= renamed);
    }

    /// Protects the tasks that are up to date, except on a node that this round may take down.
    fn protect(&mut self, round: &Round, seen: &Observation) {
        let at_risk = round.node_step.filter(|step| step.event != NodeEvent::Prune);
        for container in self.containers(seen) {
            let Some(replica) = self.slots.get_mut(&container.slot) else { continue };
            let writer = replica.records.last_writer();
            if container.is_running()
                && writer
                    .is_some_and(|it| it.task == container.task && it.revision == self.revision)
                && at_risk.is_none_or(|step| step.node != container.place.node)
            {
                replica.protected = Some(container.task.clone());
            }
        }
    }

    /// A rollback skips a spec whose update never completed, and then replaces healthy tasks.
    fn track_rollback_target(&mut self, step: &Step, round: u32, seen: &Observation) {
        if self.tasks(seen).iter().any(|task| task.is_wanted() && task.state != "running") {
            self.busy_in = round;
        }
        if let Step::Update(_) | Step::BadUpdate(..) = step {
            // An update completes a moment after its last task runs.
            self.unfinished = self.busy_in + 1 >= round || self.paused || self.revision_unknown;
        }
        if let Step::Update(_) | Step::Create { .. } = step {
            self.revision_unknown = false;
        }
        if let Step::Update(_) | Step::Rollback = step {
            self.busy_in = round;
        }
        if self.unfinished && matches!(step, Step::Rollback) {
            self.revision_unknown = true;
            self.unprotect();
        }
    }

    /// Records a step that is about to be taken.
    pub(super) fn apply(&mut self, step: &Step, round: &Round, seen: &Observation) {
        self.earlier_tasks = self.tasks(seen).iter().map(|task| task.id.clone()).collect();
        let number = round.number;
        self.track_rollback_target(step, number, seen);
        match step {
            Step::Create { renamed } => self.create(*renamed, round),
            Step::Remove => {
                (self.state, self.flaw) = (State::Absent, None);
                self.unprotect();
            }
            Step::Update(_) => {
                let previous = self.flaw.is_none().then_some(self.revision);
                self.change_spec(number, previous, round);
                self.unprotect();
            }
            Step::BadUpdate(flaw, _) => {
                (self.previous, self.flaw) = (Some(self.revision), Some(*flaw));
                self.protect(round, seen);
            }
            Step::Rollback => self.change_spec(self.previous.unwrap_or(self.revision), None, round),
            Step::Scale(replicas) => (self.replicas, self.previous) = (*replicas, None),
            Step::Stop => (self.state, self.previous) = (State::Stopped, None),
            Step::Start => self.state = State::Started,
            Step::RestartContainer(it) | Step::RemoveContainer(it) => {
                self.replica(it.slot, number).doomed = Some(it.task.clone());
            }
            Step::StartContainer(_) => {}
            Step::RemoveCopy { slot, place } | Step::EmptyCopy { slot, place } => {
                let running = self.running(seen, *slot).first().map(|it| it.task.clone());
                let replica = self.replica(*slot, number);
                if replica.home.as_ref() == Some(place) {
                    (replica.may_lose, replica.doomed) = (true, running);
                }
            }
            Step::MakeCopy { slot, records, .. } => {
                self.replica(*slot, number).has_other_copies |= !records.is_empty();
            }
            Step::Choose { slot, place, records, .. } => {
                let replica = self.replica(*slot, number);
                replica.move_to(place, records);
                (replica.renamed, replica.may_move) = (false, false);
            }
        }
    }
}

impl Replica {
    /// Makes a copy its current one.
    pub(super) fn move_to(&mut self, place: &Place, records: &Records) {
        self.has_other_copies |= self.home.as_ref().is_some_and(|home| home != place);
        (self.home, self.records, self.lost) = (Some(place.clone()), records.clone(), false);
    }
}

/// A node that takes no tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Away {
    pub(super) node: Node,
    /// It has no power; otherwise it is drained.
    pub(super) off: bool,
    /// The round in which it left.
    pub(super) since: u32,
}

/// The current round, and the state of the nodes at its end.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Round {
    pub(super) number: u32,
    pub(super) node_step: Option<NodeStep>,
    pub(super) away: Option<Away>,
}

impl Round {
    pub(super) fn is_away(&self, node: Node) -> bool {
        self.away.is_some_and(|away| away.node == node)
    }

    pub(super) fn is_off(&self, node: Node) -> bool {
        self.away.is_some_and(|away| away.node == node && away.off)
    }
}

#[derive(Clone, Debug)]
pub(super) struct Model {
    pub(super) round: Round,
    pub(super) services: Vec<Service>,
}

impl Model {
    /// Creates a model whose services do not exist yet. They take turns at the kinds of storage,
    /// and every third uses the host's network, where `docker start` needs no help from Weft.
    pub(super) fn new(services: u32) -> Self {
        let kinds = (0..services).zip(Storage::ALL.into_iter().cycle());
        let services = kinds.map(|(id, storage)| Service::new(id, storage, id % 3 == 1)).collect();
        Model { round: Round::default(), services }
    }

    pub(super) fn begin_round(&mut self, node_step: Option<NodeStep>) {
        let Round { number, away, .. } = self.round;
        for service in &mut self.services {
            service.begin_round(away.map(|away| away.node), node_step);
        }
        let number = number + 1;
        let away = match node_step.map(|step| (step.node, step.event)) {
            Some((node, NodeEvent::Drain)) => Some(Away { node, off: false, since: number }),
            Some((node, NodeEvent::PowerOff)) => Some(Away { node, off: true, since: number }),
            Some((_, NodeEvent::Activate | NodeEvent::PowerOn)) => None,
            _ => away,
        };
        self.round = Round { number, node_step, away };
    }

    /// Replaces a service by a new one of its kind, and returns the old one.
    pub(super) fn replace(&mut self, id: u32) -> Option<Service> {
        let next = self.services.iter().map(|service| service.id + 1).max()?;
        let service = self.services.iter_mut().find(|service| service.id == id)?;
        let new = Service::new(next, service.storage, service.host_network);
        Some(std::mem::replace(service, new))
    }
}
