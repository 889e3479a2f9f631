//! Simulates a whole cluster in one thread, deterministically: real managers and workers on simulated
//! machines, disks, clocks and networks.
//!
//! A seed determines each run: a few managers with their logs, stores, control loops and
//! dispatchers, workers with their agents and reconcilers, clients, an operator and watchers, on an in-memory network, disks and
//! clocks with injected faults. Invariants are checked at every step; when the faults end, the
//! cluster must converge to the desired state within a time limit. Runs of other kinds check what
//! [sick machines](sickness) cost the services, and what holds while [outages] stay.
//!
//! # Determinism
//!
//! The seed determines faults, delays, client operations, identifiers, election timeouts and the
//! order of tasks. There is one thread, and tokio's clock is paused: it advances only when all
//! tasks are idle, so the speed of the machine does not matter.
//!
//! The seed does not determine the hashing of maps inside the transport. In a normal build it also
//! does not determine the order in which `tokio::select!` polls ready branches, or which waiter on
//! a watch channel wakes first: tokio seeds those from the system, and only builds with
//! `tokio_unstable` (such as `make sim`) can override that. Where these matter, two runs of one
//! seed diverge; in normal builds they do within the first seconds. [`Report::fingerprint`] shows
//! whether they did, and a failing seed is repeated several times.
//!
//! Not simulated: TLS, joining by token, the kernel, and torn records (the log's own tests cover
//! those). The tokio tasks of a killed member linger for a moment, disconnected from everything.
#![forbid(unsafe_code)]

mod bootstrap;
pub mod client;
pub mod cluster;
pub mod faults;
mod injected_bug;
pub mod invariants;
pub mod manager;
pub mod net;
pub mod operator;
pub mod outages;
mod panics;
pub mod replica_check;
pub mod rng;
mod run;
pub mod sickness;
mod summary;
pub mod violations;
pub mod watcher;
pub mod worker;

pub use injected_bug::InjectedBug;
pub use run::{Plan, Report, simulate};
pub use summary::Summary;
