//! Tests which problems the overview reports.

use super::fixture;
use crate::lists::Lists;
use crate::overview::Overview;
use crate::problem::Grade;
use crate::row::Health;
use weft_client::fake::NOW_MS;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, wire};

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
        tasks: fixture::tasks(vec![fixture::task(1), fixture::task(2)]),
        networks: fixture::networks(),
    }
}

fn titles(lists: &Lists) -> Vec<String> {
    Overview::new(lists, NOW).problems.into_iter().map(|problem| problem.title).collect()
}

#[test]
fn a_healthy_cluster_has_no_problems() {
    let overview = Overview::new(&lists(), NOW);
    assert_eq!(overview.problems, []);
    assert_eq!(overview.running(), 2);
    assert_eq!(overview.services[0].health, Health::Good);
}

#[test]
fn a_service_that_keeps_crashing_is_not_healthy_while_it_runs() {
    let mut lists = lists();
    let with_failures = |slots: &[u32]| {
        let failure =
            |(n, slot): (usize, &u32)| wire::Task { id: format!("f{n}"), ..fixture::failed(*slot) };
        let failures = slots.iter().enumerate().map(failure);
        fixture::tasks(failures.chain([fixture::task(1), fixture::task(2)]).collect())
    };
    lists.tasks = with_failures(&[1, 1, 2, 2]);
    assert_eq!(Overview::new(&lists, NOW).problems, []);
    lists.tasks = with_failures(&[1, 1, 1]);
    let overview = Overview::new(&lists, NOW);
    assert_eq!(overview.services[0].health, Health::Bad);
    assert!(
        overview.problems[0].why.starts_with("web.1 keeps failing: "),
        "{:?}",
        overview.problems
    );
    let later = NOW.after(std::time::Duration::from_secs(300));
    assert_eq!(Overview::new(&lists, later).problems, []);
}

#[test]
fn unreachable_managers_are_reported_with_their_effect_on_the_quorum() {
    let mut lists = lists();
    let listed = lists.nodes.as_mut().unwrap();
    listed.members[2].reachable = false;
    let overview = Overview::new(&lists, NOW);
    assert_eq!(overview.problems.len(), 1);
    let problem = &overview.problems[0];
    assert_eq!(problem.title, "Manager n3 is unreachable from the other managers");
    assert!(problem.why.contains("If one more fails"), "{problem:?}");

    let listed = lists.nodes.as_mut().unwrap();
    listed.members[1].reachable = false;
    listed.leader_node_id = String::new();
    let overview = Overview::new(&lists, NOW);
    let problem = &overview.problems[0];
    assert!(problem.title.contains("no majority"), "{problem:?}");
    assert!(problem.why.contains("reaches 1 of 3 managers"), "{problem:?}");
    assert!(problem.command.contains("--force-new-cluster"));
    assert_eq!(overview.nodes[1].state, "unknown", "nobody looks after it");
}

#[test]
fn a_node_that_is_down_is_listed_before_the_affected_services() {
    let mut lists = lists();
    let down = wire::NodeStatus {
        conditions: Vec::new(),
        state: wire::NodeState::Down.into(),
        message: "no heartbeat".to_owned(),
        since_ms: 0,
        away: false,
    };
    lists.nodes.as_mut().unwrap().nodes[0].status = Some(down);
    assert_eq!(titles(&lists), ["Node n1 is down", "web runs, with problems"]);
    lists.services = fixture::services(0, 2);
    assert_eq!(titles(&lists), ["Node n1 is down", "web runs 0 of 2 tasks"]);
}

#[test]
fn a_node_that_cannot_reach_the_others_is_one_problem_with_the_port() {
    let id = |n: u32| NodeId::from_entropy(n.into()).to_string();
    let node = |n: u32, unreachable: &[u32]| {
        let kind = || Some(wire::peer_path::Kind::Unreachable(true));
        let path = |peer: &u32| wire::PeerPath { node_id: id(*peer), kind: kind() };
        wire::Node {
            id: id(n),
            spec: Some(wire::NodeSpec {
                role: wire::NodeRole::Worker.into(),
                availability: wire::Availability::Active.into(),
                labels: Vec::new(),
            }),
            description: Some(wire::NodeDescription {
                hostname: format!("n{n}"),
                peer_paths: unreachable.iter().map(path).collect(),
                ..wire::NodeDescription::default()
            }),
            status: Some(wire::NodeStatus {
                state: wire::NodeState::Ready.into(),
                ..wire::NodeStatus::default()
            }),
            number: n,
            data_addr: format!("192.0.2.{n}"),
            ..wire::Node::default()
        }
    };
    let mut lists = lists();
    lists.nodes.as_mut().unwrap().nodes.extend([node(4, &[6]), node(5, &[6]), node(6, &[4, 5])]);
    assert_eq!(titles(&lists), ["Node n6 cannot reach n4 and n5"]);
    let overview = Overview::new(&lists, NOW);
    assert!(overview.problems[0].remedy.contains("51840/udp"), "{:?}", overview.problems);
    assert_eq!((overview.nodes[4].health, overview.nodes[5].health), (Health::Good, Health::Bad));
}

