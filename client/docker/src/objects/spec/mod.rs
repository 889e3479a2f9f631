//! Converts service specs to Docker's JSON, and applies that JSON back onto stored specs.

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
pub(crate) use task::{TaskSpec, network_id};
