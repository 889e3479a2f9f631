//! A release waits for, and is judged by, only what it has started.

use super::stack::{plain, request, service};
use crate::tests::world::World;
use weft_core::fixture;
use weft_proto::command::Change;
use weft_proto::object::{JobRun, NodeState};
use weft_proto::spec::{Availability, Mode, RestartCondition};
use weft_proto::wire;

/// A job `report` that runs once a year, and a service `web` that depends on it.
fn with_report(report: &str, web: &str) -> Vec<wire::SubmittedService> {
    let report = service("report", report, |spec| {
        spec.mode = Mode::ReplicatedJob { completions: 1, max_concurrent: 1 };
        spec.task.restart.condition = RestartCondition::None;
        spec.schedule = Some("0 3 1 7 *".parse().unwrap());
    });
    let after =
        vec![wire::StepDependency { service: "report".to_owned(), waits: true, required: true }];
    vec![report, wire::SubmittedService { after, ..plain("web", web) }]
}

/// Returns a world in which a run of `report` has begun after release 1.
fn during_a_run(report: &str) -> World {
    let mut world = World::with(with_report(report, "v1"));
    let mut job = world.service_named("report");
    job.run = Some(JobRun::new(job.run.unwrap().iteration + 1));
    world.write(vec![Change::update(job)]);
    world.pass(10);
    world
}

fn on_two_nodes(services: Vec<wire::SubmittedService>) -> World {
    let mut world = World::with_node(vec![fixture::node(2).into()]);
    assert_eq!(world.deploy(services), "succeeded");
    world
}

fn agent(command: &str) -> Vec<wire::SubmittedService> {
    vec![service("agent", command, |spec| spec.mode = Mode::Global)]
}

fn warnings(world: &World, release: u64) -> String {
    world.release(release).steps[0].warnings.join("\n")
}

#[test]
fn a_scheduled_run_that_has_failed_fails_no_release() {
    let mut world = during_a_run("v1 1 1");
    assert!(world.view().tasks().any(|task| task.has_failed()));
    assert_eq!(world.deploy(with_report("v1 1 1", "v2")), "succeeded");
    assert_eq!(world.running(), "web:v2");
    assert_eq!(world.deploy(with_report("v1 1 1", "v2")), "up to date");
}

#[test]
fn a_scheduled_run_under_way_is_neither_waited_for_nor_cut_short() {
    let mut world = during_a_run("v1 3000 0");
    assert_eq!(world.deploy(with_report("v2 3000 0", "v2")), "succeeded");
    assert_eq!(world.running(), "report:v1 web:v2");
    let steps = world.release(2).steps;
    let report = steps.iter().find(|step| step.service == "report").unwrap();
    assert_eq!(report.progress, "its next scheduled run gets this version");
}

#[test]
fn a_global_job_does_not_wait_for_a_node_that_is_down() {
    let job = |command| {
        vec![service("prepare", command, |spec| {
            spec.mode = Mode::GlobalJob;
            spec.task.restart.condition = RestartCondition::None;
        })]
    };
    let mut world = on_two_nodes(job("v1 1 0"));
    world.change_node(fixture::node(2).id, |node| node.status.state = NodeState::Down);
    assert_eq!(world.deploy(job("v2 1 0")), "succeeded");
    assert!(warnings(&world, 2).contains("prepare runs on n2 when"), "{}", warnings(&world, 2));
    assert_ne!(world.deploy(job("v3 1 1")), "succeeded");
}

#[test]
fn a_global_job_whose_nodes_are_all_down_fails_a_release_only_if_it_has_yet_to_run() {
    let stack = |job, web| {
        let prepare = service("prepare", job, |spec| {
            spec.mode = Mode::GlobalJob;
            spec.task.restart.condition = RestartCondition::None;
            spec.task.constraints = vec!["node.hostname==n2".parse().unwrap()];
        });
        let web = service("web", web, |spec| {
            spec.task.constraints = vec!["node.hostname==n1".parse().unwrap()];
        });
        vec![prepare, web]
    };
    let mut world = on_two_nodes(stack("v1 1 0", "v1"));
    world.change_node(fixture::node(2).id, |node| node.status.state = NodeState::Down);
    assert_eq!(world.deploy(stack("v1 1 0", "v2")), "succeeded");
    assert_ne!(world.deploy(stack("v2 1 0", "v2")), "succeeded");
}

#[test]
fn a_global_service_does_not_wait_for_a_node_that_is_down() {
    let mut world = on_two_nodes(agent("v1"));
    world.change_node(fixture::node(2).id, |node| node.status.state = NodeState::Down);
    assert_eq!(world.deploy(agent("v2")), "succeeded");
    assert_eq!(world.running(), "agent:v2");
}

#[test]
fn a_global_service_does_not_wait_for_a_paused_node() {
    let mut world = on_two_nodes(agent("v1"));
    world.change_node(fixture::node(2).id, |node| node.spec.availability = Availability::Pause);
    assert_eq!(world.deploy(agent("v1")), "up to date");
    assert_eq!(world.deploy(agent("v2")), "succeeded");
    assert_eq!(world.running(), "agent:v1 agent:v2");
    assert!(warnings(&world, 2).contains("keeps its old task on n2"), "{}", warnings(&world, 2));
}

#[test]
fn a_service_that_has_left_the_spec_of_its_step_is_never_shown_as_stopped() {
    let mut world = on_two_nodes(agent("v1"));
    world.submit(request(agent("v2"))).unwrap();
    world.pass(3);
    // The release has not seen this yet.
    world.update_service("agent", |spec| spec.task.command = vec!["v1".to_owned()]);
    let progress = world.release(2).steps.remove(0).progress;
    assert!(progress.contains("/2 tasks running"), "{progress}");
}

#[test]
fn a_broken_service_that_a_release_leaves_alone_holds_back_and_undoes_nothing() {
    let stack = |web| vec![plain("web", web), plain("worker", "v1 40 1")];
    let mut world = World::with(stack("v1"));
    world.pass(45);
    assert_eq!(world.deploy(stack("v2")), "paused");
    assert!(world.running().contains("web:v2"), "{}", world.running());
}
