//! Builds models and observations for the tests of the checks.

use crate::data::model::{Model, Replica, Storage};
use crate::data::observation::{Container, Node, Observation, Place, Task};
use crate::data::records::Records;
use crate::data::step::{NodeEvent, NodeStep, Step};
use crate::data::violation::Promise;
use crate::data::{liveness, safety};

/// Parses records such as `a1 a2 b1`, each a task and a number.
pub(super) fn records(words: &str) -> Records {
    let mut records = Records::default();
    append(&mut records, "d0g0", words);
    records
}

fn append(records: &mut Records, data: &str, words: &str) {
    for word in words.split(' ') {
        let (task, number) = word.split_at(1);
        records.parse_more(&format!("{data} 1 1 {task} x {number}")).unwrap();
    }
}

/// A model of one service, and what a cluster shows.
#[derive(Clone, Debug)]
pub(super) struct World {
    pub(super) model: Model,
    pub(super) seen: Observation,
}

impl World {
    pub(super) fn new(storage: Storage) -> Self {
        let mut model = Model::new(1);
        model.services[0].storage = storage;
        World { model, seen: Observation::default() }
    }

    /// Task `a` runs on the first node, and has written 30 records.
    pub(super) fn running(storage: Storage) -> Self {
        Self::with_records(storage, 30)
    }

    pub(super) fn with_records(storage: Storage, count: u32) -> Self {
        let mut world = World::new(storage);
        world.step(Step::Create { renamed: false });
        world.run(0, "a");
        (1..=count).for_each(|number| world.append(0, &format!("a{number}")));
        assert_eq!(world.violated(), None);
        world.model.begin_round(None);
        world
    }

    pub(super) fn place(node: usize) -> Place {
        Place { node: Node(node), source: "d0g0".to_owned() }
    }

    pub(super) fn replica(&self) -> &Replica {
        &self.model.services[0].slots[&1]
    }

    pub(super) fn step(&mut self, step: Step) {
        self.model.begin_round(None);
        self.model.services[0].apply(&step, &self.model.round, &self.seen);
    }

    pub(super) fn node_step(&mut self, node: usize, event: NodeEvent) {
        self.model.begin_round(Some(NodeStep { node: Node(node), event, after: None }));
    }

    pub(super) fn append(&mut self, node: usize, words: &str) {
        let copy = self.seen.copies.entry(Self::place(node)).or_default();
        append(copy, &self.model.services[0].data(), words);
    }

    pub(super) fn run(&mut self, node: usize, id: &str) {
        self.add_task(id, "running", "");
        self.seen.containers.push(Container {
            service: self.model.services[0].name(),
            slot: 1,
            task: id.to_owned(),
            place: Self::place(node),
            state: "running".to_owned(),
        });
    }

    pub(super) fn run_only(&mut self, node: usize, id: &str) {
        self.stop_all();
        self.run(node, id);
    }

    pub(super) fn stop_all(&mut self) {
        self.seen.containers.iter_mut().for_each(|it| "exited".clone_into(&mut it.state));
        self.seen.tasks.clear();
    }

    /// Replaces all tasks by one that is pending.
    pub(super) fn wait_with(&mut self, message: &str) {
        self.stop_all();
        self.add_task("w", "pending", message);
    }

    fn add_task(&mut self, id: &str, state: &str, message: &str) {
        self.seen.tasks.push(Task {
            id: id.to_owned(),
            service: self.model.services[0].name(),
            slot: 1,
            desired_state: "running".to_owned(),
            state: state.to_owned(),
            message: message.to_owned(),
            error: String::new(),
        });
    }

    pub(super) fn violated(&mut self) -> Option<Promise> {
        safety::check(&mut self.model, &self.seen).first().map(|it| it.promise)
    }

    pub(super) fn outstanding(&mut self) -> Option<Promise> {
        assert_eq!(self.violated(), None);
        liveness::outstanding(&self.model, &self.seen).first().map(|it| it.promise)
    }
}
