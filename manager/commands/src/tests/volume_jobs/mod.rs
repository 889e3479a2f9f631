//! Tests volume jobs together with the orchestrator and the scheduler.

mod advice;
mod backups;
mod history;
mod moves;
mod steps;
