//! Decides whether a task has to wait for another one, so that a replica's data never has two
//! writers. Pure.
//!
//! Managers do not start a task while its predecessor runs. But they may have given up on that one
//! while its node was cut off, or know nothing of it because its service was removed.

use std::collections::BTreeSet;
use weft_proto::object::Task;
use weft_proto::spec::DataSource;

/// A task that runs, or is about to.
#[derive(Clone, Copy, Debug)]
pub(super) struct Writer<'a> {
    /// `None` if the managers no longer know it.
    pub(super) task: Option<&'a Task>,
    /// What it can write to; `None` if that is not known, which may be anything.
    pub(super) sources: Option<&'a BTreeSet<DataSource>>,
}

/// Returns the source for which `task`, which writes to `sources`, has to wait for `other`.
pub(super) fn conflict<'a>(
    task: &Task,
    sources: &'a BTreeSet<DataSource>,
    other: Writer<'_>,
) -> Option<&'a DataSource> {
    let waits = other.task.is_none_or(|other| {
        if other.service == task.service {
            other.slot == task.slot && (other.iteration == task.iteration || !other.is_wanted())
        } else {
            // Services that run side by side share their data on purpose. One that is stopping may
            // be this one under its former name.
            !other.is_wanted()
        }
    });
    let shared = |source: &&DataSource| other.sources.is_none_or(|other| other.contains(source));
    sources.iter().filter(|_| waits).find(shared)
}

/// Checks whether a task is to run, and is none of a job.
pub(super) fn is_replica(task: &Task) -> bool {
    task.is_wanted() && task.iteration == 0
}

/// Checks whether the managers want `old` to serve until `new` does. One that they have given up is not.
pub(super) fn is_predecessor(old: &Task, new: &Task) -> bool {
    old.id != new.id && (old.service, old.slot) == (new.service, new.slot) && is_replica(old)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use weft_proto::ServiceId;
    use weft_proto::task_state::DesiredState;

    #[test]
    fn a_task_waits_for_its_own_replica_and_for_stopping_services() {
        let new = Task { slot: 1, ..fixture::task(1) };
        let [db, cache] = ["db", "cache"].map(|name| BTreeSet::from([name.parse().unwrap()]));
        let waits =
            |task: Option<&Task>, sources| conflict(&new, &db, Writer { task, sources }).is_some();
        let old = Task { slot: 1, ..fixture::task(2) };
        let sibling = Task { slot: 2, desired: DesiredState::Shutdown, ..old.clone() };
        let neighbor = Task { service: ServiceId::from_entropy(99), ..old.clone() };
        let removed = Task { desired: DesiredState::Remove, ..neighbor.clone() };
        assert!(waits(Some(&old), Some(&db)) && waits(Some(&removed), Some(&db)));
        assert!(!waits(Some(&sibling), Some(&db)) && !waits(Some(&neighbor), Some(&db)));
        assert!(!waits(Some(&old), Some(&cache)) && !waits(None, Some(&cache)));
        assert!(waits(None, None));
    }
}
