//! The runs of scheduled jobs: when they start, their attempts and time limit, and their records.

use crate::orchestrator::tests::world::World;
use crate::{fixture, orchestrator};
use weft_proto::command::Change;
use weft_proto::object::{Cluster, RunRecord, RunResult, RunTrigger, Service};

/// Its first time is ten minutes after the start of the simulation.
const JOB: &str = "service tidy mode=replicated-job schedule=*/10_*_*_*_*";

fn world(commands: &[&str]) -> World {
    let mut world = World::new(false);
    world.act("node n1");
    act(&mut world, commands);
    world
}

fn act(world: &mut World, commands: &[&str]) {
    for command in commands {
        world.act(command);
    }
}

fn job(world: &World) -> &Service {
    world.state.service(fixture::service_id(1)).unwrap()
}

/// Returns the result and the attempts of each run.
fn results(world: &World) -> Vec<(RunResult, u32)> {
    job(world).runs.iter().map(|record| (record.result, record.attempts)).collect()
}

fn problems(world: &World) -> Vec<String> {
    let titles = fixture::reported_titles(&world.state, world.time());
    titles.into_iter().filter(|title| title.contains("tidy")).collect()
}

#[test]
fn nothing_but_its_time_starts_the_first_run() {
    for mode in ["replicated-job", "global-job"] {
        let create = format!("service tidy mode={mode} schedule=*/10_*_*_*_*");
        let changes = ["update tidy command=v2", "rollback tidy", "stop tidy", "start tidy"];
        let mut world = world(&["fate v1 completes after 1s", &create]);
        act(&mut world, &changes);
        act(&mut world, &["failover", "tick 9m"]);
        assert_eq!((world.tasks().len(), problems(&world).len()), (0, 0), "{mode}");
        assert_eq!(orchestrator::count(&world.state, job(&world)).wanted, 0, "{mode}");
        world.act("tick 2m");
        assert_eq!(results(&world), [(RunResult::Succeeded, 1)], "{mode}");
        let record = &job(&world).runs[0];
        assert_eq!((record.number, record.trigger), (1, RunTrigger::Schedule));
        assert_eq!(record.ended.unwrap().since(record.started).as_secs(), 1);
        assert_eq!(record.tasks, [world.tasks()[0].id]);
    }
}

#[test]
fn a_job_that_loses_its_schedule_before_its_first_run_waits_until_it_is_scaled() {
    let mut world = world(&[JOB, "update tidy schedule=", "tick 20m"]);
    assert!(world.tasks().is_empty());
    world.act("update tidy replicas=2");
    assert_eq!(world.tasks().iter().map(|task| task.iteration).collect::<Vec<_>>(), [1, 1]);
}

#[test]
fn a_spec_from_before_a_forced_run_starts_no_other() {
    let mut world = world(&["fate v1 completes after 1s", JOB]);
    let earlier = job(&world).spec.clone();
    act(&mut world, &["update tidy force", "tick 1m"]);
    let updated = orchestrator::updated(&world.state, job(&world), earlier);
    world.commit(vec![Change::update(updated)]);
    world.act("tick 1m");
    assert_eq!(results(&world), [(RunResult::Succeeded, 1)]);
}

#[test]
fn each_run_has_three_attempts_unless_the_restart_policy_says_otherwise() {
    for (policy, attempts) in [("", 3), ("window=1s", 3), ("attempts=6", 7), ("condition=none", 1)]
    {
        let world = world(&["fate v1 fails after 1s", &format!("{JOB} {policy}"), "tick 25m"]);
        assert_eq!(results(&world), [(RunResult::Failed, attempts); 2], "{policy}");
        assert_eq!(job(&world).runs[1].exit_code, Some(1));
        assert_eq!(problems(&world), ["Job tidy is failing"]);
    }
}

