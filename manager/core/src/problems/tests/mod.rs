//! Tests which problems are found in a state.

mod history;
mod over_time;

use super::*;
use crate::fixture;
use crate::fixture::{TaskFixture, update_status};
use crate::store::State;
use weft_proto::object::{
    Node, NodeCondition, NodeError, NodeState, Object, PeerPath, PortSource, Service, StartLimit,
    TaskPort, UpdateState, UpdateStatus,
};
use weft_proto::problem::{Mute, Severity};
use weft_proto::reason::TaskReason;
use weft_proto::spec::{Availability, HealthCheck, Protocol, STACK_LABEL, TaskSpec};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;

/// Long after the nodes of fixtures became ready.
const NOW_MS: i64 = 3_600_000;

fn at(seconds: i64) -> Timestamp {
    Timestamp::from_millis(NOW_MS + seconds * 1_000)
}

/// Returns the problems that a receiver of this stack, or of the cluster, would hear of.
fn reported(objects: Vec<Object>, stack: Option<&str>) -> Vec<Problem> {
    let stack = stack.map(fixture::name);
    let mut found =
        find(&fixture::state(objects), &Observations::default(), &Timeline::new(at(0)), at(0));
    found.retain(|problem| !problem.inhibited && problem.concerns(stack.as_ref()));
    found
}

fn titles(objects: Vec<Object>, stack: Option<&str>) -> Vec<String> {
    reported(objects, stack).into_iter().map(|problem| problem.title).collect()
}

fn node_in(state: NodeState, since: Timestamp) -> Node {
    let mut node = fixture::node(1);
    (node.status.state, node.status.since) = (state, since);
    node
}

/// A node with 30 services of stack `shop`, whose tasks nothing has replaced.
fn with_lost_services(node: &Node) -> Vec<Object> {
    let mut objects: Vec<Object> = vec![node.clone().into()];
    for n in 1..=30_u8 {
        let mut service = fixture::service(n, 1);
        service.spec.labels.insert(STACK_LABEL.to_owned(), "shop".to_owned());
        let task = fixture::task(n.into(), &service).on(node).state(TaskState::Running);
        objects.push(service.into());
        objects.push(task.desired(DesiredState::Shutdown).into());
    }
    objects
}

/// Three failed tasks of the first replica, and one that runs for the moment.
fn crash_loop(service: &Service, node: &Node) -> Vec<Object> {
    let running = fixture::task(9, service).on(node).state(TaskState::Running).at(NOW_MS);
    let mut objects: Vec<Object> =
        vec![node.clone().into(), service.clone().into(), running.into()];
    for n in 1..=3 {
        let mut task = fixture::task(n, service).on(node).state(TaskState::Failed).at(NOW_MS);
        task.status.error = "exit code 1\nResolved: nothing".to_owned();
        objects.push(task.desired(DesiredState::Shutdown).into());
    }
    objects
}

#[test]
fn a_dead_node_and_its_services_are_one_problem() {
    let objects = with_lost_services(&node_in(NodeState::Down, at(0)));
    let found = reported(objects.clone(), None);
    assert_eq!(found.len(), 1, "{found:?}");
    assert_eq!(found[0].title, "Node n1 is down");
    assert!(found[0].text(false).contains("30 services lack tasks"), "{found:?}");
    for stack in [None, Some("shop")] {
        assert_eq!(reported(objects.clone(), stack)[0].to_wire(at(0)).service_ids.len(), 30);
    }
    let of_shop = titles(objects.clone(), Some("shop"));
    assert_eq!(of_shop, ["Stack shop lacks tasks because node n1 is down"]);
    assert!(titles(objects, Some("bank")).is_empty());
}

#[test]
fn the_removal_that_is_advised_for_a_dead_node_would_be_accepted() {
    let remedy = |node: Node| reported(vec![node.into()], None).remove(0).remedy;
    let worker = remedy(node_in(NodeState::Down, at(0)));
    assert!(worker.contains("\"weft node rm n1\""), "{worker}");
    let mut manager = fixture::manager(1);
    manager.status.state = NodeState::Down;
    let manager = remedy(manager);
    assert!(manager.contains("\"weft node rm --force n1\""), "{manager}");
}

#[test]
fn services_get_time_to_start_on_a_node_that_is_back() {
    let back_for = |seconds: i64| {
        titles(with_lost_services(&node_in(NodeState::Ready, at(-seconds))), None).len()
    };
    assert_eq!((back_for(30), back_for(90)), (0, 30));
}

