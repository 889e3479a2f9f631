//! Decides what is wrong with the cluster. Every view of problems reads this one list. Pure, except
//! `judge`.
//!
//! ```text
//! state, routers' reports ─► rules ─► timeline ─► status, console, top, doctor, metrics, notifications
//!                                        └──────► history
//! ```

mod history;
pub(crate) mod judge;
mod observations;
mod problem;
mod rules;
#[cfg(test)]
mod tests;
mod timeline;

pub(crate) use judge::Judge;
pub(crate) use observations::Observations;
pub(crate) use problem::Problem;
pub(crate) use rules::{find, is_muted_by_label, no_majority};
#[cfg(test)]
pub(crate) use tests::reported_titles;
pub(crate) use timeline::Timeline;
