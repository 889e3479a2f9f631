//! Checks the revision of assignments, so that a stale manager cannot roll back this node's state
//! (fencing). Pure.

use weft_desired::Desired;
use weft_proto::assignment::Assignments;

/// The result of checking an assignments message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RevisionCheck {
    /// It follows the known state: apply it.
    Accept,
    /// It is older than the known state: ignore it.
    Stale,
    /// The manager is behind the known state. State must never regress, so use another manager.
    ManagerBehind,
    /// It is a delta without a snapshot in this session: only a new session helps.
    NoSnapshot,
}

/// Checks an assignments message against the known state. `begun`: the session's snapshot was
/// applied.
pub fn check_revision(present: &Desired, step: &Assignments, begun: bool) -> RevisionCheck {
    let older = step.revision < present.revision;
    match (step.snapshot, begun) {
        (true, _) if older => RevisionCheck::ManagerBehind,
        (true, _) => RevisionCheck::Accept,
        (false, true) if older => RevisionCheck::Stale,
        (false, true) => RevisionCheck::Accept,
        (false, false) => RevisionCheck::NoSnapshot,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::desired;

    #[test]
    fn state_never_regresses() {
        let present = desired(5, []);
        let check_revision = |revision, snapshot, begun| {
            let step = Assignments {
                revision,
                snapshot,
                upserts: vec![],
                removals: vec![],
                receipt: Vec::new(),
                managers: vec![],
            };
            super::check_revision(&present, &step, begun)
        };
        assert_eq!(check_revision(5, true, false), RevisionCheck::Accept);
        assert_eq!(check_revision(6, true, true), RevisionCheck::Accept);
        assert_eq!(check_revision(4, true, false), RevisionCheck::ManagerBehind);
        assert_eq!(check_revision(6, false, true), RevisionCheck::Accept);
        assert_eq!(check_revision(5, false, true), RevisionCheck::Accept);
        assert_eq!(check_revision(4, false, true), RevisionCheck::Stale);
        assert_eq!(check_revision(6, false, false), RevisionCheck::NoSnapshot);
    }
}