#[test]
fn a_drained_worker_may_be_down_unless_services_wait_for_it() {
    let mut node = node_in(NodeState::Down, at(0));
    node.spec.availability = Availability::Drain;
    assert!(titles(vec![node.clone().into()], None).is_empty());
    assert_eq!(titles(with_lost_services(&node), None), ["Node n1 is down"]);
}

#[test]
fn a_service_that_keeps_crashing_is_failing_even_while_it_runs() {
    let found = reported(crash_loop(&fixture::service(1, 1), &fixture::node(1)), None);
    assert_eq!(found.len(), 1, "{found:?}");
    assert_eq!(found[0].title, "Service svc1 is failing");
    assert!(found[0].text(false).contains("exit code 1 Resolved: nothing"), "{found:?}");
}

#[test]
fn a_task_that_serves_after_failed_starts_is_only_a_warning() {
    let mut objects = crash_loop(&fixture::service(1, 1), &fixture::node(1));
    let Object::Task(running) = &mut objects[2] else { panic!("the running task has moved") };
    running.status.startup = Some(std::time::Duration::from_secs(40));
    assert_eq!(reported(objects, None)[0].severity, Severity::Warning);
}

#[test]
fn a_slow_start_is_a_warning_for_as_long_as_a_deployment_waits() {
    let (node, service) = (fixture::node(1), fixture::service(1, 1));
    for (age, listens_elsewhere, title, severity) in [
        (500, false, "Service svc1 is still starting", Severity::Warning),
        (700, false, "Service svc1 does not listen on its port", Severity::Critical),
        (5, true, "Service svc1 does not listen on its port", Severity::Critical),
    ] {
        let mut task =
            fixture::task(1, &service).on(&node).state(TaskState::Running).at(at(-age).as_millis());
        let source = PortSource::Published(Some(8080));
        task.ports =
            vec![TaskPort { protocol: Protocol::Tcp, target: 80, source, required: false }];
        task.start_limit = Some(StartLimit::default());
        task.status.reason = Some(TaskReason::NotListening);
        task.status.listens_elsewhere = listens_elsewhere;
        let found = reported(vec![node.clone().into(), service.clone().into(), task.into()], None);
        assert_eq!((found[0].title.as_str(), found[0].severity), (title, severity));
    }
}

#[test]
fn a_stopped_service_lacks_nothing() {
    let mut service = fixture::service(1, 2);
    assert_eq!(titles(vec![service.clone().into()], None), ["Service svc1 lacks tasks"]);
    service.stopped = true;
    assert!(titles(vec![service.into()], None).is_empty());
}

#[test]
fn a_paused_update_and_its_failing_tasks_are_one_problem() {
    let (node, mut service) = (fixture::node(1), fixture::service(1, 2));
    let old = fixture::task(8, &service).slot(2).on(&node).state(TaskState::Running);
    service.spec.task = TaskSpec::of(["false"]).into();
    service.update =
        Some(UpdateStatus { ended: Some(at(0)), ..update_status(UpdateState::Paused, at(-10)) });
    let mut objects = crash_loop(&service, &node);
    assert_eq!(titles(objects.clone(), None), ["Service svc1 is failing"]);
    objects.push(old.into());
    assert_eq!(titles(objects, None), ["The update of service svc1 is paused"]);
}

#[test]
fn a_manager_that_does_not_vote_is_a_problem_although_its_node_is_ready() {
    let mut node = fixture::node(1);
    let condition = weft_proto::object::NodeCondition::ManagerUnreachable;
    node.status.conditions.insert(condition, Timestamp::default());
    assert_eq!(titles(vec![node.into()], None), ["Node n1 is a manager, but does not vote"]);
}

#[test]
fn full_disks_and_blocked_paths_are_problems_of_the_cluster_only() {
    let (mut one, two) = (fixture::node(1), fixture::node(2));
    one.description.disk_nearly_full = true;
    one.description.peer_paths.insert(two.id, PeerPath::Unreachable);
    let objects: Vec<Object> = vec![one.into(), two.into()];
    let found = titles(objects.clone(), None);
    assert_eq!(found.len(), 2, "{found:?}");
    assert_eq!(found[1], "Node n1 has a nearly full disk");
    assert!(found[0].contains("cannot reach"), "{found:?}");
    assert!(titles(objects, Some("shop")).is_empty());
}

#[test]
fn a_hold_hides_the_paths_that_it_blocks() {
    let (mut one, two) = (fixture::node(1), fixture::node(2));
    one.description.peer_paths.insert(two.id, PeerPath::Unreachable);
    let mut cluster = fixture::cluster();
    cluster.recovering = true;
    assert_eq!(titles(vec![cluster.into(), one.into(), two.into()], None), [""; 0]);
}

