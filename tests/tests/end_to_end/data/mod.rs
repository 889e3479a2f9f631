//! Volumes, their moves and backups, and recovery from disasters.

mod changed_mounts;
pub(crate) mod disasters;
mod leaving;
mod restored_host_names;
pub(crate) mod volume_jobs;
mod volume_sizes;
pub(crate) mod volume_trials;
pub(crate) mod volumes;
