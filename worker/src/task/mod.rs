//! Drives the lifecycle of a task on this node: decides the next step ([`next_step`], pure), builds
//! the launch configuration ([`launch`], pure), and carries it out ([`Controller`]).

mod container;
mod controller;
mod final_status;
mod health;
mod health_checker;
mod isolation;
mod launch;
mod port_readiness;
mod step;
mod templates;

pub use controller::{Controller, Job, JobFailure};
pub use final_status::rejected;
pub use health::TaskHealth;
pub use health_checker::HealthChecker;
pub use isolation::{add_hosts, set_dns_options};
pub use launch::{NodeFacts, launch, stop_policy};
pub use port_readiness::PortReadiness;
pub use step::{TaskStep, TaskView, next_step};
pub use templates::{FileLookup, missing_file};
