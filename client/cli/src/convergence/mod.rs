//! Waits until services have converged or volume jobs have ended, and shows their progress meanwhile.

mod progress;
pub(crate) mod progress_reporter;
pub(crate) mod volume_job;
pub(crate) mod wait;
