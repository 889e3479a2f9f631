//! Drives the lifecycle of a task on this node: decides the next step ([`next_step, slow_start_message`], pure), builds
//! the launch configuration ([`launch`], pure), and carries it out ([`Controller`]).

mod container;
mod controller;
mod data_guard;
mod final_status;
mod health;
mod health_checker;
mod hold;
mod launch;
mod port_readiness;
mod port_wait;
mod process;
mod state_machine;
mod templates;

pub use controller::{Controller, Job, JobFailure};
pub use data_guard::{DataGuard, Waiting};
pub use final_status::rejected;
pub use health::TaskHealth;
pub use health_checker::HealthChecker;
pub use hold::held_status;
pub use launch::{NodeFacts, launch, stop_policy};
pub use port_readiness::PortReadiness;
pub use process::{add_hosts, set_dns_options};
pub use state_machine::{Sharing, TaskStep, TaskView, next_step, slow_start_message};
pub use templates::{FileLookup, missing_file};
