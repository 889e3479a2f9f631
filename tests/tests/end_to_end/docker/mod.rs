//! Docker's API, used by its own tools.

pub(crate) mod applications;
pub(crate) mod docker_api;
pub(crate) mod docker_objects;
pub(crate) mod docker_socket;
mod down_nodes;
mod swarm_answers;
