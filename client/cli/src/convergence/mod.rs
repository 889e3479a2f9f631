//! Waits until services have converged or volume jobs have ended, and shows their progress meanwhile.

pub(crate) mod progress_reporter;
pub(crate) mod release;
pub(crate) mod secret_or_config;
pub(crate) mod volume_job;
pub(crate) mod wait;
