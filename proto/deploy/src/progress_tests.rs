use super::{Goal, Progress};
use weft_proto::fixture::web::{service, task};
use weft_proto::object::{
    JobRun, RunRecord, RunResult, RunTrigger, Service, Task, UpdateState, UpdateStatus,
};
use weft_proto::reason::TaskReason;
use weft_proto::spec::{Mode, RestartCondition};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;
use weft_proto::wire;

fn evaluate(service: &Service, tasks: &[Task]) -> Progress {
    super::evaluate(service, tasks, &Goal::of(service))
}

fn failed(service: &Service, number: u32, error: &str) -> Task {
    let mut task = task(service, 1, number, TaskState::Failed);
    task.status.error = error.to_owned();
    task
}

#[test]
fn a_service_is_complete_when_the_desired_tasks_are_running() {
    let service = service(2);
    let one = task(&service, 1, 1, TaskState::Running);
    let two = task(&service, 2, 2, TaskState::Running);
    assert!(!evaluate(&service, &[]).is_complete());
    assert!(!evaluate(&service, std::slice::from_ref(&one)).is_complete());
    let both = evaluate(&service, &[one, two]);
    assert!(both.is_complete());
    assert_eq!(both.line(), "2/2 tasks running");
}

#[test]
fn the_reason_for_a_pending_task_is_shown() {
    let service = service(1);
    let mut pending = task(&service, 1, 1, TaskState::Pending);
    pending.status.message = "no node has 64 MiB free (3 nodes)".to_owned();
    let progress = evaluate(&service, &[pending]);
    assert_eq!(progress.line(), "0/1 tasks running; web.1: no node has 64 MiB free (3 nodes)");
    assert_eq!(progress.failure, None);
}

#[test]
fn a_stopped_container_does_not_count_as_running() {
    let service = service(1);
    let mut held = task(&service, 1, 1, TaskState::Running);
    held.status.set_message(TaskReason::Stopped.with("stopped"));
    let progress = evaluate(&service, &[held]);
    assert!(!progress.is_complete());
    assert_eq!(progress.line(), "0/1 tasks running; web.1: stopped");
}

#[test]
fn an_update_that_waits_for_a_stopped_container_says_how_to_go_on_and_does_not_time_out() {
    let mut service = service(1);
    let mut held = task(&service, 1, 1, TaskState::Running);
    held.status.set_message(TaskReason::Stopped.with("stopped"));
    service.spec.task.command = vec!["v2".to_owned()];
    let tasks = [held];
    assert_eq!(
        evaluate(&service, &tasks).line(),
        "0/1 tasks running; waiting for web.1: stopped; \"weft service restart web\" goes on at once"
    );
    let much_later = Timestamp::from_millis(i64::MAX);
    assert!(crate::replica::is_working(&tasks, service.meta.updated_at, much_later));
}

#[test]
fn many_reasons_are_truncated() {
    let service = service(5);
    let tasks: Vec<Task> =
        (1..=5).map(|slot| task(&service, slot, slot, TaskState::Preparing)).collect();
    assert_eq!(
        evaluate(&service, &tasks).reasons(),
        "web.1: preparing; web.2: preparing; web.3: preparing; and 2 more"
    );
}

#[test]
fn outdated_tasks_must_stop_first() {
    let mut service = service(2);
    let old = task(&service, 1, 1, TaskState::Running);
    service.spec.task.force_update = 1;
    let new = task(&service, 2, 2, TaskState::Running);
    let progress = evaluate(&service, &[old, new]);
    assert!(!progress.is_complete());
    assert_eq!(progress.line(), "2/2 tasks running, 1 updated");
}

#[test]
fn an_update_counts_tasks_that_still_serve() {
    let mut service = service(3);
    let old = |slot| task(&service, slot, slot, TaskState::Running);
    let mut tasks = [1, 2, 3].map(old);
    service.spec.task.force_update = 1;
    let line = |tasks: &[Task]| evaluate(&service, tasks).line();
    assert_eq!(line(&tasks), "3/3 tasks running, 0 updated");
    tasks[0].desired = DesiredState::Shutdown;
    assert_eq!(line(&tasks), "2/3 tasks running, 0 updated");
    tasks[0] = task(&service, 1, 4, TaskState::Running);
    assert_eq!(line(&tasks), "3/3 tasks running, 1 updated");
}

