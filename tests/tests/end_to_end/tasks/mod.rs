//! Services and their tasks, as processes and in containers.

pub(crate) mod container_promises;
pub(crate) mod containers;
pub(crate) mod exec;
pub(crate) mod faults;
pub(crate) mod gpus;
mod large_stacks;
pub(crate) mod logs;
pub(crate) mod orchestration;
pub(crate) mod prepared_updates;
pub(crate) mod registries;
pub(crate) mod run;
mod run_scripts;
mod secret_variables;
pub(crate) mod secrets;
pub(crate) mod services;
mod shared_network;
pub(crate) mod starting_tasks;
pub(crate) mod stored_images;
mod without_quorum;
