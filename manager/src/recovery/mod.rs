//! Recovers a cluster with a single manager: after its quorum was lost (Swarm mode's
//! `--force-new-cluster`), or from a backup.
//!
//! Both end alike. One manager takes over the state under a new raft id. All former managers are
//! removed from it, which fences them off. And the log continues far beyond any index that the old
//! one can have reached, so that agents with newer knowledge than this state follow it all the
//! same, and never go back in time.

mod backup;
mod new_log;
mod offline_state;
mod takeover;

pub use backup::create_backup;
pub use new_log::{CreateLogError, create_log};
pub use offline_state::{OfflineStateError, StoppedManager, read_offline_state};
pub use takeover::{RecoveredCluster, RecoveringNode, TakeOverError, take_over};
