//! Simulates a whole cluster in one thread, deterministically: real managers on simulated machines,
//! disks, clocks and networks.
//!
//! A seed determines each run: a few managers with their logs, stores, control loops and
//! dispatchers, agents, clients, an operator and watchers, on an in-memory network, disks and
//! clocks with injected faults. Invariants are checked at every step; when the faults end, the
//! cluster must converge to the desired state within a time limit.
//!
//! # What repeats, and what does not
//!
//! Faults, delays, what clients do, identifiers, election timeouts and the order of tasks follow
//! from the seed, and time is tokio's paused one: it stands still while anything can be done, so
//! the speed of the machine does not matter. There is one thread.
//!
//! Not decided by the seed: the hashing of maps inside the transport; and, in an ordinary build, in
//! which order `tokio::select!` looks at branches that are ready at the same instant and which of
//! the waiters for a watched value wakes first, because tokio seeds that from the system and lets
//! only builds with `tokio_unstable` say otherwise (`make sim` is one). Where those matter, two runs
//! of one seed drift apart: in ordinary builds they do, within the first seconds.
//! [`Report::fingerprint`] says whether they did; a failing seed is repeated some times.
//!
//! Not simulated: TLS, joining by token, the kernel, torn records (the log's own tests do those),
//! and the death of a member leaves its tasks behind for a moment, cut off from everything.
#![forbid(unsafe_code)]

pub mod agent;
mod bootstrap;
pub mod client;
pub mod cluster;
pub mod faults;
mod injected_bug;
pub mod invariants;
pub mod manager;
pub mod net;
pub mod operator;
mod panics;
pub mod replica_check;
pub mod rng;
mod run;
mod summary;
pub mod violations;
pub mod watcher;

pub use injected_bug::InjectedBug;
pub use run::{Plan, Report, simulate};
pub use summary::Summary;
