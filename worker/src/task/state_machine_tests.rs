use super::*;
use std::time::UNIX_EPOCH;
use weft_proto::task_state::TASK_STATES;
use weft_runtime::{Exit, ExitReason};

fn exited(reason: ExitReason) -> TaskObservation {
    TaskObservation::Exited(Exit { reason, oom_killed: false, at: UNIX_EPOCH })
}

fn running() -> TaskObservation {
    TaskObservation::Running { pid: 7, started_at: UNIX_EPOCH }
}

fn all_seen() -> Vec<Option<TaskObservation>> {
    vec![
        None,
        Some(TaskObservation::Prepared),
        Some(TaskObservation::Starting),
        Some(running()),
        Some(exited(ExitReason::Code(0))),
        Some(exited(ExitReason::Signal(9))),
        Some(exited(ExitReason::Lost("gone".into()))),
    ]
}

const DESIRED: [DesiredState; 3] =
    [DesiredState::Running, DesiredState::Shutdown, DesiredState::Remove];

struct World {
    task: Task,
    netns: Option<Result<PathBuf, String>>,
    seen: Option<TaskObservation>,
    network_timed_out: bool,
    busy: bool,
    pulls: bool,
    health: TaskHealth,
    drain_timed_out: bool,
}

impl World {
    fn new(reported: TaskState, desired: DesiredState, seen: Option<TaskObservation>) -> Self {
        let mut task = crate::fixture::task(1);
        task.status.state = reported;
        task.desired = desired;
        World {
            task,
            netns: Some(Ok("/ns".into())),
            seen,
            network_timed_out: false,
            busy: false,
            pulls: false,
            health: TaskHealth::Unchecked,
            drain_timed_out: true,
        }
    }

    fn next(&self) -> TaskStep {
        next_step(&self.view())
    }

    fn view(&self) -> TaskView<'_> {
        TaskView {
            sharing: Sharing::Free,
            vanished: false,
            exit_reported: false,
            held: false,
            abandoned: false,
            task: &self.task,
            reported: self.task.status.state,
            netns: self.netns.as_ref(),
            network_timed_out: self.network_timed_out,
            drain_timed_out: self.drain_timed_out,
            seen: self.seen.as_ref(),
            health: &self.health,
            ports_reported: true,
            busy: self.busy,
            pulls: self.pulls,
            failure: None,
            now: Timestamp::from_millis(1),
        }
    }

    /// Applies reports until there is another step.
    fn settle(mut self) -> (Vec<TaskState>, TaskStep) {
        let mut told = Vec::new();
        loop {
            match self.next() {
                TaskStep::Report(status) => {
                    told.push(status.state);
                    self.task.status = status;
                }
                step @ (TaskStep::Wait
                | TaskStep::Prepare(_)
                | TaskStep::Start(_)
                | TaskStep::Stop) => {
                    return (told, step);
                }
            }
        }
    }
}

#[test]
fn every_report_is_a_valid_transition_for_an_agent() {
    for state in TASK_STATES.into_iter().filter(|s| *s >= TaskState::Assigned) {
        for desired in DESIRED {
            for seen in all_seen() {
                let world = World::new(state, desired, seen.clone());
                if let TaskStep::Report(status) = world.next() {
                    assert!(
                        state.agent_may_report(status.state),
                        "{state} {desired} {seen:?} -> {}",
                        status.state
                    );
                }
            }
        }
    }
}

fn replacement(reported: TaskState, seen: Option<TaskObservation>) -> (Vec<TaskState>, TaskStep) {
    let mut world = World::new(reported, DesiredState::Running, seen);
    world.task.replaces = Some(crate::fixture::task_id(2));
    world.settle()
}

#[test]
fn a_replacement_is_prepared_and_does_not_run_while_it_waits() {
    assert_eq!(replacement(TaskState::Preparing, None), (vec![], TaskStep::Prepare("/ns".into())));
    let prepared = replacement(TaskState::Preparing, Some(TaskObservation::Prepared));
    assert_eq!(prepared, (vec![TaskState::Starting], TaskStep::Wait));
    assert_eq!(replacement(TaskState::Starting, Some(running())), (vec![], TaskStep::Stop));
}

#[test]
fn a_waiting_replacement_that_is_lost_has_not_failed() {
    let removed = exited(ExitReason::Lost("its container was removed".into()));
    for seen in [None, Some(removed), Some(exited(ExitReason::Rebooted))] {
        assert_eq!(replacement(TaskState::Starting, seen).0, [TaskState::Orphaned]);
    }
}

#[test]
fn a_terminated_task_is_never_started_again() {
    for state in TASK_STATES.into_iter().filter(|s| s.is_terminal()) {
        for desired in DESIRED {
            for seen in all_seen() {
                let alive = seen.as_ref().is_some_and(|seen| seen.exit().is_none());
                let (told, step) = World::new(state, desired, seen).settle();
                assert_eq!(told, []);
                assert_eq!(step, if alive { TaskStep::Stop } else { TaskStep::Wait });
            }
        }
    }
}

