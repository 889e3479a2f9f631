//! Tests which problems the overview reports.

use super::fixture;
use crate::lists::Lists;
use crate::overview::Overview;
use crate::row::Health;
use crate::task_list::ListedTask;
use std::sync::Arc;
use tonic::Status;
use weft_client::fake::NOW_MS;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;
use weft_proto::wire;

const NOW: Timestamp = Timestamp::from_millis(NOW_MS);

/// Three managers, and one service with two tasks.
fn lists() -> Lists {
    let member = |name: &str| wire::ManagerMember {
        node_id: name.to_owned(),
        voter: true,
        reachable: true,
        ..wire::ManagerMember::default()
    };
    Lists {
        nodes: Some(wire::ListNodesResponse {
            nodes: ["n1", "n2", "n3"].map(fixture::node).into(),
            leader_node_id: "n1".to_owned(),
            self_node_id: "n1".to_owned(),
            members: ["n1", "n2", "n3"].map(member).into(),
            ..wire::ListNodesResponse::default()
        }),
        services: fixture::services(2, 2),
        tasks: fixture::tasks(vec![fixture::task(1), fixture::task(2)]).into(),
        networks: fixture::networks(),
        problems: Ok(wire::ListProblemsResponse::default()),
    }
}

fn titles(lists: &Lists) -> Vec<String> {
    Overview::new(lists, NOW).problems.into_iter().map(|problem| problem.title).collect()
}

fn listed(mut task: wire::Task) -> ListedTask {
    let spec = task.spec.take().map(Arc::new);
    (task, spec).into()
}

#[test]
fn a_healthy_cluster_has_no_problems() {
    let overview = Overview::new(&lists(), NOW);
    assert_eq!(overview.problems, []);
    assert_eq!(overview.running(), 2);
    assert_eq!(overview.services[0].health, Health::Good);
}

#[test]
fn a_scheduled_job_has_a_next_run_unless_it_is_stopped() {
    for (stopped, next) in [(false, (NOW_MS / 60_000 + 1) * 60), (true, 0)] {
        let mut lists = lists();
        let job = lists.services.services[0].service.as_mut().unwrap();
        job.spec.as_mut().unwrap().schedule = "* * * * *".to_owned();
        job.run = Some(wire::JobRun { iteration: 2, started_ms: 7, ..Default::default() });
        job.stopped = stopped;
        let overview = Overview::new(&lists, NOW);
        let row = &overview.services[0];
        assert_eq!((row.last_run, row.next_run / 1_000), (7, next));
    }
}

#[test]
fn a_service_whose_tasks_run_has_the_color_of_its_problem() {
    for (severity, muted, health) in [
        ("critical", false, Health::Bad),
        ("critical", true, Health::Warning),
        ("warning", false, Health::Warning),
    ] {
        let mut lists = lists();
        lists.problems.as_mut().unwrap().problems.push(wire::Problem {
            severity: severity.to_owned(),
            object: Some(wire::ObjectRef { id: "s1".to_owned(), ..Default::default() }),
            title: "Requests fail".to_owned(),
            evidence: vec!["exit code 1".to_owned(), "Twice.".to_owned()],
            service_ids: vec!["s2".to_owned()],
            muted,
            mute_reason: "known".to_owned(),
            ..wire::Problem::default()
        });
        assert_eq!(titles(&lists), ["Requests fail"]);
        let overview = Overview::new(&lists, NOW);
        assert_eq!((overview.services[0].health, overview.nodes[0].health), (health, Health::Good));
        assert_eq!(overview.problems[0].why, "exit code 1. Twice.");
        assert_eq!(overview.problems[0].services, ["s2"]);
        assert_eq!(overview.problems[0].mute_reason, "known");
        assert!(overview.services[0].says.starts_with("Requests fail"));
    }
}

