//! Decides about moves, standbys, backups and restores of volumes. Pure.
//!
//! Each is a [`VolumeJob`](weft_proto::object::VolumeJob) in the state. Users and schedules start
//! them, nodes do the copying and report on it, and the leader takes them from phase to phase:
//!
//! ```text
//! move, restore:    copying ─► preparing ─► stopping ─► switching ─► done
//! backup, standby:  copying ─► done;  by a stop: … ─► stopping ─► finishing ─► done
//! ```
//!
//! No task starts on the new copy before its job is done, so a job can fail or be cancelled in every
//! phase without losing a write.

mod advance;
mod cluster_restore;
mod dump;
mod error;
mod group;
mod orders;
mod report;
mod restore;
mod schedule;
mod settings;
mod start;
mod status;
#[cfg(test)]
mod tests;

pub use advance::{advance, cancel};
pub use cluster_restore::{RestoreSource, restore_everything};
pub use dump::audited_dumps;
pub use error::{JobError, check_not_switching};
pub use orders::{digest, orders, participants, peer};
pub use report::{Report, record};
pub use restore::{Replacement, discard, promote, recover, restore, verify};
pub use schedule::{due, expired};
pub use settings::{Settings, check_labels};
pub use start::{Planner, backup, cluster_backup, relocate};
pub use status::{History, Protection};