#[test]
fn a_node_that_is_down_is_not_removed_by_force_and_its_data_is_named() {
    let copy = |source: &str, content: &str, used: &[(&str, u64)]| wire::DataCopy {
        source: source.to_owned(),
        content: content.to_owned(),
        replicas: used
            .iter()
            .map(|&(name, epoch)| wire::ReplicaEpoch { replica: name.to_owned(), epoch })
            .collect(),
        ..wire::DataCopy::default()
    };
    let node = |name: &str, copies: Vec<wire::DataCopy>| {
        let mut node = fixture::node(name);
        node.description.as_mut().unwrap().data =
            Some(wire::DataReport { copies, ..wire::DataReport::default() });
        node
    };
    let mut lost = node(
        "n4",
        vec![
            copy("/srv/files", "data", &[]),
            copy("archive", "data", &[]),
            copy("cache", "empty", &[("web.1", 1)]),
            copy("db", "data", &[("db.1", 2)]),
            copy("moved", "data", &[("app.1", 1)]),
            copy("nfs", "shared", &[("app.1", 1)]),
            copy("queue", "data", &[("queue.1", 1)]),
        ],
    );
    lost.status.as_mut().unwrap().state = wire::NodeState::Down.into();
    let other = node(
        "n5",
        vec![
            copy("db", "data", &[("db.1", 1)]),
            copy("moved", "data", &[("app.1", 2)]),
            copy("queue", "data", &[("queue.2", 1)]),
        ],
    );
    let mut lists = lists();
    lists.nodes.as_mut().unwrap().nodes.extend([lost, other]);
    let problem = &Overview::new(&lists, NOW).problems[0];
    assert_eq!(problem.why, "It has the only current data of volumes db, queue, archive.");
    assert_eq!(problem.command, "weft node rm n4");
}

#[test]
fn the_user_of_a_stack_gets_no_command_for_a_node() {
    let mut lists = Lists { nodes: None, ..lists() };
    let mut down = fixture::node("n1");
    down.status.as_mut().unwrap().state = wire::NodeState::Down.into();
    lists.tasks.nodes = vec![down];
    let problem = &Overview::new(&lists, NOW).problems[0];
    assert_eq!((&*problem.title, &*problem.command), ("Node n1 is down", ""));
    assert!(problem.remedy.contains("administrator"), "{problem:?}");
}

#[test]
fn a_failed_task_is_a_problem_until_it_is_replaced() {
    let mut lists = lists();
    lists.services = fixture::services(1, 2);
    lists.tasks.tasks[0] = fixture::failed(1);
    let overview = Overview::new(&lists, NOW);
    assert_eq!(overview.problems[0].why, "web.1: exit code 7.");
    assert_eq!(overview.problems[0].command, "weft service ps web");

    let mut next = fixture::task(1);
    next.id = "t9".to_owned();
    lists.tasks.tasks.insert(0, next);
    lists.services = fixture::services(2, 2);
    let overview = Overview::new(&lists, NOW);
    assert_eq!(overview.problems, []);
    assert_eq!(overview.tasks[1].health, Health::Past);
}

#[test]
fn a_slot_that_keeps_failing_gives_its_reason_once() {
    let mut lists = lists();
    lists.services = fixture::services(0, 2);
    let old = |slot| wire::Task {
        desired_state: DesiredState::Shutdown.number(),
        ..fixture::failed(slot)
    };
    lists.tasks.tasks = [1, 1, 1, 2].map(old).into();
    assert_eq!(Overview::new(&lists, NOW).services[0].says, "web.1 and 1 more: exit code 7");
}

#[test]
fn a_stopped_service_is_neither_healthy_nor_a_problem() {
    for (running, health) in [(1, Health::Working), (0, Health::Past)] {
        let mut lists = lists();
        lists.services = fixture::services(running, 0);
        lists.services.services[0].service.as_mut().unwrap().stopped = true;
        lists.tasks.tasks = vec![fixture::failed(1)];
        let overview = Overview::new(&lists, NOW);
        assert!(overview.services[0].stopped);
        assert_eq!(overview.services[0].health, health);
        assert_eq!(overview.problems, []);
    }
}

#[test]
fn a_task_gets_some_time_to_start() {
    for (age_ms, health) in [(1_000, Health::Working), (60_000, Health::Bad)] {
        let mut lists = lists();
        lists.services = fixture::services(1, 2);
        lists.tasks.tasks[0].status = Some(wire::TaskStatus {
            state: TaskState::Pending.number(),
            at_ms: NOW_MS - age_ms,
            message: "no node has enough memory".to_owned(),
            ..wire::TaskStatus::default()
        });
        let service = &Overview::new(&lists, NOW).services[0];
        assert_eq!(service.health, health);
        assert_eq!(service.says, "web.1: no node has enough memory");
    }
}

#[test]
fn an_update_is_reported_with_its_progress_and_why_it_paused() {
    use wire::update_status::State;
    let mut lists = lists();
    // The other one runs an older image.
    lists.tasks.tasks[1].spec = Some(wire::TaskSpec::default());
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
    let problem = &Overview::new(&lists, NOW).problems[0];
    assert_eq!(problem.grade, Grade::Warning, "it still serves");
    assert_eq!(problem.title, "The update of web is paused");
    assert_eq!(problem.why, "2 tasks failed.");
    assert_eq!(problem.command, "weft service rollback web");
}
