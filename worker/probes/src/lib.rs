//! Sends the probes of releases, and keeps samples of their answers and of visitors' requests.
//!
//! A [`Prober`] requests pages of a [`Site`]. The router is one, through its own routes. The daemon
//! probes the [`Port`] of a task, since a node without routes has no router.
#![forbid(unsafe_code)]

mod port;
mod prober;
mod samples;
#[cfg(test)]
mod tests;
mod visit;

pub use port::Port;
pub use prober::Prober;
pub use samples::{Sample, Samples, thin};
pub use visit::{Answer, NoAnswer, Site};
