//! Looks up the images that the managers store, and what uses them.

use crate::store::state::State;
use std::collections::BTreeSet;
use std::sync::Arc;
use weft_proto::ImageId;
use weft_proto::object::{Service, StoredImage};
use weft_proto::spec::TaskSpec;

impl State {
    /// Returns all stored images, by ID.
    pub fn images(&self) -> impl Iterator<Item = &Arc<StoredImage>> {
        self.images.values()
    }

    /// Returns a stored image.
    pub fn image(&self, id: ImageId) -> Option<&Arc<StoredImage>> {
        self.images.get(&id)
    }

    /// Returns every spec that a task runs, or may yet start with.
    pub fn live_specs(&self) -> impl Iterator<Item = &TaskSpec> {
        let tasks = self.tasks().filter(|task| !task.status.state.is_terminal());
        let services = self.services().flat_map(|service| task_specs(service));
        services.chain(tasks.map(|task| &*task.spec))
    }

    /// Returns the pushed images that a service, its rollback or a task needs.
    pub fn images_in_use(&self) -> BTreeSet<ImageId> {
        self.live_specs().filter_map(TaskSpec::stored_image).collect()
    }
}

/// Returns the task spec of a service, and the one that a rollback would bring back.
pub fn task_specs(service: &Service) -> impl Iterator<Item = &TaskSpec> {
    [&service.spec].into_iter().chain(service.previous.as_deref()).map(|spec| &*spec.task)
}
