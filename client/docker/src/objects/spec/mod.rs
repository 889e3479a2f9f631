//! Converts specs of services: from what is stored to Docker's JSON, and back over what is stored.

mod container;
mod endpoint;
mod files;
mod health;
mod image;
mod mode;
mod mount;
mod placement;
mod privileges;
mod resources;
mod restart;
mod service;
mod task;
mod update;

pub(crate) use endpoint::{EndpointSpec, Port};
pub(crate) use mode::Mode;
pub(crate) use service::ServiceSpec;
pub(crate) use task::TaskSpec;