#[test]
fn a_port_without_a_listener_causes_a_warning() {
    let service = service(1);
    let mut mute = task(&service, 1, 1, TaskState::Running);
    mute.status.set_message(
        weft_proto::reason::TaskReason::NotListening
            .with("running, though nothing in it listens on port 80/tcp"),
    );
    let progress = evaluate(&service, std::slice::from_ref(&mute));
    assert!(progress.is_complete());
    let warning = "web.1 runs, though nothing in it listens on port 80/tcp";
    assert_eq!(
        progress.warnings,
        [format!("{warning}: it may still be starting; if not, check the port")]
    );
    mute.status.listens_elsewhere = true;
    assert_eq!(
        evaluate(&service, std::slice::from_ref(&mute)).warnings,
        [format!("{warning}: check the target port that the service publishes")]
    );
    mute.status.set_message("running");
    assert!(evaluate(&service, &[mute]).warnings.is_empty());
}

#[test]
fn a_task_that_moves_is_waited_for() {
    let service = service(1);
    let mut moves = task(&service, 1, 1, TaskState::Running);
    moves.moving = true;
    let elsewhere = task(&service, 1, 2, TaskState::Running);
    assert!(!evaluate(&service, &[moves.clone(), elsewhere.clone()]).is_complete());
    moves.status.state = TaskState::Shutdown;
    moves.desired = DesiredState::Shutdown;
    assert!(evaluate(&service, &[moves, elsewhere]).is_complete());
}

#[test]
fn a_scale_down_is_complete_when_surplus_tasks_have_stopped() {
    let service = service(1);
    let stays = task(&service, 1, 1, TaskState::Running);
    let mut leaves = task(&service, 2, 2, TaskState::Running);
    assert!(!evaluate(&service, &[stays.clone(), leaves.clone()]).is_complete());
    leaves.desired = DesiredState::Remove;
    assert!(!evaluate(&service, &[stays.clone(), leaves.clone()]).is_complete());
    leaves.status.state = TaskState::Shutdown;
    assert!(evaluate(&service, &[stays, leaves]).is_complete());
}

#[test]
fn a_slot_that_fails_three_times_reports_its_last_error() {
    let service = service(1);
    let mut tasks =
        vec![failed(&service, 1, "first"), failed(&service, 2, "exec nope: no such file")];
    let twice = evaluate(&service, &tasks);
    assert_eq!(twice.failure, None);
    assert_eq!(twice.line(), "0/1 tasks running; web.1: exec nope: no such file");
    tasks.push(failed(&service, 3, "exec nope: still no such file"));
    let expected = "web.1 ended 3 times: exec nope: still no such file";
    assert_eq!(evaluate(&service, &tasks).failure.as_deref(), Some(expected));
    // Also while its replacement is starting.
    tasks.push(task(&service, 1, 4, TaskState::Starting));
    assert_eq!(evaluate(&service, &tasks).failure.as_deref(), Some(expected));
}

#[test]
fn a_failed_task_that_is_not_replaced_fails_immediately() {
    let mut service = service(1);
    service.spec.task.restart.condition = RestartCondition::None;
    let mut ended = task(&service, 1, 1, TaskState::Failed);
    ended.status.exit_code = Some(3);
    assert_eq!(
        evaluate(&service, &[ended]).failure.as_deref(),
        Some("web.1 ended once: exit code 3")
    );
}

#[test]
fn failures_before_the_change_do_not_count() {
    let service = service(1);
    let tasks: Vec<Task> = (1..=3)
        .map(|number| {
            let mut task = failed(&service, number, "old");
            task.meta.created_at = Timestamp::from_millis(i64::from(number));
            task
        })
        .collect();
    let progress = evaluate(&service, &tasks);
    assert_eq!((progress.failure, progress.reasons.len()), (None, 0));
}

#[test]
fn a_completed_task_counts_if_it_is_not_restarted() {
    let mut service = service(1);
    let complete = |service: &Service, number| task(service, 1, number, TaskState::Complete);
    let again: Vec<Task> = (1..=3).map(|n| complete(&service, n)).collect();
    assert!(evaluate(&service, &again).failure.is_some_and(|why| why.contains("ended 3 times")));
    service.spec.task.restart.condition = RestartCondition::OnFailure;
    let done = evaluate(&service, &[complete(&service, 1)]);
    assert!(done.is_complete() && done.failure.is_none());
}

