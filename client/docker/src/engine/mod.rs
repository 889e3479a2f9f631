//! Forwards requests about standalone containers, images, volumes and builds to the node's
//! container engine, or responds that there is none.

mod attachments;
mod container_filters;
mod engine_api;
mod forward;
mod networks;
mod no_engine;
mod proxied_paths;
mod secret_variables;
mod stop_and_start;
mod task_container;
mod task_networks;
mod volumes_from;
mod with_tasks;

pub use attachments::{Attacher, follow_containers};
pub(crate) use attachments::{Attachments, with_attachments};
pub(crate) use forward::{forward, send_get};
pub(crate) use networks::with_local_networks;
pub(crate) use proxied_paths::routes;
pub(crate) use secret_variables::{events_without_secret_values, without_secret_values};
pub use stop_and_start::TaskHolder;
pub(crate) use stop_and_start::with_holds;
pub use task_container::TaskContainer;
pub use with_tasks::TaskContainers;
pub(crate) use with_tasks::with_tasks;

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

/// The node's container engine, which may appear or disappear at any time.
#[derive(Clone)]
pub struct Engine(Arc<dyn Fn() -> Option<PathBuf> + Send + Sync>);

impl Engine {
    /// Creates an engine whose socket is looked up with `find` on each request.
    pub fn new(find: impl Fn() -> Option<PathBuf> + Send + Sync + 'static) -> Self {
        Engine(Arc::new(find))
    }

    /// No engine.
    pub fn none() -> Self {
        Engine::new(|| None)
    }

    /// Returns the socket, if there currently is one.
    pub(crate) fn socket(&self) -> Option<PathBuf> {
        (self.0)()
    }
}

impl fmt::Debug for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Engine").field(&self.socket()).finish()
    }
}
