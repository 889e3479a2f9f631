//! Golden tests of the text output.

use crate::render::node::Managers;
use crate::render::service::Counts;
use crate::render::{cluster, network, node, service, task};
use crate::test_objects;
use crate::test_objects::UPDATED;
use std::time::Duration;
use weft_client::in_use::InUse;
use weft_proto::object::{DataPorts, Network, Node, PeerPath, Service, Task};
use weft_proto::spec::{Image, NetworkSpec};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, fixture, wire};

fn node_id(number: u32) -> NodeId {
    NodeId::from_entropy(u128::MAX / 7 * u128::from(number))
}

fn node(number: u32, manager: bool, state: wire::NodeState) -> Node {
    let role = if manager { wire::NodeRole::Manager } else { wire::NodeRole::Worker };
    Node::try_from(wire::Node {
        meta: None,
        id: node_id(number).to_string(),
        spec: Some(wire::NodeSpec {
            role: role.into(),
            availability: wire::Availability::Active.into(),
            labels: Vec::new(),
        }),
        description: Some(wire::NodeDescription {
            hostname: format!("n{number}"),
            ..wire::NodeDescription::default()
        }),
        status: Some(wire::NodeStatus {
            state: state.into(),
            message: String::new(),
            since_ms: 0,
            away: false,
            conditions: Default::default(),
        }),
        number,
        data_addr: format!("192.0.2.{number}"),
        manager: manager.then(|| wire::ManagerStatus {
            raft_id: number.into(),
            addr: format!("192.0.2.{number}:2377"),
        }),
        ..wire::Node::default()
    })
    .unwrap()
}

fn managers(reachable: &[bool]) -> Managers {
    let member = |(index, reachable): (usize, &bool)| {
        let number = u32::try_from(index).unwrap() + 1;
        wire::ManagerMember {
            node_id: node_id(number).to_string(),
            raft_id: number.into(),
            addr: String::new(),
            voter: true,
            leader: number == 1,
            reachable: *reachable,
            agents: 0,
        }
    };
    Managers {
        leader: node_id(1).to_string(),
        members: reachable.iter().enumerate().map(member).collect(),
    }
}

const NODES: &str = r"ID               HOSTNAME   STATUS   AVAILABILITY   MANAGER       ADDRESS
25xzpakkg8t3     n1         Ready    Active         Leader        192.0.2.1:2377
4bvzel54whm7 *   n2         Ready    Active         Reachable     192.0.2.2:2377
6htz3vppcqfa     n3         Down     Active         Unreachable   192.0.2.3:2377
8nryt6a9sz8e     n4         Down     Active         -             192.0.2.4

3/3 managers reachable; the cluster tolerates 1 failure";

const PENDING: &str = r"ID             HOSTNAME   STATUS    AVAILABILITY   MANAGER   ADDRESS
25xzpakkg8t3   n1         Ready     Active         -         192.0.2.1
4bvzel54whm7   n7         Pending   Active         -         192.0.2.7";

#[test]
fn a_pending_node_is_listed_with_the_command_to_accept_it() {
    let waiting = wire::WaitingNode {
        node: Some(wire::PendingNode {
            id: node_id(2).to_string(),
            description: Some(wire::NodeDescription {
                hostname: "n7".to_owned(),
                ..wire::NodeDescription::default()
            }),
            data_addr: "192.0.2.7".to_owned(),
            ..wire::PendingNode::default()
        }),
        role: wire::NodeRole::Worker.into(),
        ..wire::WaitingNode::default()
    };
    let nodes = [node(1, false, wire::NodeState::Ready)];
    let mut rows = node::rows(&nodes, &Managers::default(), "");
    rows.extend(node::pending(&[waiting]));
    assert_eq!(node::table(&rows, &Managers::default()), PENDING);
    let json = serde_json::to_value(&rows).unwrap();
    assert_eq!(json[1]["status"], "pending");
    assert_eq!(json[1]["message"], "pending approval: weft node accept 4bvzel54whm7");
}

