//! Checks that the node of a task that has not started yet is still the right one for its data.

use crate::shared_network;
use crate::store::State;
use crate::volumes::scheduling_table::VolumeTable;
use crate::volumes::{is_replicated, mounts_volume};
use weft_proto::NodeId;
use weft_proto::object::{SpareRole, Task};
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

/// Returns why a task that has a node, and does not run yet, has to be scheduled again: the data
/// there is lost or has left, or the task that it replaces has written some elsewhere.
pub fn misplaced(state: &State, task: &Task) -> Option<String> {
    let node = state.node(task.node?)?;
    // Comparing all nodes' copies is too slow for every task that starts.
    let lost = || node.description.data.copies.values().any(|copy| copy.content.is_lost());
    let moved = || {
        node.description
            .data
            .spares
            .iter()
            .any(|it| it.role != SpareRole::Standby && mounts_volume(state, task, &it.volume))
    };
    let suspect =
        task.status.state < TaskState::Running && (task.replaces.is_some() || lost() || moved());
    // The scheduler sends it to the empty copy that another service runs on, and would do so again.
    let joins_sharer = || {
        let own = task.data_mounts(None);
        let shares = |other: &Task| {
            other.service != task.service
                && other.is_running()
                && other
                    .data_mounts(None)
                    .iter()
                    .any(|it| own.iter().any(|own| own.source == it.source))
        };
        task.replaces.is_none()
            && state.tasks_of_node(node.id).any(|it| shares(it))
            && may_start(state, task)
    };
    (suspect && !is_allowed(state, task, true) && !joins_sharer())
        .then(|| "its node does not have its current data".to_owned())
}

/// Checks whether a prepared replacement may start, now that its predecessor has stopped. If that
/// ran on another node with an empty volume, it may have written to it as it stopped, so its node
/// has to report first.
pub fn may_start(state: &State, task: &Task) -> bool {
    is_allowed(state, task, false)
}

fn is_allowed(state: &State, task: &Task, tentative: bool) -> bool {
    let joiners = shared_network::planned_joiners(state, task);
    let mut all = joiners.iter().chain([task]);
    task.node.is_none_or(|node| all.all(|task| data_allows(state, task, node, tentative)))
}

fn data_allows(state: &State, task: &Task, node: NodeId, tentative: bool) -> bool {
    let may_have_data = task.spec.image.is_some() || !task.spec.mounts.is_empty();
    // Others would get the same node again, which then makes them wait.
    if !may_have_data || !is_replicated(state, task) {
        return true;
    }
    let table = VolumeTable::new(state);
    // The time only appears in messages.
    let home = table.home_by_copies(task, tentative, Timestamp::default());
    home.is_ok_and(|home| home.allows(node))
        && (tentative || table.check_shared_storage(task).is_ok())
}