#[test]
fn a_service_without_replicas_is_complete_without_tasks() {
    let service = service(0);
    let none = evaluate(&service, &[]);
    assert!(none.is_complete());
    assert_eq!(none.line(), "all tasks stopped");
    let mut leaves = task(&service, 1, 1, TaskState::Running);
    leaves.desired = DesiredState::Remove;
    assert_eq!(evaluate(&service, &[leaves]).line(), "1 task stopping");
}

#[test]
fn surplus_tasks_are_reported_before_a_manager_stops_them() {
    let three = service(3);
    let tasks: Vec<Task> = (1..=3).map(|n| task(&three, n, n, TaskState::Running)).collect();
    let less = evaluate(&service(1), &tasks);
    assert_eq!(less.line(), "1/1 tasks running, 2 stopping");
    assert!(!less.is_complete());
}

fn service_in_update(state: UpdateState, message: &str) -> Service {
    let mut service = service(1);
    service.update = Some(UpdateStatus {
        state,
        started: Timestamp::default(),
        ended: None,
        message: message.to_owned(),
        restart_from: None,
        automatic: false,
        forced: false,
        shortage: 0,
        superseded: false,
    });
    service
}

#[test]
fn what_managers_note_about_a_completed_update_is_told_to_whoever_waits_for_it() {
    let asked = Goal::of(&service_in_update(UpdateState::Updating, ""));
    let warnings = |message: &str, goal: &Goal| {
        let service = service_in_update(UpdateState::Completed, message);
        super::evaluate(&service, &[task(&service, 1, 1, TaskState::Running)], goal).warnings
    };
    assert_eq!(warnings("stopping first", &asked), ["web was updated: stopping first"]);
    assert!(warnings("", &asked).is_empty());
    assert!(warnings("stopping first", &Goal { update: None, ..asked }).is_empty());
}

#[test]
fn a_rolling_update_is_complete_when_the_managers_report_it() {
    let asked = Goal::of(&service_in_update(UpdateState::Updating, ""));
    let evaluate = |state, message: &str| {
        let service = service_in_update(state, message);
        let runs = task(&service, 1, 1, TaskState::Running);
        super::evaluate(&service, &[runs], &asked)
    };
    let watched = evaluate(UpdateState::Updating, "waiting for web.2: no suitable node");
    assert!(!watched.is_complete());
    assert_eq!(watched.line(), "1/1 tasks running; updating: waiting for web.2: no suitable node");
    assert!(evaluate(UpdateState::Completed, "").is_complete());
    let failure = |state| evaluate(state, "1 of 1 tasks failed").failure.unwrap();
    assert_eq!(failure(UpdateState::Paused), "the update is paused: 1 of 1 tasks failed");
    assert_eq!(
        failure(UpdateState::RollbackCompleted),
        "the update was rolled back: 1 of 1 tasks failed"
    );
    let back = evaluate(UpdateState::RollingBack, "1 of 1 tasks failed");
    assert!(!back.is_complete() && back.failure.is_none());
}

#[test]
fn a_paused_update_says_that_old_tasks_keep_running() {
    let asked = Goal::of(&service_in_update(UpdateState::Updating, ""));
    let mut service = service_in_update(UpdateState::Paused, "no such image");
    let old = task(&service, 1, 1, TaskState::Running);
    service.spec.task.force_update += 1;
    let failure = super::evaluate(&service, &[old], &asked).failure.unwrap();
    assert_eq!(failure, "the update is paused: no such image; 1 old task keeps running");
}

#[test]
fn a_requested_rollback_is_waited_for() {
    let asked = Goal::of(&service_in_update(UpdateState::RollingBack, "requested by a user"));
    let service = service_in_update(UpdateState::RollbackCompleted, "requested by a user");
    let runs = task(&service, 1, 1, TaskState::Running);
    assert!(super::evaluate(&service, &[runs], &asked).is_complete());
    // A change without a rolling update does not wait for an update that was paused earlier.
    let paused = service_in_update(UpdateState::Paused, "");
    assert_eq!(Goal::of(&paused).update, None);
}

