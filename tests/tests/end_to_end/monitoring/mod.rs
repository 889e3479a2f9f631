//! The console, metrics, notifications and diagnosis.

pub(crate) mod console;
pub(crate) mod console_browser;
pub(crate) mod console_shared;
pub(crate) mod doctor;
pub(crate) mod email;
mod metrics;
pub(crate) mod notifications;
pub(crate) mod outages;
pub(crate) mod problems;
mod route_stats;
pub(crate) mod stats;
