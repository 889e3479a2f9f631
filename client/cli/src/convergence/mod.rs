//! Waits until services have converged, and shows their progress meanwhile.

mod progress;
pub(crate) mod progress_reporter;
pub(crate) mod wait;
