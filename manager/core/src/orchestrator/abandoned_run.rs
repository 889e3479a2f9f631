//! Finds the jobs of `weft run` that their clients did not remove, because they were killed or cut
//! off. A task that has a node needs no timer here: the node ends it if it has no client.

use crate::orchestrator::plan_builder::PlanBuilder;
use std::time::Duration;
use weft_proto::object::Service;

/// How long a client has to read why its task failed.
const KEEP_ENDED: Duration = Duration::from_secs(60);
/// How long a job waits for a node. Whether its client still waits too is not known.
const KEEP_UNPLACED: Duration = Duration::from_secs(60 * 60);

/// Returns true if a service is such a job, and it is time to remove it.
pub(super) fn is_due(builder: &mut PlanBuilder<'_>, service: &Service) -> bool {
    if service.spec.task.options.attached.is_none() || !service.spec.mode.is_job() {
        return false;
    }
    let newest = builder.state.tasks_of_service(service.id).max_by_key(|task| task.meta.created_at);
    let due = match newest {
        Some(task) if task.status.state.is_terminal() => {
            task.meta.updated_at.max(task.status.at).after(KEEP_ENDED)
        }
        Some(task) if task.node.is_some() => return false,
        Some(task) => task.meta.created_at.after(KEEP_UNPLACED),
        None => service.meta.created_at.after(KEEP_UNPLACED),
    };
    builder.is_due(due)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{TaskFixture, node, service, state, task, task_id};
    use crate::orchestrator::plan;
    use weft_proto::access::AttachedStreams;
    use weft_proto::command::Change;
    use weft_proto::object::{ObjectKey, Task};
    use weft_proto::spec::Mode;
    use weft_proto::task_state::TaskState;

    #[test]
    fn the_job_of_a_vanished_client_is_removed_unless_its_task_runs() {
        let mut job = service(1, 1);
        job.spec.mode = Mode::ReplicatedJob { completions: 1, max_concurrent: 0 };
        job.spec.task.options.attached = Some(AttachedStreams::default());
        let removed = |job: &Service, task: Task, after: Duration| {
            let state = state(vec![node(1).into(), job.clone().into(), task.into()]);
            let stored = state.task(task_id(1)).unwrap();
            let now = stored.meta.updated_at.max(stored.status.at).after(after);
            let of_job = ObjectKey::Service(job.id);
            let changes = plan(&state, now, &mut || task_id(9)).changes;
            changes.iter().any(|it| matches!(it, Change::Delete { key, .. } if *key == of_job))
        };
        let placed = |state| task(1, &job).on(&node(1)).state(state);
        assert!(!removed(&job, placed(TaskState::Failed), KEEP_ENDED / 2));
        assert!(removed(&job, placed(TaskState::Failed), KEEP_ENDED));
        assert!(!removed(&job, placed(TaskState::Running), KEEP_UNPLACED * 24));
        assert!(!removed(&job, task(1, &job), KEEP_ENDED));
        assert!(removed(&job, task(1, &job), KEEP_UNPLACED));
        let mut detached = job.clone();
        detached.spec.task.options.attached = None;
        assert!(!removed(&detached, placed(TaskState::Failed), KEEP_UNPLACED));
    }
}
