//! Connects the node to the managers: receives assignments and reports task statuses.
//!
//! The agent holds one session at a time with any manager, and fails over to another one when it
//! closes. Alongside it run [`persist_assignments`], which writes the assignments to disk,
//! [`keep_outbox`], which holds status reports until the cluster has recorded them, and
//! [`Renewal`], which renews the node's certificate.

mod access;
mod certificate_renewal;
mod completed_tasks;
mod description;
mod diagnostics;
mod disk_report;
#[cfg(test)]
pub(crate) mod fake_manager;
mod findings;
mod leader_probe;
mod log_query;
mod logs;
mod manager_selection;
mod node_role;
mod path_report;
mod persist;
mod revision_check;
mod session;
mod session_loop;
mod status_outbox;
mod trace;

pub use crate::agent::status_outbox::{Outbox, keep_outbox};
pub use certificate_renewal::Renewal;
pub use completed_tasks::{persist_completed_tasks, restore_completed_tasks};
pub use diagnostics::Diagnostics;
pub use disk_report::{DiskReport, watch_disk};
pub use findings::{Addresses, Findings, ListAddresses};
pub use manager_selection::Managers;
pub use node_role::{Membership, NodeAssignment};
pub use persist::persist_assignments;
pub use revision_check::{RevisionCheck, check_revision};
pub(crate) use session_loop::Agent;
pub use session_loop::{AgentConfig, CertificateValidity, Dial, Hello};
pub use trace::{NodeSnapshot, Tracer};

use weft_proto::error_chain::with_sources;

/// Formats a failed gRPC call for users, with its causes.
pub(crate) fn status_message(status: &tonic::Status) -> String {
    weft_pki::explain(status).unwrap_or_else(|| with_sources(status.message().to_owned(), status))
}