#[test]
fn a_job_is_complete_when_all_its_slots_are() {
    let mut job = service(2);
    job.spec.mode = Mode::ReplicatedJob { completions: 2, max_concurrent: 0 };
    job.spec.task.restart.condition = RestartCondition::OnFailure;
    job.run = Some(JobRun::new(2));
    let at = |slot, number, iteration, state| {
        let mut task = task(&job, slot, number, state);
        task.iteration = iteration;
        task
    };
    let mut tasks = vec![
        at(1, 1, 1, TaskState::Complete),
        at(2, 2, 1, TaskState::Complete),
        at(1, 3, 2, TaskState::Complete),
        at(2, 4, 2, TaskState::Running),
    ];
    let half = evaluate(&job, &tasks);
    assert!(!half.is_complete());
    assert_eq!(half.line(), "1/2 tasks completed");
    tasks[3].status.state = TaskState::Complete;
    assert!(evaluate(&job, &tasks).is_complete());
}

#[test]
fn a_job_that_waits_for_its_next_time_is_not_waited_for() {
    let mut job = service(3);
    job.spec.mode = Mode::ReplicatedJob { completions: 3, max_concurrent: 0 };
    let run = JobRun::new(1);
    job.run = Some(JobRun { closed: true, ..run });
    let mut done = task(&job, 1, 1, TaskState::Complete);
    let mut gave_up = task(&job, 2, 2, TaskState::Failed);
    (done.iteration, gave_up.iteration) = (1, 1);
    let progress = evaluate(&job, &[done, gave_up]);
    assert!(progress.is_complete() && progress.failure.is_none());
}

#[test]
fn a_scheduled_run_counts_only_for_the_command_that_has_started_it() {
    let mut job = service(1);
    job.spec.mode = Mode::ReplicatedJob { completions: 1, max_concurrent: 0 };
    job.spec.task.restart.condition = RestartCondition::None;
    job.spec.schedule = Some("0 3 * * *".parse().unwrap());
    let forced = JobRun::new(2);
    for state in [TaskState::Pending, TaskState::Running, TaskState::Failed] {
        let tasks = [Task { iteration: 2, ..task(&job, 1, 1, state) }];
        job.run = Some(JobRun { started: Timestamp::from_millis(1), ..forced });
        let foreign = evaluate(&job, &tasks);
        assert!(foreign.is_converged() && foreign.failure.is_none(), "{foreign:?}");
        assert_eq!(foreign.line(), "its next scheduled run gets this version");

        job.run = Some(forced);
        let own = evaluate(&job, &tasks);
        assert!(!own.is_complete());
        assert_eq!(own.failure.is_some(), state == TaskState::Failed);
    }
}

#[test]
fn a_run_that_is_closed_at_its_time_limit_fails_the_command_that_has_started_it() {
    let mut job = service(1);
    job.spec.mode = Mode::GlobalJob;
    job.spec.schedule = Some("0 3 * * *".parse().unwrap());
    let started = Timestamp::from_millis(1);
    job.run = Some(JobRun { started, closed: true, ..JobRun::new(2) });
    let goal = Goal { wanted: 2, started_run: true, ..Goal::of(&job) };
    let done = [Task { iteration: 2, ..task(&job, 1, 1, TaskState::Complete) }];
    let mut fails = |result, tasks: &[Task]| {
        job.runs = vec![RunRecord { result, ..RunRecord::new(2, RunTrigger::Manual, started) }];
        super::evaluate(&job, tasks, &goal).failure.is_some()
    };
    assert!(fails(RunResult::Incomplete, &[]), "it ran on no node");
    assert!(fails(RunResult::TimedOut, &done));
    assert!(!fails(RunResult::Incomplete, &done), "the other node was away");
    assert!(!fails(RunResult::Succeeded, &done));
}

#[test]
fn only_new_tasks_without_a_readiness_signal_are_monitored() {
    let unproven = |service: &Service, tasks: &[Task]| evaluate(service, tasks).unproven.len();
    let published = service(2);
    let mut plain = published.clone();
    plain.spec.ports.clear();
    let new = task(&plain, 2, 2, TaskState::Running);
    let mut old = task(&plain, 1, 1, TaskState::Running);
    old.meta.created_at = Timestamp::from_millis(1);
    let tasks = [old, new];
    assert_eq!(unproven(&published, &tasks), 0, "they listen");
    assert_eq!(unproven(&plain, &tasks), 1);
    let started = evaluate(&plain, &tasks).unproven.into_values().next();
    assert_eq!(started, Some(tasks[1].status.at));
    plain.update = service_in_update(UpdateState::Completed, "").update;
    let asked = Goal::of(&service_in_update(UpdateState::Updating, ""));
    let monitored = super::evaluate(&plain, &tasks, &asked);
    assert!(monitored.unproven.is_empty(), "the managers did it");
}

