//! Keeps a cluster readable for the previous release until its upgrade is finalized, and keeps out the
//! nodes that are too old. Pure.

mod steps;

pub use steps::{allowances, awaited_nodes, finalization};

use crate::store::State;
use weft_proto::command::Change;
use weft_proto::protocol::{NotFinalized, ProtocolVersion, TooOld};
use weft_proto::window;

/// Checks that a transaction stores nothing that the previous release would drop.
///
/// # Errors
/// It does, and the upgrade is not finalized.
pub fn check_changes(state: &State, changes: &[Change]) -> Result<(), NotFinalized> {
    // A new cluster has no nodes of the previous release.
    if state.cluster().is_none() || state.is_finalized() {
        return Ok(());
    }
    let field = changes.iter().find_map(|change| match change {
        Change::Put { object, .. } => window::new_field(object),
        Change::UpdateRelease(_) => Some("single steps of a release"),
        Change::Delete { .. } | Change::Guard { .. } => None,
    });
    field.map_or(Ok(()), |field| Err(NotFinalized { action: format!("store {field}") }))
}

/// Checks that a node with this protocol may be a member.
///
/// # Errors
/// It must be upgraded first.
pub fn check_member(state: &State, protocol: ProtocolVersion) -> Result<(), TooOld> {
    protocol.check_member(state.cluster().map_or(ProtocolVersion::PREVIOUS, |it| it.protocol))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{cluster, service, state};
    use weft_proto::fixture::oldest_cluster;
    use weft_proto::object::Cluster;
    use weft_proto::time::Timestamp;

    #[test]
    fn a_network_or_a_secret_is_allowed_only_once_the_upgrade_is_finalized() {
        let (old, new) = (state(vec![oldest_cluster().into()]), state(vec![cluster().into()]));
        for (allowance, is_new) in
            [("network=company", true), ("secret=pw", true), ("port=80", false)]
        {
            let changes = [Change::create(crate::fixture::stack_user(1, "shop", &[allowance]))];
            assert_eq!(check_changes(&old, &changes).is_err(), is_new, "{allowance}");
            assert_eq!(check_changes(&new, &changes), Ok(()));
        }
    }

    #[test]
    fn a_new_field_is_stored_only_once_the_upgrade_is_finalized() {
        let (old, new) = (state(vec![oldest_cluster().into()]), state(vec![cluster().into()]));
        assert_eq!([&old, &new, &State::default()].map(State::is_finalized), [false, true, false]);
        let plain = [Change::update(oldest_cluster()), Change::create(service(1, 1))];
        assert_eq!(check_changes(&old, &plain), Ok(()));

        let tags_kept_until = Some(Timestamp::from_millis(1));
        let newer = [Change::update(Cluster { tags_kept_until, ..oldest_cluster() })];
        let refusal = check_changes(&old, &newer).unwrap_err().to_string();
        assert!(
            refusal.contains("tags_kept_until") && refusal.contains("weft status"),
            "{refusal}"
        );
        assert_eq!(check_changes(&new, &newer), Ok(()));
        assert_eq!(check_changes(&State::default(), &[Change::create(cluster())]), Ok(()));
    }
}