#[test]
fn a_task_that_should_end_is_stopped_and_then_reported_as_shut_down() {
    for desired in [DesiredState::Shutdown, DesiredState::Remove] {
        for state in
            TASK_STATES.into_iter().filter(|s| *s >= TaskState::Assigned && !s.is_terminal())
        {
            for seen in all_seen() {
                let alive = seen.as_ref().is_some_and(|seen| seen.exit().is_none());
                let outcome = World::new(state, desired, seen).settle();
                if alive {
                    assert_eq!(outcome, (vec![], TaskStep::Stop));
                } else {
                    assert_eq!(outcome, (vec![TaskState::Shutdown], TaskStep::Wait));
                }
            }
        }
    }
}

#[test]
fn a_new_task_is_accepted_prepared_and_started() {
    let (told, step) = World::new(TaskState::Assigned, DesiredState::Running, None).settle();
    assert_eq!(told, [TaskState::Accepted, TaskState::Preparing]);
    assert_eq!(step, TaskStep::Start("/ns".into()));
}

#[test]
fn a_task_waits_for_its_network() {
    let mut world = World::new(TaskState::Assigned, DesiredState::Running, None);
    world.netns = None;
    let (told, step) = world.settle();
    assert_eq!(told, [TaskState::Accepted, TaskState::Preparing]);
    assert_eq!(step, TaskStep::Wait);
}

#[test]
fn a_network_that_stays_broken_fails_the_task_with_its_reason() {
    let mut world = World::new(TaskState::Preparing, DesiredState::Running, None);
    world.netns = Some(Err("no bridge".into()));
    assert_eq!(world.next(), TaskStep::Wait);
    world.network_timed_out = true;
    let TaskStep::Report(status) = world.next() else {
        panic!("a report");
    };
    assert_eq!(status.state, TaskState::Failed);
    assert_eq!(status.error, "network: no bridge");
}

#[test]
fn a_broken_network_does_not_end_a_running_task() {
    let mut world = World::new(TaskState::Running, DesiredState::Running, Some(running()));
    world.netns = Some(Err("no bridge".into()));
    world.network_timed_out = true;
    assert_eq!(world.next(), TaskStep::Wait);
}

#[test]
fn a_started_task_unknown_to_the_runtime_was_lost_in_a_reboot() {
    for state in [TaskState::Starting, TaskState::Running] {
        let world = World::new(state, DesiredState::Running, None);
        let TaskStep::Report(status) = world.next() else {
            panic!("a report");
        };
        assert_eq!(status.state, TaskState::Orphaned);
        assert_eq!(status.error, "lost in a reboot of its node");
    }
}

#[test]
fn a_missing_task_is_not_lost_while_a_job_is_running() {
    for desired in DESIRED {
        let mut world = World::new(TaskState::Starting, desired, None);
        world.busy = true;
        assert_eq!(world.next(), TaskStep::Wait);
    }
}

#[test]
fn a_task_prepared_by_an_earlier_daemon_is_started() {
    let seen = Some(TaskObservation::Prepared);
    let (told, step) = World::new(TaskState::Preparing, DesiredState::Running, seen).settle();
    assert_eq!(told, [TaskState::Starting]);
    assert_eq!(step, TaskStep::Start("/ns".into()));
}

#[test]
fn running_is_reported_once_with_the_start_time() {
    let (told, step) =
        World::new(TaskState::Assigned, DesiredState::Running, Some(running())).settle();
    assert_eq!(told, [TaskState::Accepted, TaskState::Running]);
    assert_eq!(step, TaskStep::Wait);
}

#[test]
fn a_task_whose_image_is_being_pulled_is_stopped_at_once() {
    let mut world = World::new(TaskState::Preparing, DesiredState::Shutdown, None);
    world.busy = true;
    assert_eq!(world.next(), TaskStep::Wait);
    world.pulls = true;
    assert_eq!(world.next(), TaskStep::Stop);
}

#[test]
fn an_exit_is_complete_or_failed() {
    for (reason, state) in [
        (ExitReason::Code(0), TaskState::Complete),
        (ExitReason::Code(3), TaskState::Failed),
        (ExitReason::Signal(11), TaskState::Failed),
    ] {
        let seen = Some(exited(reason));
        let outcome = World::new(TaskState::Running, DesiredState::Running, seen).settle();
        assert_eq!(outcome, (vec![state], TaskStep::Wait));
    }
}

#[test]
fn a_task_with_a_health_check_runs_from_when_it_is_healthy() {
    let world = |health| {
        let mut world = World::new(TaskState::Assigned, DesiredState::Running, Some(running()));
        world.health = health;
        world.settle()
    };
    let accepted = [TaskState::Accepted, TaskState::Starting];
    assert_eq!(world(TaskHealth::Starting), (accepted.to_vec(), TaskStep::Wait));
    let (told, step) = world(TaskHealth::Healthy);
    assert_eq!(told, [TaskState::Accepted, TaskState::Running]);
    assert_eq!(step, TaskStep::Wait);
    let (told, step) = world(TaskHealth::Unhealthy("no".to_owned()));
    assert_eq!((told.as_slice(), step), (&accepted[..1], TaskStep::Stop));
}

