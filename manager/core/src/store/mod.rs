//! Holds the replicated state: typed tables that only change by applying commands in log order.
//!
//! Everything here is deterministic: no clock, no randomness, no hash order. Readers hold a
//! [`View`], an immutable snapshot at one revision, which costs nothing to take and never blocks
//! the writer.

mod apply;
mod audit;
mod hash;
mod history;
mod item;
mod parts;
mod release_writes;
mod route_conflicts;
mod spec_version;
mod state;
mod subnet_set;
mod unique_claims;

pub use apply::{Applied, Step, apply};
pub use audit::AUDIT_RECORDS;
pub use history::{ChangeSet, Delta, History, Lagged};
pub use item::Item;
pub use parts::{CommandTooLarge, LogEntries, max_transaction_bytes};
pub use release_writes::{max_release_bytes, release_update};
pub use spec_version::{keep_spec_version, status_update};
pub use state::{DataSources, FreeNumbers, PeerScope, ServiceRoutes, State, task_specs};
pub use subnet_set::SubnetSet;
pub use unique_claims::Claim;

/// Immutable snapshot of the state at one revision, shared by its readers.
pub type View = std::sync::Arc<State>;
