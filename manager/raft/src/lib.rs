//! Replicates a log of opaque commands between managers with Raft. Each manager runs one
//! [`RaftNode`]. The caller provides a [`StateMachine`] and a [`Dialer`], and serves
//! [`RaftNode::service`] on its own listener, behind its own authentication.
//!
//! An acknowledged command is durable (fsynced) on a majority of the members, and applied on the
//! member that acknowledged it. A member refuses to start from a damaged directory, and names the
//! damaged record. A leader that loses its quorum stops serving within one lease and pauses its
//! heartbeats, so that a successor can be elected (check quorum).
//!
//! The consensus engine (openraft) is an implementation detail: none of its types is exposed.
#![forbid(unsafe_code)]

mod autolock;
mod background;
mod blocking;
mod check_quorum;
mod cipher;
mod config;
mod convert;
mod data_dir;
mod disk;
mod election_pause;
mod error;
mod fast_election;
mod fatal_error;
mod frame;
mod incoming_appends;
mod key_file;
mod key_use;
mod loaded_log;
pub mod log_bench;
mod log_engine;
mod log_reversion;
mod log_store;
mod member;
mod membership;
mod network;
mod node;
mod peers;
mod proposal;
mod record_codec;
mod records;
mod recovery;
mod release_mark;
mod replay;
mod runtime;
mod seal;
mod segment;
mod server;
#[cfg(feature = "sim")]
pub mod sim;
mod snapshot;
mod state_machine;
mod status;
mod types;
mod wal;
mod writer;

#[cfg(test)]
mod tests;

pub use autolock::UnlockKeyWrap;
pub use cipher::{DataKey, DataKeys};
pub use config::{ConfigError, RaftConfig, Timing};
pub use convert::ConvertError;
pub use data_dir::has_log;
pub use error::{
    BootstrapError, Damage, MembershipError, ProposeError, ReadError, Retry, StartError, WaitError,
};
pub use key_file::{KeyFileError, KeySet, KeyWrap, PlainKeyWrap};
pub use key_use::keys_in_use;
pub use member::{Member, RaftId};
pub use node::RaftNode;
pub use peers::Dialer;
pub use proposal::Applied;
pub use records::RecordError;
pub use recovery::{force_new_cluster, new_cluster_with_state};
pub use release_mark::refuse_older_releases;
pub use seal::{EncryptionContext, SealError, Sealer, Sealing};
pub use server::RaftService;
pub use state_machine::{Capture, RestoreError, StateMachine};
pub use status::{Follower, RaftStatus};
