//! Tests volume jobs together with the orchestrator and the scheduler.

mod backups;
mod moves;
mod rig;