#[test]
fn the_node_list_shows_managers_and_fault_tolerance() {
    let nodes = [
        node(4, false, wire::NodeState::Down),
        node(2, true, wire::NodeState::Ready),
        node(1, true, wire::NodeState::Ready),
        node(3, true, wire::NodeState::Down),
    ];
    let all = managers(&[true, true, true]);
    let rows = node::rows(&nodes, &managers(&[true, true, false]), node_id(2).as_str());
    assert_eq!(node::table(&rows, &all), NODES);
    let json = serde_json::to_value(&rows).unwrap();
    assert_eq!(json[0]["status"], "ready");
    assert_eq!(json[0]["manager"], "leader");
    assert_eq!(json[1]["self"], true);
    assert_eq!(json[3]["manager"], serde_json::Value::Null);
    let margin = |reachable: &[bool]| {
        let text = node::table(&rows, &managers(reachable));
        text.lines().last().unwrap_or_default().to_owned()
    };
    assert_eq!(
        margin(&[true]),
        "1/1 manager reachable; the cluster tolerates no failure: add managers until there are 3, to \
         tolerate 1"
    );
    assert_eq!(
        margin(&[true, true, true]),
        "3/3 managers reachable; the cluster tolerates 1 failure"
    );
    assert_eq!(
        margin(&[true, true, false]),
        "2/3 managers reachable; the cluster tolerates no further failure"
    );
    assert_eq!(
        margin(&[true, false, false]),
        "1/3 managers reachable; no quorum: 2 are needed to change anything; services keep \
         running. If the others are permanently lost, run \"weft cluster init \
         --force-new-cluster\" on a remaining manager"
    );
}

#[test]
fn a_ready_node_with_unreachable_tasks_has_a_warning() {
    let mut moved = node(4, false, wire::NodeState::Ready);
    let text = |node: &Node| {
        let rows = node::rows(std::slice::from_ref(node), &Managers::default(), "");
        node::table(&rows, &Managers::default())
    };
    moved.description.ipv4_nets = vec!["192.0.2.4/24".parse().unwrap()];
    assert!(!text(&moved).contains("n4:"), "{}", text(&moved));
    moved.description.ipv4_nets =
        ["192.0.2.44/24", "10.255.4.254/32"].map(|net| net.parse().unwrap()).into();
    let problem =
        "n4: other nodes cannot reach its tasks: they send to 192.0.2.4, and it has 192.0.2.44;";
    assert!(text(&moved).contains(problem), "{}", text(&moved));
    let details = node::inspect(&moved, &[], &Managers::default(), Timestamp::default());
    assert!(details.contains("they send to 192.0.2.4"), "{details}");
}

#[test]
fn nodes_that_cannot_reach_each_other_are_listed_below_the_table_with_the_clusters_port() {
    let text = |closed: u32| {
        let mut nodes: Vec<Node> =
            (1..=7).map(|n| node(n, false, wire::NodeState::Ready)).collect();
        for (n, node) in (1..).zip(&mut nodes) {
            let peers = (1..=closed).filter(|peer| *peer != n);
            node.description.peer_paths =
                peers.map(|peer| (node_id(peer), PeerPath::Unreachable)).collect();
        }
        let mut rows = node::rows(&nodes, &Managers::default(), "");
        node::mark_unreachable(&mut rows, &nodes, DataPorts { vxlan: 4789, wireguard: 51820 });
        node::table(&rows, &Managers::default())
    };
    assert!(!text(0).contains("cannot reach"), "{}", text(0));
    let line = "\n\nn1 cannot reach n2, n3 and 4 more: allow 51820/udp";
    assert!(text(1).contains(line), "{}", text(1));
    assert_eq!(text(7).matches("cannot reach").count(), 5);
    assert!(text(7).contains("\n\nand 1 more"), "{}", text(7));
}

#[test]
fn the_details_of_a_node_name_its_external_address_and_its_paths() {
    let mut nodes: Vec<Node> = (1..=5).map(|n| node(n, n == 1, wire::NodeState::Ready)).collect();
    nodes[1].description.external.observed = Some([203, 0, 113, 2].into());
    nodes[1].description.peer_paths = [
        (node_id(1), PeerPath::Direct),
        (node_id(3), PeerPath::Relay(node_id(1))),
        (node_id(4), PeerPath::Nat([203, 0, 113, 4].into())),
    ]
    .into();
    let details = node::inspect(&nodes[1], &nodes, &Managers::default(), Timestamp::default());
    let value = |key: &str| details.lines().find_map(|line| line.strip_prefix(key)).unwrap().trim();
    assert_eq!(value("Public address:"), "-");
    assert_eq!(value("Seen from:"), "203.0.113.2");
    assert_eq!(
        value("Paths:"),
        "n1: direct; n4: direct through NAT at 203.0.113.4; n5: not known; n3: relayed through n1"
    );
}

const TASKS: &str = r"ID             NAME        NODE   DESIRED STATE   CURRENT STATE           MESSAGE
327o7bphebvn   web.1       n1     Running         Running 5 seconds ago
31o13d950jaz    \_ web.1   n1     Shutdown        Failed 5 seconds ago    cannot start: no such file
32rbba5ts4ga   web.2       -      Running         Pending 5 seconds ago   no node fits: 2 nodes do not satisfy node.role==worker";

