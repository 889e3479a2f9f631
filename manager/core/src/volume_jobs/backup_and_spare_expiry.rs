//! Decides which backups and spare copies are deleted without a user's command.
//!
//! Nodes delete only what a job or a response names, and all that no user has named comes from here.
//! Retention and expiry propose; [`is_redundant`] decides.

use crate::volume_jobs::former_data::Lineage;
use crate::volume_jobs::{History, Present, Settings, group};
use weft_proto::NodeId;
use weft_proto::object::{BackupRecord, KEEP_RETIRED, SpareCopy, SpareRole};
use weft_proto::spec::Retention;
use weft_proto::time::Timestamp;

/// A backup, a spare copy, or the volume itself.
#[derive(Clone, Copy, Debug)]
struct Held {
    data: Lineage,
    at: Timestamp,
}

/// The one rule: a copy may go only if a later one of the same data is `intact`.
fn is_redundant(copy: Held, intact: impl IntoIterator<Item = Held>) -> bool {
    intact.into_iter().any(|other| other.data == copy.data && other.at > copy.at)
}

/// Returns the backups in a repository that have expired. Those of another cluster never do.
pub(super) fn expired_backups<'a>(
    keep: Retention,
    present: &Present,
    backups: &'a [BackupRecord],
) -> Vec<&'a BackupRecord> {
    let own = || backups.iter().filter(|backup| !backup.foreign);
    let held = |it: &BackupRecord| Held { data: present.lineage(it.data, it.at), at: it.at };
    let kept = keep.keep(&own().map(|backup| backup.at).collect());
    own()
        .filter(|it| !kept.contains(&it.at) && is_redundant(held(it), own().rev().map(held)))
        .collect()
}

/// Lists the spare copies of a volume that are no longer needed, with their nodes: standbys that it
/// does not want or has a newer one of, and what moves have left.
pub(super) fn needless_spares<'a>(
    history: &History<'a>,
    name: &str,
    now: Timestamp,
) -> Vec<(NodeId, &'a SpareCopy)> {
    let (state, spares) = (history.state, history.spares(name));
    if spares.iter().all(|(_, spare)| spare.role == SpareRole::Diverged) {
        return Vec::new();
    }
    let home = group::only_copy(state, name).and_then(|copy| group::readable(state, name, copy));
    let Some(home) = home.ok().filter(|id| state.node(*id).is_some_and(|it| group::responds(it)))
    else {
        return Vec::new();
    };
    let wants_standby = || {
        let mut together = group::on_node(state, name, home).into_iter();
        together.any(|name| Settings::of(state, &name).map_or(true, |it| it.standby.is_some()))
    };
    let is_unwanted = |node: NodeId, spare: &SpareCopy| match spare.role {
        SpareRole::Standby => history.standby(name) > Some(spare.at) || !wants_standby(),
        SpareRole::Retired => {
            let is_later = |other: &SpareCopy| other.role == spare.role && other.at > spare.at;
            now.since(spare.at) > KEEP_RETIRED
                || spares.iter().any(|(place, other)| *place == node && is_later(other))
        }
        SpareRole::Diverged => false,
    };
    let present = Present::of(state, name);
    let volume = Held { data: Lineage::Present, at: Timestamp::from_millis(i64::MAX) };
    let held =
        |spare: &SpareCopy| Held { data: present.lineage(spare.data, spare.at), at: spare.at };
    let is_needless = |(node, spare): &(NodeId, &SpareCopy)| {
        is_unwanted(*node, spare) && is_redundant(held(spare), [volume])
    };
    spares.iter().copied().filter(is_needless).collect()
}
