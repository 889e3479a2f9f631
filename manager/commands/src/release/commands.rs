//! Promotes, cancels and forgets releases.

use crate::error::ApiError;
use crate::release::conclusion;
use crate::release::error::ReleaseError;
use crate::release::history::History;
use weft_core::store::{State, release_update};
use weft_core::transaction::Decision;
use weft_proto::command::Change;
use weft_proto::object::{ReleaseKind, ReleaseState, StackRelease};
use weft_proto::wire::update_release_request::Action;

/// Applies a user's action to a release, or with 0 to the running one. The outcome is its number.
pub fn apply(
    state: &State,
    history: &History,
    number: u64,
    action: Action,
    user: &str,
) -> Result<Decision<u64>, ApiError> {
    let stack = || history.stack.clone();
    let open = || {
        let mut open = history
            .releases
            .iter()
            .filter(|it| !it.state.has_ended() && it.kind != ReleaseKind::Manual);
        let found = open.find(|release| number == 0 || release.number == number);
        found.map(|it| StackRelease::clone(it)).ok_or_else(|| ReleaseError::NotRunning(stack()))
    };
    let release = match action {
        Action::Promote => promoted(open()?)?,
        Action::Cancel => cancelled(open()?, user),
        Action::Forget => {
            history.get(number).ok_or_else(|| ReleaseError::Unknown { stack: stack(), number })?;
            return Ok(Decision { changes: forget(history, number)?, outcome: number });
        }
        Action::Unspecified => return Err(ApiError::Incomplete("action")),
    };
    Ok(Decision { outcome: release.number, changes: vec![release_update(state, release)] })
}

fn promoted(mut release: StackRelease) -> Result<StackRelease, ReleaseError> {
    release.canary.take().ok_or(ReleaseError::NoCanary(release.number))?;
    if release.state == ReleaseState::Canary {
        release.state = ReleaseState::Running;
    }
    Ok(release)
}

fn cancelled(mut release: StackRelease, user: &str) -> StackRelease {
    release.reason = format!("{user} has cancelled it");
    release.closing = Some(ReleaseState::Cancelled);
    if release.state == ReleaseState::Canary {
        // It no longer holds, and those who watch it wait for its end.
        release.state = ReleaseState::Running;
    }
    if !release.started {
        conclusion::ended(&mut release, ReleaseState::Cancelled);
    }
    release
}

fn forget(history: &History, number: u64) -> Result<Vec<Change>, ReleaseError> {
    let current = history.current().map_or(number, |current| current.number);
    if number >= current {
        return Err(ReleaseError::Current(current));
    }
    let old = history.releases.iter().filter(|release| release.number <= number);
    Ok(old.map(|it| Change::remove(StackRelease::clone(it))).chain(history.record()).collect())
}