fn tasks(service: &Service) -> Vec<Task> {
    let mut failed = test_objects::task(service, 1, 1, TaskState::Failed);
    failed.desired = DesiredState::Shutdown;
    failed.status.error = "cannot start:\nno such file".to_owned();
    failed.node = Some(node_id(1));
    let mut runs = test_objects::task(service, 1, 2, TaskState::Running);
    runs.node = Some(node_id(1));
    let mut waits = test_objects::task(service, 2, 3, TaskState::Pending);
    waits.status.message = "no node fits: 2 nodes do not satisfy node.role==worker".to_owned();
    vec![failed, waits, runs]
}

#[test]
fn the_task_list_shows_nodes_reasons_and_history() {
    let names = task::names(&[node(1, true, wire::NodeState::Ready)]);
    let rows = task::rows(&tasks(&test_objects::service(2)), &names);
    let now = UPDATED.after(Duration::from_secs(6));
    assert_eq!(task::table(&rows, now), TASKS);
    let json = serde_json::to_value(&rows).unwrap();
    assert_eq!(json[0]["name"], "web.1");
    assert_eq!(json[0]["state"], "running");
    assert_eq!(json[0]["node"], "n1");
    assert_eq!(json[1]["desired_state"], "shutdown");
    assert_eq!(json[2]["node"], serde_json::Value::Null);
}

#[test]
fn a_running_task_on_a_down_node_is_flagged() {
    let service = test_objects::service(1);
    let mut runs = test_objects::task(&service, 1, 1, TaskState::Running);
    runs.node = Some(node_id(1));
    let shown = |state| {
        let nodes = [node(1, false, state)];
        let mut rows = task::rows(std::slice::from_ref(&runs), &task::names(&nodes));
        task::mark_lost(&mut rows, &nodes);
        task::table(&rows, UPDATED)
    };
    assert!(shown(wire::NodeState::Down).ends_with("its node is down"));
    assert!(!shown(wire::NodeState::Ready).contains("down"));
}

const SERVICES: &str = r"ID             NAME   MODE         REPLICAS   COMMAND                  PORTS
51vbb0nzpwjw   web    replicated   2/3        nginx -g 'daemon off;'   *:8080->80/tcp";
const SERVICE: &str = r"ID:             51vbb0nzpwjw9bjwtj5zvlkd1
Name:           web
Created:        2026-11-20T15:04:05.000Z
Updated:        2026-11-20T15:04:05.000Z
Labels:         tier=front
Mode:           replicated, 2/3 running
Command:        nginx -g 'daemon off;'
Environment:    A=1
Runtime:        process
Networks:       net (10.0.0.2, fd12:3456:789a:1::2)
Endpoint mode:  vip
Ports:          *:8080->80/tcp
Constraints:    node.role==worker
Limits:         none
Reservations:   none
Restart:        always, delay 5s, unlimited attempts
Update:         1 at a time, stop-first, monitored for 5s, pause on failure
Rollback:       1 at a time, stop-first, monitored for 5s, pause on failure
Stop:           SIGTERM, killed after 10s";

#[test]
fn the_service_list_shows_replicas_and_ports() {
    let service = test_objects::service(3);
    let counts = Counts { running: 2, wanted: 3, completed: 0 };
    let rows = service::rows(&[(service.clone(), counts, InUse::default())]);
    assert_eq!(service::table(&rows), SERVICES);
    let json = serde_json::to_value(&rows).unwrap();
    assert_eq!((&json[0]["running"], &json[0]["replicas"]), (&2.into(), &3.into()));
    assert_eq!(json[0]["ports"][0]["published"], 8080);
    let networks = [(net().id, net())].into();
    let text =
        super::service_details::inspect(&service, counts, &InUse::default(), UPDATED, &networks);
    assert_eq!(text, SERVICE);
}