#[test]
fn a_service_has_converged_when_every_node_is_programmed() {
    let behind = |names: &[&str]| Progress {
        total: 0,
        unprogrammed: names.iter().map(|name| (*name).to_owned()).collect(),
        ..Progress::default()
    };
    assert!(behind(&[]).is_converged());
    let one = behind(&["n3"]);
    assert!(one.is_complete() && !one.is_converged());
    assert!(one.line().ends_with("; load balancing not updated yet on n3"), "{}", one.line());
    let two = behind(&["n3", "n4"]).line();
    assert!(two.ends_with("; load balancing not updated yet on n3 and n4"), "{two}");
    let more = behind(&["n3", "n4", "n5"]).line();
    assert!(more.ends_with("; load balancing not updated yet on n3 and 2 other nodes"), "{more}");
}

#[test]
fn a_global_job_is_not_complete_before_its_run_has_started() {
    let mut job = service(1);
    job.spec.mode = Mode::GlobalJob;
    let run = |started| {
        let run = wire::JobRun { iteration: 1, started_ms: started, ..wire::JobRun::default() };
        Some(run.into())
    };
    for not_started in [None, run(0)] {
        job.run = not_started;
        let progress = evaluate(&job, &[]);
        assert!(!progress.is_complete());
        assert_eq!(progress.line(), "starting the run");
    }
    job.run = run(1);
    let failure = evaluate(&job, &[]).failure.unwrap();
    assert!(failure.starts_with("no task runs"), "no node takes part: {failure}");
}

#[test]
fn a_global_service_without_nodes_says_so_and_satisfies_no_dependency() {
    let mut service = service(1);
    service.spec.mode = Mode::Global;
    let alone = evaluate(&service, &[]);
    assert!(alone.is_complete() && alone.failure.is_none());
    assert!(alone.line().starts_with("no task runs"), "{}", alone.line());
    let awaited = Goal { is_dependency: true, ..Goal::of(&service) };
    assert!(super::evaluate(&service, &[], &awaited).failure.is_some());
}

#[test]
fn advice_names_logs_only_if_a_task_ran_and_never_removes_a_service_that_serves() {
    let new = service(1);
    let mut task = failed(&new, 1, "cannot pull");
    let advice = super::advice(&new, std::slice::from_ref(&task), &Goal::of(&new));
    assert!(advice.contains("service rm") && !advice.contains("service logs"), "{advice}");
    task.status.exit_code = Some(1);
    assert!(super::advice(&new, &[task], &Goal::of(&new)).contains("service logs"));

    let goal = Goal::of(&service_in_update(UpdateState::Updating, ""));
    let after = |state| super::advice(&service_in_update(state, ""), &[], &goal);
    assert!(after(UpdateState::Paused).ends_with("\"weft service rollback web\""));
    assert_eq!(after(UpdateState::RollbackCompleted), "change it with \"weft service update\"");
}

#[test]
fn a_task_that_ended_before_the_wait_and_is_not_restarted_ends_the_wait() {
    let mut service = service(1);
    service.spec.task.restart.condition = RestartCondition::None;
    let succeeded = task(&service, 1, 1, TaskState::Complete);
    let crashed = failed(&service, 1, "no database");
    service.meta.updated_at = Timestamp::from_millis(i64::MAX);
    assert!(evaluate(&service, &[succeeded]).is_complete());
    assert!(evaluate(&service, &[crashed]).failure.unwrap().contains("no database"));
}

#[test]
fn a_patient_wait_lasts_until_the_restart_policy_gives_up() {
    let mut service = service(1);
    service.spec.task.restart.condition = RestartCondition::OnFailure;
    service.spec.task.restart.max_attempts = 4;
    let goal = Goal { patient: true, ..Goal::of(&service) };
    let tasks: Vec<Task> = (1..=5).map(|number| failed(&service, number, "no database")).collect();
    assert_eq!(super::evaluate(&service, &tasks[..4], &goal).failure, None);
    assert!(super::evaluate(&service, &tasks, &goal).failure.is_some());
}
