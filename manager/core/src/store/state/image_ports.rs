//! Finds the port that the image of a service exposes. Nodes report it with the status of each task,
//! so it is known for any image that runs, whether or not a registry has it.

use super::State;
use crate::store::unique_claims::Claim;
use std::sync::Arc;
use weft_proto::object::{ObjectKey, Task};
use weft_proto::spec::ServiceSpec;
use weft_proto::task_state::TaskState;

impl State {
    /// Returns the ports that a route of this spec can mean if it names none.
    pub(super) fn default_ports(&self, spec: &ServiceSpec) -> Vec<u16> {
        let published = spec.published_targets();
        if !published.is_empty() || spec.task.image.is_none() {
            return published;
        }
        // The previous image keeps the routes in place until a node has the new one.
        let current = self.tasks_with_image_of(spec).find_map(|task| task.status.image_port);
        let any = || self.tasks_named(spec).find_map(|task| task.status.image_port);
        current.or_else(any).into_iter().collect()
    }

    /// Checks whether routes without a port may get one when a node has the image.
    pub(super) fn awaits_image_port(&self, spec: &ServiceSpec) -> bool {
        let runs = |task: &Arc<Task>| task.status.state == TaskState::Running;
        spec.task.image.is_some()
            && self.default_ports(spec).is_empty()
            && !self.tasks_with_image_of(spec).any(runs)
    }

    fn tasks_with_image_of(&self, spec: &ServiceSpec) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks_named(spec).filter(|task| match (&task.spec.image, &spec.task.image) {
            (Some(a), Some(b)) => (&a.reference, &a.digest) == (&b.reference, &b.digest),
            _ => false,
        })
    }

    /// Returns the tasks of the service that has the name of this spec.
    fn tasks_named(&self, spec: &ServiceSpec) -> impl Iterator<Item = &Arc<Task>> {
        let id = match self.holder(&Claim::ServiceName(spec.name.folded())) {
            Some(ObjectKey::Service(id)) => Some(id),
            _ => None,
        };
        id.into_iter().flat_map(|id| self.tasks_of_service(id))
    }
}
