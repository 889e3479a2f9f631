//! Keeps the audit log as part of the replicated state.

use crate::store::state::State;
use std::sync::Arc;
use weft_proto::audit::{Actor, AuditRecord};
use weft_proto::object::ObjectKey;
use weft_proto::protocol::ProtocolVersion;
use weft_proto::time::Timestamp;

/// Maximum audit records, regardless of their age: weeks of a busy team, in about 3 MB. The oldest
/// are dropped first; export them in time to keep more.
pub const AUDIT_RECORDS: usize = 10_000;

/// The first protocol with [`AuditRecord::removed_service`]. It is a fixed number, and not the current
/// one: later releases must apply an entry as the release did that wrote it.
const NAMES_REMOVED_SERVICES: ProtocolVersion = ProtocolVersion::new(7);

impl State {
    /// Returns the recorded changes of users and joining nodes, oldest first.
    pub fn audit(&self) -> impl Iterator<Item = &Arc<AuditRecord>> {
        self.audit.iter()
    }

    /// Appends the audit record of a transaction that has changed the objects with these keys.
    pub(super) fn record_audit(
        &mut self,
        revision: u64,
        at: Timestamp,
        actor: Actor,
        mut changed: impl Iterator<Item = ObjectKey>,
    ) {
        let has_field = self.cluster().is_some_and(|it| it.protocol >= NAMES_REMOVED_SERVICES);
        let removed = |key| {
            let ObjectKey::Service(id) = key else { return None };
            (has_field && self.service(id).is_none()).then_some(id)
        };
        let removed_service = changed.find_map(removed);
        self.restore_audit(AuditRecord { revision, at, actor, removed_service });
    }

    pub(super) fn restore_audit(&mut self, record: AuditRecord) {
        self.audit.enqueue_mut(Arc::new(record));
        while self.audit.len() > AUDIT_RECORDS {
            self.audit.dequeue_mut();
        }
    }
}