#[test]
fn paths_that_lose_large_packets_are_one_problem_of_the_node_that_they_share() {
    let mut nodes = [1, 2, 3, 4].map(fixture::node);
    let narrow = nodes[1].id;
    for other in [0, 2] {
        nodes[other].description.small_mtu_peers.insert(narrow);
    }
    let found = titles(nodes.map(Object::from).into(), None);
    assert_eq!(found, ["Node n2 cannot exchange large packets with n1 and n3"]);
}

#[test]
fn a_node_that_keeps_failing_to_reach_its_desired_state_is_a_problem_with_the_reason() {
    let (mut node, service) = (fixture::node(1), fixture::service(1, 1));
    let task = fixture::task(1, &service).on(&node).state(TaskState::Running);
    let found = |node: &Node| {
        let mut all =
            reported(vec![node.clone().into(), service.clone().into(), task.clone().into()], None);
        assert_eq!(all.len(), 1, "{all:?}");
        all.remove(0)
    };
    node.description.errors = vec![NodeError::new(None, "cannot delete a namespace")];
    let leftover = found(&node);
    assert_eq!(leftover.severity, Severity::Warning);
    assert_eq!(leftover.evidence, ["Error: cannot delete a namespace."]);

    node.description.errors = vec![NodeError::new(Some(task.id), "no bridge")];
    let of_task = found(&node);
    assert_eq!(of_task.severity, Severity::Critical);
    assert_eq!(of_task.evidence, [format!("Network of task {}: no bridge.", task.name())]);

    // An agent of 0.6.0 reports no errors.
    node.description.errors.clear();
    node.status.conditions.insert(NodeCondition::OutOfSync, at(0));
    let stuck = found(&node);
    assert_eq!(stuck.title, "Node n1 does not apply changes to its load balancing");
    assert_eq!(stuck.key, of_task.key);
}

#[test]
fn a_rollback_is_a_problem_for_a_day_unless_a_user_asked_for_it() {
    let listed = |automatic, hours_ago: i64| {
        let node = fixture::node(1);
        let mut service = fixture::service(1, 1);
        service.update = Some(UpdateStatus {
            ended: Some(at(0)),
            automatic,
            ..update_status(UpdateState::RollbackCompleted, at(-3600 * hours_ago))
        });
        let task = fixture::task(1, &service).on(&node).state(TaskState::Running);
        titles(vec![node.into(), service.into(), task.into()], None).concat()
    };
    assert_eq!(listed(true, 23), "The update of service svc1 was rolled back");
    assert_eq!([listed(true, 25), listed(false, 0)], ["", ""]);
}

#[test]
fn a_muted_problem_is_listed_but_not_sent_until_its_mute_ends() {
    let mut labeled = fixture::service(1, 1);
    labeled.spec.labels.insert("weft.problems.mute".to_owned(), "true".to_owned());
    let other = fixture::service(2, 1);
    let mut cluster = fixture::cluster();
    cluster
        .mutes
        .insert(format!("service/{}", other.id), Mute { until: at(60), ..Mute::default() });
    let state = fixture::state(vec![cluster.into(), labeled.into(), other.into()]);
    let mut timeline = Timeline::new(at(0));
    for (now, active) in [(at(59), 0), (at(60), 1)] {
        timeline.observe(find(&state, &Observations::default(), &Timeline::new(now), now), now);
        assert_eq!((timeline.listed().count(), timeline.active().count()), (2, active));
        assert_eq!(Timeline::from(timeline.to_wire()), timeline);
    }
}

#[test]
fn a_full_disk_explains_the_crashes_on_its_node() {
    let mut node = fixture::node(1);
    node.status.conditions.insert(weft_proto::object::NodeCondition::DiskFull, at(-60));
    let found = reported(crash_loop(&fixture::service(1, 1), &node), None);
    assert_eq!(found.len(), 1, "{found:?}");
    assert!(found[0].cause == "disk-full" && found[0].text(false).contains("svc1"), "{found:?}");
}

#[test]
fn the_output_of_a_health_check_is_sent_only_on_request() {
    let mut service = fixture::service(1, 1);
    service.spec.task.health =
        Some(HealthCheck { command: vec!["check".to_owned()], ..HealthCheck::off() });
    let mut objects = crash_loop(&service, &fixture::node(1));
    for object in &mut objects {
        if let Object::Task(task) = object {
            task.status.error =
                "unhealthy: its check failed once: exit code 1:\npg://app:PW@db".to_owned();
        }
    }
    let [without, with] = [false, true].map(|it| reported(objects.clone(), None)[0].text(it));
    assert!(without.contains("svc1.1 was unhealthy") && !without.contains("PW"), "{without}");
    assert!(with.contains("PW"), "{with}");
}
