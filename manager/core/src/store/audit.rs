//! Keeps the audit log as part of the replicated state.

use crate::store::state::State;
use std::sync::Arc;
use weft_proto::audit::{Actor, AuditRecord};
use weft_proto::time::Timestamp;

/// Maximum audit records, regardless of their age: weeks of a busy team, in about 3 MB. The oldest
/// are dropped first; export them in time to keep more.
pub const AUDIT_RECORDS: usize = 10_000;

impl State {
    /// Returns the recorded changes of users and joining nodes, oldest first.
    pub fn audit(&self) -> impl Iterator<Item = &Arc<AuditRecord>> {
        self.audit.iter()
    }

    /// Appends an audit record.
    pub(super) fn record_audit(&mut self, revision: u64, at: Timestamp, actor: Actor) {
        self.restore_audit(AuditRecord { revision, at, actor });
    }

    pub(super) fn restore_audit(&mut self, record: AuditRecord) {
        self.audit.enqueue_mut(Arc::new(record));
        while self.audit.len() > AUDIT_RECORDS {
            self.audit.dequeue_mut();
        }
    }
}