#[test]
fn a_service_shows_what_its_tasks_run_and_scripts_still_get_the_spec() {
    let mut service = test_objects::service(3);
    service.spec.task.image = Some(Image::of("py:1".parse().unwrap()));
    let program = wire::EarlierProgram { spec: Some((&*service.spec.task).into()), tasks: 3 };
    service.spec.task.image = Some(Image::of("py:nope".parse().unwrap()));
    let config = wire::EarlierVersions {
        kind: wire::MaterialKind::Config.into(),
        name: "motd".to_owned(),
        versions: vec![2],
        newest: 3,
    };
    let in_use = InUse::of(&wire::ServiceListing {
        service: Some((&service).into()),
        running: 3,
        in_use: Some(wire::ServiceInUse {
            earlier_programs: vec![program],
            earlier_versions: vec![config],
        }),
        ..Default::default()
    });
    let counts = Counts { running: 3, wanted: 3, completed: 0 };
    let rows = service::rows(&[(service.clone(), counts, in_use.clone())]);
    let table = service::table(&rows);
    let (columns, notes) = table.split_once("\n\n").unwrap();
    assert!(columns.contains(" py:1 ") && !columns.contains("py:nope"), "{table}");
    assert_eq!(notes, "web: 3 tasks run py:1; no task runs py:nope, which the spec names");

    let json = serde_json::to_value(&rows[0]).unwrap();
    assert_eq!(json["image"], "py:nope");
    assert_eq!(json["earlier_programs"][0]["image"], "py:1");

    let networks = service::Networks::new();
    let text = super::service_details::inspect(&service, counts, &in_use, UPDATED, &networks);
    assert!(text.contains(" 3 tasks run py:1; no task runs py:nope"), "{text}");
    assert!(text.ends_with(" config motd: version 2 (3 is newer)"), "{text}");
}

const NETWORKS: &str = r"ID             NAME   DRIVER    SUBNET        IPV6 SUBNET             VNI    INTERNAL   ENCRYPTED
000000000000   net    overlay   10.0.0.0/24   fd12:3456:789a:1::/64   4097   yes        no";

fn net() -> Network {
    Network {
        id: test_objects::network(),
        spec: NetworkSpec { internal: true, ..NetworkSpec::named("net".parse().unwrap()) },
        subnet: "10.0.0.0/24".parse().unwrap(),
        subnet6: Some("fd12:3456:789a:1::/64".parse().unwrap()),
        ..fixture::network(1)
    }
}

#[test]
fn networks_show_their_subnets() {
    let network = net();
    let rows = network::rows(std::slice::from_ref(&network));
    assert_eq!(network::table(&rows), NETWORKS);
    assert!(network::inspect(&network).contains("Internal:        yes"));
    let grown = Network { added_subnets: vec!["10.9.0.0/23".parse().unwrap()], ..network };
    assert!(network::inspect(&grown).contains("Subnet:          10.0.0.0/24, 10.9.0.0/23\n"));
    assert!(network::table(&network::rows(&[grown])).contains(" 10.0.0.0/24 +1 "));
}

#[test]
fn a_node_without_a_cluster_shows_how_to_join_one() {
    let local = wire::InfoResponse {
        version: "0.1.0".to_owned(),
        state: "none".to_owned(),
        hostname: "n1".to_owned(),
        ..wire::InfoResponse::default()
    };
    let info = cluster::info(local, None);
    assert_eq!(
        cluster::text(&info),
        "Hostname:   n1\n\
         Version:    0.1.0\n\
         This node:  not part of a cluster: create one with \"weft cluster init\", or join one with \
         \"weft cluster join\""
    );
    assert_eq!(serde_json::to_value(&info).unwrap()["node_id"], serde_json::Value::Null);
}

#[test]
fn waiting_tasks_show_their_delay_and_host_ports() {
    let mut service = test_objects::service(2);
    service.spec.task.host_ports = vec![weft_proto::spec::HostPort {
        protocol: weft_proto::spec::Protocol::Tcp,
        target: 80,
        published: 8080,
        address: None,
    }];
    let mut failed = test_objects::task(&service, 1, 1, TaskState::Failed);
    failed.status.error = "exit code 1".to_owned();
    failed.status.message = "starts again 5 s after its end".to_owned();
    let mut stays = test_objects::task(&service, 2, 2, TaskState::Running);
    stays.status.message = "waiting for its turn in the update".to_owned();
    let wait = |task: &Task, until_ms| wire::TaskWait { task_id: task.id.to_string(), until_ms };
    let now = UPDATED.after(Duration::from_secs(6));
    let until = now.after(Duration::from_secs(4)).as_millis();
    let waits = [wait(&failed, until), wait(&stays, 0)];
    let mut rows = task::rows(&[failed, stays], &task::NodeNames::new());
    task::wait(&mut rows, &waits);
    let table = task::table(&rows, now);
    for words in [
        "HOST PORTS",
        "8080->80/tcp",
        "exit code 1; starts again 5 s after its end (in 4s)",
        "waiting for its turn in the update",
    ] {
        assert!(table.contains(words), "{table}");
    }
    let json = serde_json::to_value(&rows).unwrap();
    assert_eq!(json[0]["waits_until"], until);
    assert_eq!(json[1]["waits_until"], serde_json::Value::Null);
    assert_eq!(json[0]["host_ports"][0], "8080->80/tcp");
}
