//! Writes a release so that a step costs what it changes, and limits its size.

use crate::store::state::State;
use weft_proto::command::{Change, MAX_RELEASE_BYTES, ReleaseUpdate};
use weft_proto::object::StackRelease;
use weft_proto::window;

/// Returns the maximum size of an encoded release, in bytes.
pub fn max_release_bytes(state: &State) -> usize {
    if state.is_finalized() { MAX_RELEASE_BYTES } else { window::MAX_RELEASE_BYTES }
}

/// Returns the change that replaces a release as it is in `state`: a conflict if it has changed
/// since. If it can, it carries only the steps that differ.
///
/// `state` may be a copy to which earlier changes of the same transaction were applied. It must not
/// have changes of other transactions that may yet be rejected.
pub fn release_update(state: &State, mut release: StackRelease) -> Change {
    let Some(old) = state.stack_release(release.id) else { return Change::update(release) };
    if state.is_finalized()
        && let Some(update) = ReleaseUpdate::between(old, &release)
    {
        return Change::UpdateRelease(update);
    }
    release.meta = old.meta;
    Change::update(release)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{after, cluster, large_release, oldest_cluster, state, try_changes};
    use weft_proto::command::ConflictKind;
    use weft_proto::convert::encode_changes;
    use weft_proto::object::StepState;
    use weft_proto::time::Timestamp;

    const NOW: Timestamp = Timestamp::from_millis(5);

    fn with_release(services: u16) -> State {
        state(vec![cluster().into(), large_release(services, 100).into()])
    }

    fn stored(state: &State) -> &StackRelease {
        state.releases().next().unwrap()
    }

    /// Returns the stored release with one more step taken.
    fn taken(state: &State, at: usize) -> StackRelease {
        let mut release = stored(state).clone();
        release.services.update(at, |step| step.state = StepState::Applied);
        release.reason = format!("step {at}");
        release
    }

    #[test]
    fn the_bytes_of_a_step_do_not_grow_with_the_number_of_services() {
        let bytes = |services| {
            let mut release = large_release(services, 100);
            release.unselected = release.services.iter().map(|it| it.spec.name.clone()).collect();
            let state = state(vec![cluster().into(), release.into()]);
            encode_changes(&[release_update(&state, taken(&state, 1))]).len()
        };
        assert_eq!(bytes(2_000), bytes(2));
    }

    #[test]
    fn an_update_has_the_result_of_a_put_and_shares_the_other_steps() {
        let before = with_release(3);
        let updated = after(&before, NOW, vec![release_update(&before, taken(&before, 1))]);
        let put = after(&before, NOW, vec![Change::update(taken(&before, 1))]);
        assert_eq!(updated.hash(), put.hash());
        let (old, new) = (&stored(&before).services, &stored(&updated).services);
        let is_shared = |at: usize| std::ptr::eq(&old[at], &new[at]);
        assert_eq!([0, 1, 2].map(is_shared), [true, false, true]);
    }

    #[test]
    fn an_update_of_a_release_that_has_changed_or_is_gone_is_a_conflict() {
        let before = with_release(3);
        let late = release_update(&before, taken(&before, 1));
        for (first, kind) in [
            (release_update(&before, taken(&before, 0)), ConflictKind::Version),
            (Change::remove(stored(&before).clone()), ConflictKind::Missing),
        ] {
            let applied = try_changes(&after(&before, NOW, vec![first]), NOW, vec![late.clone()]);
            assert_eq!(applied.result.unwrap_err().kind, kind);
        }
    }

    #[test]
    fn updates_that_were_decided_on_a_copy_follow_each_other_in_one_transaction() {
        let before = with_release(3);
        let (mut copy, mut changes) = (before.clone(), Vec::new());
        for at in 0..3 {
            let change = release_update(&copy, taken(&copy, at));
            copy = after(&copy, NOW, vec![change.clone()]);
            changes.push(change);
        }
        let merged = vec![release_update(&before, stored(&copy).clone())];
        for changes in [changes, merged] {
            let applied = try_changes(&before, NOW, changes);
            assert_eq!(applied.changed.len(), 1);
            assert_eq!(stored(&applied.state).services, stored(&copy).services);
        }
    }

    #[test]
    fn a_step_that_the_release_does_not_have_is_invalid() {
        let (short, long) = (with_release(2), with_release(3));
        let applied = try_changes(&short, NOW, vec![release_update(&long, taken(&long, 2))]);
        assert_eq!(applied.result.unwrap_err().kind, ConflictKind::Invalid);
    }

    #[test]
    fn a_release_is_written_whole_if_it_gets_other_steps_or_the_upgrade_is_not_finalized() {
        let new = with_release(2);
        let undone = StackRelease { undo: stored(&new).services.clone(), ..stored(&new).clone() };
        assert_eq!(release_update(&new, undone.clone()), Change::update(undone));

        let old = state(vec![oldest_cluster().into(), large_release(2, 100).into()]);
        assert_eq!(release_update(&old, taken(&old, 1)), Change::update(taken(&old, 1)));
        let update = release_update(&new, taken(&new, 1));
        assert!(crate::upgrade::check_changes(&old, &[update]).is_err());
        assert_eq!([&old, &new].map(max_release_bytes), [700 << 10, 256 << 20]);
    }
}
