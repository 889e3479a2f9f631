//! Tests volume jobs together with the orchestrator and the scheduler.

mod advice;
mod backups;
mod drain_preview;
mod history;
mod moves;
mod refresh;
mod steps;