#[test]
fn an_unhealthy_task_failed_whatever_code_it_ended_with() {
    let ended = Some(exited(ExitReason::Code(0)));
    let mut world = World::new(TaskState::Running, DesiredState::Running, ended);
    world.health = TaskHealth::Unhealthy("its check failed".to_owned());
    let TaskStep::Report(status) = world.next() else {
        panic!("nothing is told");
    };
    assert_eq!(status.state, TaskState::Failed);
    assert_eq!(status.error, "its check failed");
    // A task that is to be shut down was stopped for that reason.
    world.task.desired = DesiredState::Shutdown;
    assert!(
        matches!(world.next(), TaskStep::Report(status) if status.state == TaskState::Shutdown)
    );
}

#[test]
fn a_running_task_is_stopped_after_draining_or_its_timeout() {
    for desired in [DesiredState::Shutdown, DesiredState::Remove] {
        let mut world = World::new(TaskState::Running, desired, Some(running()));
        world.drain_timed_out = false;
        assert_eq!(world.next(), TaskStep::Wait);
        world.drain_timed_out = true;
        assert_eq!(world.next(), TaskStep::Stop, "nobody answers for ever");
        world.drain_timed_out = false;
        world.task.released = true;
        assert_eq!(world.next(), TaskStep::Stop);
    }
}

#[test]
fn a_task_that_never_took_traffic_is_stopped_at_once() {
    for (reported, seen) in [
        (TaskState::Starting, running()),
        (TaskState::Starting, TaskObservation::Starting),
        (TaskState::Preparing, TaskObservation::Prepared),
    ] {
        let mut world = World::new(reported, DesiredState::Shutdown, Some(seen));
        world.drain_timed_out = false;
        assert_eq!(world.next(), TaskStep::Stop, "{reported}");
    }
}

#[test]
fn a_task_that_is_slow_to_listen_is_reported_once() {
    let mut world = World::new(TaskState::Starting, DesiredState::Running, Some(running()));
    world.health = TaskHealth::SlowToListen("8000/tcp".to_owned());
    let TaskStep::Report(status) = next_step(&TaskView { ports_reported: false, ..world.view() })
    else {
        panic!("nothing was reported");
    };
    assert_eq!(status.state, TaskState::Starting);
    assert_eq!(status.message, "waiting until it listens on port 8000/tcp");
    let view = TaskView { ports_reported: true, ..world.view() };
    assert_eq!(next_step(&view), TaskStep::Wait);
}

#[test]
fn a_dead_process_is_reported_without_its_engine_and_ends_its_task_only_if_the_exit_code_decides_nothing()
 {
    let mut world = World::new(TaskState::Running, DesiredState::Running, Some(running()));
    let step = |world: &World, exit_reported| {
        next_step(&TaskView { vanished: true, exit_reported, ..world.view() })
    };
    assert!(matches!(step(&world, false), TaskStep::Report(it) if it.state == TaskState::Failed));

    let mut spec = weft_proto::spec::TaskSpec::clone(&world.task.spec);
    spec.restart.condition = RestartCondition::OnFailure;
    world.task.spec = spec.into();
    let TaskStep::Report(status) = step(&world, false) else { panic!("nothing was reported") };
    assert_eq!(
        (status.state, status.reason),
        (TaskState::Running, Some(TaskReason::ExitUnreported))
    );
    assert_eq!(step(&world, true), TaskStep::Wait);
}

#[test]
fn a_held_task_neither_starts_nor_fails_but_yields_to_the_cluster() {
    let held = |world: &World| next_step(&TaskView { held: true, ..world.view() });
    let mut world =
        World::new(TaskState::Starting, DesiredState::Running, Some(TaskObservation::Prepared));
    assert_eq!(held(&world), TaskStep::Wait);
    assert_eq!(world.next(), TaskStep::Start("/ns".into()));
    world.task.desired = DesiredState::Shutdown;
    assert_eq!(held(&world), TaskStep::Stop);

    let mut stopping = World::new(TaskState::Running, DesiredState::Running, Some(running()));
    stopping.health = TaskHealth::Unhealthy("it has closed its port".to_owned());
    assert_eq!(held(&stopping), TaskStep::Wait);
}

#[test]
fn a_container_that_was_stopped_by_hand_has_not_completed() {
    let expected =
        [(0, TaskState::Orphaned, Some(TaskReason::Stopped)), (1, TaskState::Failed, None)];
    for (iteration, state, reason) in expected {
        let seen = Some(exited(ExitReason::Stopped));
        let mut world = World::new(TaskState::Running, DesiredState::Running, seen);
        world.task.iteration = iteration;
        let TaskStep::Report(status) = world.next() else {
            panic!("its end is not reported");
        };
        assert_eq!((status.state, status.reason), (state, reason));
    }
}
