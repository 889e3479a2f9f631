//! Acts on the first service of a world, and on its nodes.

use crate::tests::world::{World, tasks};
use weft_core::fixture::*;
use weft_core::orchestrator;
use weft_proto::NodeId;
use weft_proto::command::Change;
use weft_proto::object::*;
use weft_proto::spec::*;
use weft_proto::task_state::TaskState;

impl World {
    pub(super) fn settled(mut objects: Vec<Object>) -> World {
        // Tasks with a bind mount wait until the nodes have said what they have there, and only one
        // replica would start on an empty directory.
        for object in &mut objects {
            if let Object::Node(node) = object {
                let copies = &mut node.description.data.copies;
                copies.entry("/srv/db".parse().unwrap()).or_default().content =
                    weft_proto::object::Content::Data;
            }
        }
        let mut world = World::new(objects);
        world.settle();
        world
    }

    /// Runs the cluster for a minute.
    pub(super) fn finish(&mut self) {
        for _ in 0..10 {
            self.settle();
            self.sleep(6);
        }
    }

    pub(crate) fn service(&self) -> Service {
        Service::clone(self.view().service(service_id(1)).unwrap())
    }

    pub(super) fn update(&mut self, change: impl FnOnce(&mut ServiceSpec)) {
        let old = self.service();
        let mut spec = old.spec.clone();
        change(&mut spec);
        self.write(vec![Change::update(orchestrator::updated(&self.view(), &old, spec))]);
    }

    pub(super) fn roll_back(&mut self) {
        let (state, old) = (self.view(), self.service());
        let target = orchestrator::rollback_target(&old);
        let service = target.map(|spec| orchestrator::rolled_back(&state, &old, spec.into()));
        self.write(service.into_iter().map(Change::update).collect());
    }

    /// Switches a node off, or on again without the tasks that it had.
    pub(super) fn toggle_power(&mut self, id: NodeId) {
        let was_down = self.view().node(id).unwrap().status.state == NodeState::Down;
        let lost = |task: &Task| task.node == Some(id) && task.status.state >= TaskState::Assigned;
        let tasks = self.live().into_iter().filter(|task| was_down && lost(task));
        self.write(
            tasks.map(|task| tasks::report(&task, TaskState::Orphaned, self.now())).collect(),
        );
        let (state, since) =
            (if was_down { NodeState::Ready } else { NodeState::Down }, self.now());
        self.change_node(id, |node| (node.status.state, node.status.since) = (state, since));
    }
}
