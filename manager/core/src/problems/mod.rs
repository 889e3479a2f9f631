//! Decides what is wrong with the cluster. Every view of problems reads this one list.
//!
//! ```text
//! state, routers' reports ─► rules ─► timeline ─► status, console, top, doctor, metrics, notifications
//!                                        └──────► history
//! ```

pub mod history;
mod observations;
mod problem;
mod rules;
#[cfg(test)]
mod tests;
mod timeline;

pub use observations::Observations;
pub use problem::{MAX_EFFECTS, Problem, service_of};
pub use rules::{find, is_muted_by_label, mute_in_force, no_majority};

pub use timeline::Timeline;