#[test]
fn a_service_that_is_part_of_the_problem_of_a_node_or_release_is_red() {
    for (kind, health) in
        [("node", Health::Bad), ("stack", Health::Bad), ("volume", Health::Working)]
    {
        let mut lists = Lists { services: fixture::services(1, 2), ..lists() };
        lists.tasks.tasks[0] = listed(fixture::failed(1));
        let object = Some(wire::ObjectRef { kind: kind.to_owned(), ..Default::default() });
        lists
            .problems
            .as_mut()
            .unwrap()
            .problems
            .push(wire::Problem { object, ..Default::default() });
        assert_eq!(Overview::new(&lists, NOW).services[0].health, health, "{kind}");
    }
}

#[test]
fn a_list_that_cannot_be_fetched_is_never_empty() {
    let incomplete = "The list of problems is incomplete";
    let mut lists = Lists { problems: Err(Status::internal("full")), ..lists() };
    assert_eq!(titles(&lists), [incomplete]);
    assert!(Overview::new(&lists, NOW).problems[0].why.contains("full"));
    let node = &mut lists.nodes.as_mut().unwrap().nodes[0];
    node.status.as_mut().unwrap().state = wire::NodeState::Down.into();
    assert_eq!(titles(&lists), ["Node n1 is down", "Service web needs attention", incomplete]);
}

#[test]
fn without_a_leader_the_state_of_other_nodes_is_unknown() {
    let mut lists = lists();
    lists.nodes.as_mut().unwrap().leader_node_id.clear();
    assert_eq!(Overview::new(&lists, NOW).nodes[1].state, "unknown");
}

#[test]
fn a_slot_that_keeps_failing_gives_its_reason_once() {
    let mut lists = lists();
    lists.services = fixture::services(0, 2);
    let old = |slot| wire::Task {
        desired_state: DesiredState::Shutdown.number(),
        ..fixture::failed(slot)
    };
    lists.tasks.tasks = [1, 1, 1, 2].map(old).map(listed).into();
    assert_eq!(Overview::new(&lists, NOW).services[0].says, "web.1 and 1 more: exit code 7");
}

#[test]
fn a_stopped_service_is_neither_healthy_nor_a_problem() {
    for (running, health) in [(1, Health::Working), (0, Health::Past)] {
        let mut lists = lists();
        lists.services = fixture::services(running, 0);
        lists.services.services[0].service.as_mut().unwrap().stopped = true;
        lists.tasks.tasks = vec![listed(fixture::failed(1))];
        let overview = Overview::new(&lists, NOW);
        assert!(overview.services[0].stopped);
        assert_eq!(overview.services[0].health, health);
        assert_eq!(overview.problems, []);
    }
}

#[test]
fn a_slow_start_is_explained_but_only_the_managers_call_it_a_problem() {
    for age_ms in [1_000, 60_000] {
        let mut lists = lists();
        lists.services = fixture::services(1, 2);
        lists.tasks.tasks[0].status = Some(wire::TaskStatus {
            state: TaskState::Pending.number(),
            at_ms: NOW_MS - age_ms,
            message: "no node has enough memory".to_owned(),
            ..wire::TaskStatus::default()
        });
        let service = &Overview::new(&lists, NOW).services[0];
        assert_eq!(service.health, Health::Working);
        assert_eq!(service.says, "web.1: no node has enough memory");
    }
}

#[test]
fn an_update_is_reported_with_its_progress_and_why_it_paused() {
    use wire::update_status::State;
    let mut lists = lists();
    // The other one runs an older image.
    lists.tasks.tasks[1].spec = Some(wire::TaskSpec::default().into());
    let update = |lists: &mut Lists, state: State, message: &str| {
        let service = lists.services.services[0].service.as_mut().unwrap();
        service.update = Some(wire::UpdateStatus {
            state: state.into(),
            message: message.to_owned(),
            ..wire::UpdateStatus::default()
        });
    };
    update(&mut lists, State::Updating, "");
    let overview = Overview::new(&lists, NOW);
    assert_eq!(overview.services[0].health, Health::Working);
    assert_eq!(overview.services[0].says, "updating, 1 of 2 tasks done");
    assert_eq!(overview.problems, []);
    update(&mut lists, State::Paused, "2 tasks failed");
    assert_eq!(Overview::new(&lists, NOW).services[0].says, "the update is paused: 2 tasks failed");
}
