//! Decides about moves, standbys, backups and restores of volumes.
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

mod backup_and_spare_expiry;
mod backup_selection;
mod catalog;
mod cluster_restore;
mod dump;
mod error;
mod former_data;
mod group;
mod history;
mod listing;
mod orders;
mod outcome;
mod phases;
mod protection_status;
mod report;
mod restore;
mod round;
mod schedule;
mod start;
mod volume_labels;

pub use crate::volume_jobs::former_data::Present;
pub use crate::volume_jobs::phases::{advance, cancel, release};
pub use crate::volume_jobs::protection_status::Protection;
pub use crate::volume_jobs::volume_labels::{Settings, check_labels};
pub use cluster_restore::{RestoreSource, from_backup, restore_everything};
pub use dump::{audited_dumps, is_dump_refused, lapsed_dumps};
pub use error::{JobError, check_not_switching};
pub use group::has_ready_manager;
pub use history::History;
pub use listing::list;
pub use orders::{digest, orders, participants, peer};
pub use outcome::{Restart, restart, warnings};
pub use report::{Answer, Report, record};
pub use restore::{
    Replacement, choose_known_backups, discard, promote, recover, recover_copies, remove_backup,
    restore, restore_into, verify,
};
pub use round::round;
pub use schedule::due;
pub use start::{Planner, backup, cluster_backup, relocate};
