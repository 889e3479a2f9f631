//! Finds out afterwards whether an update that was to start first has stopped a task first.
//!
//! What is said before an update is only a forecast: a node may find other files just before the new task
//! starts, and the scheduler may find no room beside the old one.

use crate::orchestrator::replacement_order::{exclusive_data, stops_first_note};
use crate::orchestrator::slot_history::SlotHistory;
use crate::store::State;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

const NO_OVERLAP_NOTE: &str = "stopping first, since the new task could not run beside the old one";

/// Says why a slot's old task has stopped before its new one ran, in the update that began at `since`.
pub(super) fn note(state: &State, history: &SlotHistory, since: Timestamp) -> Option<String> {
    let new = history.wanted().rfind(|task| task.is_running())?;
    let old = history.tasks.iter().rfind(|task| {
        task.spec != new.spec
            && task.status.state == TaskState::Shutdown
            && task.may_have_run()
            && task.status.at >= since
    })?;
    if old.status.at > new.status.at {
        return None;
    }
    match exclusive_data(state, old, new) {
        Some(data) => Some(stops_first_note(&data)),
        // Within one instant, the times do not tell the order.
        None => (old.status.at < new.status.at).then(|| NO_OVERLAP_NOTE.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{TaskFixture, node, service, state, task, volume_mount};
    use std::sync::Arc;
    use weft_proto::spec::Mount;
    use weft_proto::task_state::DesiredState;

    /// Returns the note of an update that began at 1000 ms, and whose new task runs since 5000 ms.
    fn note_for(mounts: &[Mount], old_stopped_at: i64) -> Option<String> {
        let mut web = service(1, 1);
        web.spec.task.mounts = mounts.to_vec();
        let old = task(1, &web).state(TaskState::Shutdown).desired(DesiredState::Shutdown);
        web.spec.task.force_update += 1;
        let new = task(2, &web).state(TaskState::Running).at(5000);
        let history = SlotHistory { tasks: vec![Arc::new(old.at(old_stopped_at)), Arc::new(new)] };
        note(&state(vec![node(1).into()]), &history, Timestamp::from_millis(1000))
    }

    #[test]
    fn only_a_task_that_has_stopped_before_its_replacement_ran_is_noted() {
        let data = [volume_mount("up", "/up")];
        assert!(note_for(&data, 4000).unwrap().contains("volume up"));
        assert_eq!(note_for(&[], 4000).as_deref(), Some(NO_OVERLAP_NOTE));
        assert_eq!(note_for(&data, 6000), None, "they have overlapped");
        assert_eq!(note_for(&data, 500), None, "an earlier update has stopped it");
    }
}
