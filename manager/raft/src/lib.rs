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

mod background;
mod blocking;
mod config;
mod convert;
mod data_dir;
mod disk;
mod election;
mod encryption;
mod error;
mod fatal_error;
mod log;
pub mod log_bench;
mod member;
mod membership;
mod node;
mod proposal;
mod records;
mod recovery;
mod runtime;
#[cfg(feature = "sim")]
pub mod sim;
mod snapshot;
mod state_machine;
mod status;
mod transport;
mod types;

#[cfg(test)]
mod tests;

pub use crate::encryption::cipher::{DataKey, DataKeys};
pub use crate::encryption::key_file::{KeyFileError, KeySet, KeyWrap, PlainKeyWrap};
pub use crate::encryption::key_use::keys_in_use;
pub use crate::encryption::seal::{EncryptionContext, SealError, Sealer, Sealing};
pub use crate::encryption::unlock_key_wrap::UnlockKeyWrap;
pub use crate::log::release_mark::refuse_older_releases;
pub use crate::transport::peers::Dialer;
pub use crate::transport::server::RaftService;
pub use config::{ConfigError, RaftConfig, Timing};
pub use convert::ConvertError;
pub use data_dir::has_log;
pub use error::{
    BootstrapError, Damage, MembershipError, ProposeError, ReadError, Retry, StartError, WaitError,
};
pub use member::{Member, RaftId};
pub use node::RaftNode;
pub use proposal::Applied;
pub use records::RecordError;
pub use recovery::{force_new_cluster, new_cluster_with_state};
pub use state_machine::{Capture, RestoreError, StateMachine};
pub use status::{Follower, RaftStatus};
