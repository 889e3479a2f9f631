//! Checks the whole life of data on real daemons: backups, standbys, restores, lost machines and
//! every kind of recovery, in random order. `make data TRIAL=life` runs it.
//!
//! Its user appends numbered records to the files that tasks see, and does what Weft's messages
//! advise. After every step it looks at the tasks, at the disks, and with restic at the targets.
//! What Weft reports decides when to look, but never what is right.
//!
//! Records are only appended, so a newer backup of the same data has all records of an older one.
//! Retention may therefore delete backups, but never a record.

mod actions;
mod advice;
mod choice;
mod disasters;
mod machines;
mod model;
#[cfg(test)]
mod model_tests;
mod observation;
pub mod releases;
mod run;
mod session;
mod step;
mod targets;

pub use run::{Options, run};
