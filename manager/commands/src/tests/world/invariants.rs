//! Checks what must hold after every commit.

use super::World;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use weft_core::store::{State, max_transaction_bytes};
use weft_proto::command::Change;
use weft_proto::convert::encode_changes;
use weft_proto::object::{NodeState, StackRelease, StoredFiles, Task};
use weft_proto::task_state::TaskState;
use weft_proto::{TaskId, wire};

/// Checks changes that must be committed together.
pub(super) fn check_size(state: &State, changes: &[Change]) {
    let size = encode_changes(changes).len();
    let limit = max_transaction_bytes(state, changes);
    assert!(size <= limit, "a transaction of {size} bytes does not fit into the log");
}

pub(super) fn check(world: &mut World, before: &State) {
    let after = world.view();
    let stranded = after.tasks().filter(|task| task.node.is_some() && !is_up(&after, task));
    world.stranded.extend(stranded.map(|task| task.id));
    check_one_writer(&after, &world.stranded);
    check_capacity(&after);
    check_joiners(&after);
    if !world.may_stop_early {
        check_prepared_before_stop(before, &after);
    }
    for release in after.releases().filter(|it| it.meta.version == after.revision()) {
        let written = with_changed_steps(before, release);
        let stored = StackRelease::try_from(wire::StackRelease::from(&written));
        assert_eq!(stored.unwrap(), written, "a release does not survive its encoding");
    }
}

/// Leaves out the steps that were checked before, which are most of those of a large stack.
fn with_changed_steps(before: &State, release: &StackRelease) -> StackRelease {
    let mut written = release.clone();
    let old = before.stack_release(release.id);
    if let Some(changed) = old.and_then(|old| release.steps().changed_since(old.steps())) {
        *written.steps_mut() = changed.into_iter().map(|(_, step)| step.clone()).collect();
    }
    written
}

pub(crate) fn is_up(state: &State, task: &Task) -> bool {
    task.node.and_then(|id| state.node(id)).is_some_and(|n| n.status.state == NodeState::Ready)
}

/// Returns the tasks that run, or that their agents may start at any moment.
fn started(state: &State) -> impl Iterator<Item = &Arc<Task>> {
    state.tasks().filter(|task| {
        (TaskState::Assigned..=TaskState::Running).contains(&task.status.state)
            && task.replaces.is_none()
            && is_up(state, task)
    })
}

/// The managers cannot wait for a task on a node that is down. If that returns, its agent stops the
/// task before it starts another one on the same data.
fn check_one_writer(state: &State, stranded: &BTreeSet<TaskId>) {
    let mut slots = BTreeMap::new();
    for task in started(state).filter(|task| !task.spec.mounts.is_empty()) {
        if stranded.contains(&task.id) && !task.is_wanted() {
            continue;
        }
        let Some(other) = slots.insert((task.service, task.slot), task) else { continue };
        assert!(share_uploads(state, other, task), "{} has two writers", task.name());
    }
}

/// Does not ask the rule that it checks.
fn share_uploads(state: &State, one: &Task, other: &Task) -> bool {
    let node = one.node.filter(|_| one.node == other.node).and_then(|id| state.node(id));
    let Some(node) = node else { return false };
    let has_label = [one, other].iter().any(|task| task.spec.overlap_targets().next().is_some());
    let mounts = [one.data_mounts(None), other.data_mounts(None)].concat();
    !mounts.is_empty()
        && mounts.iter().all(|mount| match node.description.data.stored_files.get(&mount.source) {
            Some(StoredFiles::Uploads) => true,
            Some(StoredFiles::Nothing | StoredFiles::TooMany | StoredFiles::Other(_)) => has_label,
            Some(StoredFiles::Database(_)) | None => false,
        })
}

fn check_joiners(state: &State) {
    for task in started(state).filter(|task| task.spec.options.network_owner.is_some()) {
        let owner = task.network_task.unwrap_or_else(|| panic!("{} has no owner", task.name()));
        let is_beside = state.task(owner).is_none_or(|owner| owner.node == task.node);
        assert!(is_beside, "{} is on another node than its owner", task.name());
    }
}

fn check_capacity(state: &State) {
    let (mut cpus, mut ports) = (BTreeMap::new(), BTreeSet::new());
    for task in started(state) {
        let node = state.node(task.node.unwrap()).unwrap();
        let reserved = cpus.entry(node.id).or_insert(0);
        *reserved += task.spec.reservations.nano_cpus;
        assert!(*reserved <= node.description.resources.nano_cpus, "CPUs are booked twice");
        for port in &task.spec.host_ports {
            assert!(ports.insert((node.id, port.published)), "a port is booked twice");
        }
    }
}

fn check_prepared_before_stop(before: &State, after: &State) {
    let serves = |task: &&Arc<Task>| task.is_wanted() && task.status.state == TaskState::Running;
    for old in before.tasks().filter(serves) {
        let updated = |task: &Arc<Task>| {
            let reasons = ["the service was updated", "the service was rolled back"];
            reasons.iter().any(|reason| task.status.message.starts_with(reason))
        };
        if after.task(old.id).is_some_and(updated) {
            let prepared = after.tasks_of_service(old.service).any(|new| {
                new.slot == old.slot && new.is_wanted() && new.status.state >= TaskState::Starting
            });
            assert!(prepared, "{} was stopped before its replacement was prepared", old.name());
        }
    }
}
