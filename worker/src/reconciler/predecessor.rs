//! Finds the task that a new one must wait for, so that a slot's volumes never have two writers.
//! Pure.
//!
//! Managers do not start a task while its predecessor is stopping. But they may have given up on
//! the predecessor because its node was partitioned, and that node may now be back with the task
//! still running.

use crate::desired::Desired;
use std::collections::BTreeMap;
use weft_proto::TaskId;
use weft_proto::object::Task;
use weft_proto::task_state::DesiredState;
use weft_runtime::TaskObservation;

/// Returns the name of a task that should stop, is still running, and previously had the slot of
/// `task`. A task that is no longer known is assumed to have had it. `seen` lists the runtime's
/// tasks, and is called only if needed.
pub(super) fn find(
    task: &Task,
    desired: &Desired,
    seen: impl Fn() -> BTreeMap<TaskId, TaskObservation>,
) -> Option<String> {
    // Images may declare volumes.
    if task.spec.mounts.is_empty() && task.spec.image.is_none() {
        return None;
    }
    seen().into_iter().filter(|(id, seen)| *id != task.id && seen.exit().is_none()).find_map(
        |(id, _)| match desired.tasks.get(&id) {
            None => Some(format!("task {}", id.short())),
            Some(other) => {
                let same = (other.service, other.slot) == (task.service, task.slot);
                (same && other.desired != DesiredState::Running)
                    .then(|| format!("the previous {}", other.name()))
            }
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use weft_proto::spec::{Image, TaskSpec};

    #[test]
    fn a_task_with_volumes_waits_for_its_predecessor() {
        let with_image = |n, slot| {
            let mut task = fixture::task(n);
            task.slot = slot;
            task.spec = TaskSpec::of_image(Image::of("db".parse().unwrap())).into();
            task
        };
        let (mut old, new, other) = (with_image(1, 1), with_image(2, 1), with_image(3, 3));
        let seen =
            || BTreeMap::from([1, 3].map(|n| (fixture::task_id(n), TaskObservation::Starting)));
        let found = |old: &Task| {
            let tasks = [old.clone(), new.clone(), other.clone()];
            find(&new, &fixture::desired(1, tasks), seen)
        };
        // An update that starts the new task first.
        assert_eq!(found(&old), None);
        old.desired = DesiredState::Shutdown;
        assert_eq!(found(&old).as_deref(), Some("the previous web.1"));
        let forgotten = fixture::desired(1, [new.clone(), other.clone()]);
        assert!(find(&new, &forgotten, seen).is_some());
        let plain = fixture::task(4);
        assert_eq!(find(&plain, &forgotten, seen), None);
    }
}
