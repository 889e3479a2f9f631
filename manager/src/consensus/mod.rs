//! Replicates commands through Raft and applies them to the store, whichever manager received the
//! request.
//!
//! # Writes
//!
//! Concurrent commands are batched: a follower sends them to the leader in one message, and the
//! leader writes them as one log entry, which is synced, replicated and published once for all of
//! them. A batch crosses to Raft's thread and back once.
//!
//! Each command of an entry is applied or rejected individually, in order, and has its own
//! revision: the next number, or the entry's index if that is greater. So object versions are as
//! exact as with one command per entry: two writes of one object in one entry have two versions,
//! and a client that knows the first cannot accidentally overwrite the second. Readers and control
//! loops see the state before an entry or after it; watchers get each revision separately. While
//! entries hold one command each, revision and index are equal, which keeps states of earlier
//! releases valid.
//!
//! After an unknown outcome a command can be retried: its ID makes it idempotent.
//!
//! A release that is larger than an entry is sent in parts, one after the other, and is applied with
//! the last one: see [`weft_core::store::LogEntries`].
//!
//! # Reads
//!
//! A linearizable read requests a read index from the leader. The leader confirms its leadership
//! with a majority, and the local state is returned once it has applied that index. One
//! confirmation serves all reads that arrived before it, here and on the leader, so its cost does
//! not grow with the number of readers.
//!
//! Lease reads would save the confirmation, but are not used: a lease assumes that the clocks of
//! different machines advance at the same rate, and a virtual machine that was suspended within its
//! lease would return stale data. With shared confirmations there is little left to save. A leader
//! without a quorum fails each read within one lease.

mod batch_timing;
mod batcher;
mod dialer;
mod forwarded;
mod leader_client;
mod linearizable_read;
mod local;
pub(crate) mod log_mark;
mod node_scan;
pub mod propose;
mod proposer;
mod protocols;
mod quorum_probe;
mod raft_config;
mod retry;
mod state_machine;
pub mod vault;

#[cfg(test)]
pub(crate) use dialer::Alone;
pub use dialer::{ConsensusDialer, ManagerDialer};
pub(crate) use node_scan::scan_nodes;
pub use proposer::{ClusterProposer, ProposerWork};
pub use protocols::ManagerProtocols;
pub use raft_config::raft_config;
pub use state_machine::StoreMachine;