#[test]
fn a_run_is_stopped_at_its_time_limit_and_is_a_problem_until_another_has_ended() {
    let mut world = world(&[&format!("{JOB} timeout=2m"), "tick 11m", "failover", "tick 59s"]);
    assert_eq!(results(&world), [(RunResult::Running, 1)]);
    world.act("tick 1s");
    assert_eq!(results(&world), [(RunResult::TimedOut, 1)]);
    assert!(world.tasks().iter().all(|task| task.status.state.is_terminal()));
    act(&mut world, &["fate v1 completes after 1m", "tick 510s"]);
    assert_eq!(results(&world), [(RunResult::TimedOut, 1), (RunResult::Running, 1)]);
    assert_eq!(problems(&world), ["Job tidy has exceeded its time limit"]);
    world.act("tick 5m");
    assert_eq!(results(&world), [(RunResult::TimedOut, 1), (RunResult::Succeeded, 1)]);
    assert!(problems(&world).is_empty());
}

#[test]
fn skipped_times_and_runs_that_a_user_has_ended_are_recorded() {
    let world = world(&[JOB, "run tidy", "tick 25m", "update tidy force", "tick 1m", "stop tidy"]);
    assert_eq!(results(&world), [(RunResult::Stopped, 1); 2]);
    let first = &job(&world).runs[0];
    assert_eq!((first.trigger, first.skipped), (RunTrigger::Manual, 2));
}

#[test]
fn a_run_of_a_global_job_is_incomplete_until_its_nodes_have_caught_up() {
    let create = "service tidy mode=global-job schedule=*/10_*_*_*_*";
    let mut world =
        world(&["node n2", "fate v1 completes after 1s", create, "node n2 down", "tick 11m"]);
    assert_eq!(results(&world), [(RunResult::Incomplete, 1)]);
    act(&mut world, &["node n2 up", "tick 1m"]);
    assert_eq!(results(&world), [(RunResult::Succeeded, 1)]);
}

#[test]
fn only_the_last_runs_are_remembered() {
    let world = world(&["fate v1 completes after 1s", JOB, "tick 225m"]);
    assert_eq!(results(&world), [(RunResult::Succeeded, 1); RunRecord::KEPT]);
    assert_eq!(job(&world).runs[0].number, 3);
}

#[test]
fn no_run_is_recorded_until_the_upgrade_is_finalized() {
    let mut world = World::new(false);
    let protocol = fixture::oldest_cluster().protocol;
    world.state = fixture::state(vec![Cluster { protocol, ..fixture::cluster() }.into()]);
    world.commit(vec![Change::create(fixture::node(1))]);
    act(&mut world, &["fate v1 completes after 1s", JOB, "tick 11m"]);
    assert_eq!((world.tasks().len(), job(&world).runs.len()), (1, 0));
}

#[test]
fn a_failed_run_does_not_go_on_when_its_job_loses_the_schedule() {
    let mut world = world(&["fate v1 fails after 1s", JOB, "tick 11m"]);
    act(&mut world, &["update tidy schedule=", "tick 5m"]);
    assert_eq!(world.tasks().len(), 3);
    assert_eq!(results(&world), [(RunResult::Failed, 3)]);
}

#[test]
fn the_time_limit_also_ends_a_run_that_began_without_a_record() {
    let limit = "update tidy schedule=*/10_*_*_*_* timeout=2m";
    let world = world(&["service tidy mode=replicated-job", "tick 1m", limit, "tick 2m"]);
    assert_eq!(results(&world), [(RunResult::TimedOut, 1)]);
    assert!(world.tasks().iter().all(|task| task.status.state.is_terminal()));
}

#[test]
fn an_update_gives_a_failing_run_no_further_attempts() {
    let mut world = world(&["fate v1 fails after 1s", "fate v2 fails after 1s", JOB, "tick 608s"]);
    assert_eq!(results(&world), [(RunResult::Running, 2)]);
    act(&mut world, &["update tidy command=v2", "tick 1m"]);
    assert_eq!(results(&world), [(RunResult::Failed, 3)]);
}
