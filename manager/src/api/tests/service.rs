use crate::api::tests::{Harness, harness, refused, rpc, spec};
use crate::consensus::propose::ProposeError;
use tonic::Code;
use weft_core::fixture::{TaskFixture, network, node, service, task};
use weft_proto::command::Change;
use weft_proto::object::{ManagerStatus, Service};
use weft_proto::spec::{DOCKER_STACK_LABEL, STACK_LABEL};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::wire;
use weft_proto::wire::control_server::Control;

fn two_networks() -> Harness {
    harness(vec![network(1).into(), network(2).into()])
}

fn vips(service: &wire::Service) -> Vec<String> {
    service.vips.iter().map(|vip| vip.addr.clone()).collect()
}

fn published(service: &wire::Service) -> Vec<u32> {
    service.ports.iter().map(|port| port.published).collect()
}

#[tokio::test]
async fn a_service_gets_an_address_on_each_network_and_its_ports() {
    let harness = two_networks();
    let by_id = network(2).id.to_string();
    let requested = spec(1, &["net1", &by_id], &[(8080, 80), (0, 81)]);
    let created = harness.create(requested).await.unwrap();
    assert_eq!(vips(&created), ["10.0.1.2", "10.0.2.2"]);
    assert_eq!(published(&created), [8080, 30000]);
    assert!(created.meta.unwrap().version > 0, "as it is stored");
    let stored = created.spec.unwrap().task.unwrap().networks;
    assert_eq!(stored[0].network_id, network(1).id.to_string());
}

#[tokio::test]
async fn the_networks_of_its_own_stack_come_first_whichever_label_names_it() {
    for key in [STACK_LABEL, DOCKER_STACK_LABEL] {
        let mut own = network(2);
        own.spec.labels.insert(key.to_owned(), "shop".to_owned());
        let harness = harness(vec![network(1).into(), own.into()]);
        let mut requested = spec(1, &["net1", "net2"], &[]);
        requested.labels.push(wire::Label { key: key.to_owned(), value: "shop".to_owned() });
        let created = harness.create(requested).await.unwrap();
        let stored = created.spec.unwrap().task.unwrap().networks;
        assert_eq!(stored[0].network_id, network(2).id.to_string(), "{key}");
    }
}

#[tokio::test]
async fn a_service_needs_neither_network_nor_virtual_address() {
    let harness = two_networks();
    let plain = harness.create(spec(1, &[], &[])).await.unwrap();
    assert!(plain.vips.is_empty());
    let mut dnsrr = spec(2, &["net1"], &[]);
    dnsrr.endpoint_mode = wire::EndpointMode::Dnsrr.into();
    assert!(harness.create(dnsrr).await.unwrap().vips.is_empty());
}

#[tokio::test]
async fn the_network_host_is_that_of_the_node_unless_there_is_one_of_this_name() {
    let harness = harness(vec![node(1).into()]);
    let created = harness.create(spec(1, &["host"], &[])).await.unwrap();
    let task = created.spec.unwrap().task.unwrap();
    assert!(task.networks.is_empty() && task.options.unwrap().host_network);
    let published = harness.create(spec(2, &["host"], &[(8080, 80)])).await;
    let text = published.unwrap_err().message().to_owned();
    assert!(text.contains("remove --publish"), "{text}");

    let mut own = network(1);
    own.spec.name = weft_core::fixture::name("host");
    let harness = super::harness(vec![own.into()]);
    let created = harness.create(spec(1, &["host"], &[])).await.unwrap();
    assert_eq!(vips(&created), ["10.0.1.2"]);
}

#[tokio::test]
async fn a_service_may_choose_its_address_and_keeps_it_until_it_asks_for_another() {
    let harness = two_networks();
    let with = |n, addr: &str| {
        let mut requested = spec(n, &["net1"], &[]);
        requested.task.as_mut().unwrap().networks[0].address = addr.to_owned();
        requested
    };
    let created = harness.create(with(1, "10.0.1.200")).await.unwrap();
    assert_eq!(vips(&created), ["10.0.1.200"]);
    refused(
        harness.create(with(2, "10.0.1.200")).await,
        Code::AlreadyExists,
        &["10.0.1.200", "net1", "service svc1"],
    );
    refused(
        harness.create(with(2, "10.0.2.7")).await,
        Code::InvalidArgument,
        &["10.0.2.7", "10.0.1.254"],
    );
    let mut nameless = with(2, "10.0.1.201");
    nameless.endpoint_mode = wire::EndpointMode::Dnsrr.into();
    refused(harness.create(nameless).await, Code::InvalidArgument, &["dnsrr", "ip=10.0.1.201"]);
    let update = |requested: wire::ServiceSpec| {
        harness.control.update_service(rpc(wire::UpdateServiceRequest {
            target: "svc1".to_owned(),
            spec: Some(requested),
            ..wire::UpdateServiceRequest::default()
        }))
    };
    let updated = update(with(1, "10.0.1.201")).await.unwrap().into_inner();
    assert_eq!(vips(&updated.service.unwrap()), ["10.0.1.201"]);
    let updated = update(with(1, "")).await.unwrap().into_inner();
    assert_eq!(vips(&updated.service.unwrap()), ["10.0.1.201"]);
}

#[tokio::test]
async fn invalid_service_is_rejected_before_it_is_proposed() {
    let harness = harness(vec![network(1).into()]);
    harness.create(spec(1, &[], &[(8080, 80)])).await.unwrap();
    let before = harness.fake.proposals();
    let create = |spec| harness.create(spec);
    let taken = create(spec(1, &[], &[])).await;
    refused(taken, Code::AlreadyExists, &["service svc1"]);
    refused(
        create(spec(2, &["net9"], &[])).await,
        Code::NotFound,
        &["no network \"net9\"", "net1"],
    );
    let id = network(1).id.to_string();
    let twice = create(spec(2, &["net1", &id], &[])).await;
    refused(twice, Code::InvalidArgument, &["given twice"]);
    refused(
        create(spec(2, &[], &[(8080, 81)])).await,
        Code::AlreadyExists,
        &["port 8080/tcp", "service svc1"],
    );
    let own = create(spec(2, &[], &[(2377, 80)])).await;
    refused(own, Code::InvalidArgument, &["2377/tcp", "the cluster itself"]);
    let twice = create(spec(2, &[], &[(9000, 80), (9000, 81)])).await;
    refused(twice, Code::InvalidArgument, &["published twice"]);
    let mut empty = spec(2, &[], &[]);
    empty.task.as_mut().unwrap().command.clear();
    refused(create(empty).await, Code::InvalidArgument, &["command"]);
    let mut many = spec(2, &[], &[]);
    many.replicated.as_mut().unwrap().replicas = u32::MAX;
    refused(create(many).await, Code::InvalidArgument, &["too many"]);
    let mut large = spec(2, &[], &[]);
    large.task.as_mut().unwrap().env = vec![format!("A={}", "x".repeat(128 << 10))];
    let large = create(large).await;
    refused(
        large,
        Code::InvalidArgument,
        &["service svc2 is too large: 131", "limit 131072", "weft config create"],
    );
    let none = wire::CreateServiceRequest::default();
    let none = harness.control.create_service(rpc(none)).await;
    refused(none, Code::InvalidArgument, &["service spec"]);
    assert_eq!(harness.fake.proposals(), before);
}

#[tokio::test]
async fn exhausted_network_is_reported() {
    let mut small = network(1);
    small.subnet = "10.0.1.0/29".parse().unwrap();
    small.spec.subnet = Some(small.subnet);
    let harness = harness(vec![small.into()]);
    for n in 1..=5 {
        harness.create(spec(n, &["net1"], &[])).await.unwrap();
    }
    let full = harness.create(spec(6, &["net1"], &[])).await;
    refused(full, Code::ResourceExhausted, &["no free address", "--subnet-add CIDR net1"]);
}

#[tokio::test]
async fn full_networks_grow_with_the_service_that_needs_a_virtual_ip() {
    let small = [1, 2].map(|n| {
        let subnet = format!("10.0.{n}.0/29").parse().unwrap();
        weft_proto::object::Network { subnet, ..network(n) }.into()
    });
    let harness = harness(small.into());
    for n in 1..=6 {
        harness.create(spec(n, &["net1", "net2"], &[])).await.unwrap();
    }
    let view = harness.fake.view();
    let last = view.services().find(|service| service.spec.name.as_str() == "svc6").unwrap();
    let vips: Vec<_> = last.vips.values().map(ToString::to_string).collect();
    assert_eq!(vips, ["10.127.255.2", "10.127.254.2"]);
    assert!(view.networks().all(|network| network.added_subnets.len() == 1));
}

#[tokio::test]
async fn concurrently_removed_network_is_detected() {
    let harness = two_networks();
    let net = harness.fake.view().network(network(1).id).unwrap().clone();
    harness.fake.rival(vec![Change::remove((*net).clone())]);
    let late = harness.create(spec(1, &["net1"], &[])).await;
    refused(late, Code::NotFound, &["no network \"net1\""]);
    assert_eq!(harness.fake.view().services().count(), 0);
}

#[tokio::test]
async fn concurrent_services_get_different_addresses_and_ports() {
    let harness = two_networks();
    let mut rival = service(9, 1);
    rival.vips.insert(network(1).id, "10.0.1.2".parse().unwrap());
    harness.fake.rival(vec![Change::create(rival)]);
    let created = harness.create(spec(1, &["net1"], &[])).await.unwrap();
    assert_eq!(vips(&created), ["10.0.1.3"]);
}

#[tokio::test]
async fn an_update_keeps_addresses_and_ports_that_are_still_asked_for() {
    let harness = two_networks();
    harness.create(spec(9, &["net1"], &[(0, 70)])).await.unwrap();
    let first = spec(1, &["net1"], &[(0, 80), (9000, 90)]);
    let created = harness.create(first).await.unwrap();
    assert_eq!((vips(&created), published(&created)), (vec!["10.0.1.3".into()], vec![9000, 30001]));
    let next = spec(1, &["net2", "net1"], &[(0, 80), (0, 81)]);
    let updated = harness.update("svc1", 0, next).await.unwrap();
    assert_eq!(vips(&updated), ["10.0.1.3", "10.0.2.2"]);
    assert_eq!(published(&updated), [30001, 30002]);
    assert_eq!(updated.id, created.id);
    let moved = harness.update("svc1", 0, spec(1, &["net2"], &[])).await;
    assert_eq!(vips(&moved.unwrap()), ["10.0.2.2"]);
}

#[tokio::test]
async fn update_with_a_stale_version_is_rejected() {
    let harness = two_networks();
    let created = harness.create(spec(1, &[], &[])).await.unwrap();
    let version = created.meta.unwrap().version;
    let mut scaled = spec(1, &[], &[]);
    scaled.replicated.as_mut().unwrap().replicas = 5;
    let updated = harness.update("svc1", version, scaled.clone()).await.unwrap();
    assert_eq!(updated.spec.as_ref().unwrap().replicated.unwrap().replicas, 5);
    let old = harness.update("svc1", version, spec(1, &[], &[])).await;
    refused(old, Code::Aborted, &["svc1", "weft service inspect svc1"]);
    let unchanged = harness.update("svc1", 0, scaled).await.unwrap();
    assert_eq!(unchanged.meta, updated.meta, "nothing to write");
    let renamed = harness.update("svc1", 0, spec(2, &[], &[])).await;
    refused(renamed, Code::InvalidArgument, &["cannot be renamed"]);
    let unknown = harness.update("svc7", 0, spec(7, &[], &[])).await;
    refused(unknown, Code::NotFound, &["svc1"]);
    let reserved = harness.update("svc1", 0, spec(1, &[], &[(2377, 1)])).await;
    refused(reserved, Code::InvalidArgument, &["2377"]);
}

#[tokio::test]
async fn reserved_and_ssh_ports_cannot_be_published() {
    let mut manager = node(1);
    manager.manager = Some(ManagerStatus { raft_id: 1, addr: "192.0.2.1:2390".parse().unwrap() });
    let harness = harness(vec![manager.into()]);
    let control = harness.create(spec(1, &[], &[(2390, 80)])).await;
    refused(control, Code::InvalidArgument, &["2390/tcp"]);
    let mut ssh = spec(1, &[], &[(22, 22)]);
    let everywhere = harness.create(ssh.clone()).await;
    refused(everywhere, Code::InvalidArgument, &["SSH", "address="]);
    ssh.ports[0].address = "198.51.100.0/24".to_owned();
    harness.create(ssh).await.unwrap();
}

#[tokio::test]
async fn an_update_without_a_version_follows_a_concurrent_one() {
    let harness = two_networks();
    let created = harness.create(spec(1, &[], &[])).await.unwrap();
    let id = created.id.parse().unwrap();
    let mut other = Service::clone(harness.fake.view().service(id).unwrap());
    other.spec.labels.insert("a".to_owned(), "b".to_owned());
    harness.fake.rival(vec![Change::update(other)]);
    let mut scaled = spec(1, &[], &[]);
    scaled.replicated.as_mut().unwrap().replicas = 7;
    let updated = harness.update("svc1", 0, scaled).await.unwrap();
    assert_eq!(updated.spec.unwrap().replicated.unwrap().replicas, 7);
    assert_eq!(harness.fake.proposals(), 3);
}

#[tokio::test]
async fn a_removed_service_is_gone_and_its_name_free() {
    let harness = two_networks();
    let created = harness.create(spec(1, &[], &[])).await.unwrap();
    let remove =
        || rpc(wire::RemoveServiceRequest { request_id: String::new(), target: "svc1".to_owned() });
    let gone = harness.control.remove_service(remove()).await.unwrap();
    assert_eq!(gone.into_inner().service_id, created.id);
    let again = harness.control.remove_service(remove()).await;
    refused(again, Code::NotFound, &["no service \"svc1\""]);
    assert!(harness.create(spec(1, &[], &[])).await.is_ok());
}

#[tokio::test]
async fn a_list_counts_tasks_that_run_and_are_wanted() {
    let (svc, n1) = (service(1, 3), node(1));
    let running = |n| task(n, &svc).on(&n1).state(TaskState::Running);
    let harness = harness(vec![
        running(1).into(),
        running(2).desired(DesiredState::Shutdown).into(),
        task(3, &svc).into(),
        task(4, &svc).on(&n1).state(TaskState::Failed).into(),
        service(2, 1).into(),
        svc.into(),
    ]);
    let list = |target: &str| {
        let target = target.to_owned();
        harness.control.list_services(rpc(wire::ListServicesRequest {
            target,
            ..wire::ListServicesRequest::default()
        }))
    };
    let all = list("").await.unwrap().into_inner().services;
    let shown: Vec<_> = all
        .iter()
        .map(|l| (l.service.as_ref().unwrap().spec.as_ref().unwrap().name.as_str(), l.running))
        .collect();
    assert_eq!(shown, [("svc1", 1), ("svc2", 0)]);
    let one = list("svc2").await.unwrap().into_inner().services;
    assert_eq!(one.len(), 1);
    refused(list("svc3").await, Code::NotFound, &["did you mean svc1, svc2?"]);
}

#[tokio::test]
async fn missing_leader_is_reported_to_the_caller() {
    let harness = two_networks();
    harness.fake.fail(ProposeError::NoLeader("test".to_owned()));
    let lost = harness.create(spec(1, &[], &[])).await;
    refused(lost, Code::Unavailable, &["no leader ("]);
    assert!(harness.create(spec(1, &[], &[])).await.is_ok(), "asked again");
}

/// Each task contains its spec, and so does each change of a task.
#[tokio::test]
async fn rebalancing_works_for_any_number_of_moving_tasks() {
    let nodes = [node(1), node(2)];
    let mut web = service(1, 60);
    web.spec.task.env = vec![format!("A={}", "x".repeat(100_000))];
    let mut objects = nodes.clone().map(Into::into).to_vec();
    objects.push(web.clone().into());
    let harness = harness(objects);
    let tasks = (1..=60).map(|n| {
        let task = task(n.into(), &web).slot(n).on(&nodes[0]);
        Change::create(task.state(TaskState::Running))
    });
    harness.fake.write(tasks.collect());
    let moving = || harness.fake.view().tasks().filter(|task| task.moving).count();
    let spread = async || {
        let request = wire::UpdateServiceRequest {
            target: "svc1".to_owned(),
            spec: Some((&web.spec).into()),
            rebalance: true,
            ..wire::UpdateServiceRequest::default()
        };
        let response = harness.control.update_service(rpc(request)).await;
        response.unwrap().into_inner().moving
    };
    assert_eq!(spread().await, 30);
    assert_eq!(moving(), 30);
    assert_eq!(spread().await, 30, "the same ones, as long as they move");
    assert_eq!(moving(), 30);
}

#[tokio::test]
async fn preferring_a_label_that_no_node_has_is_a_warning() {
    let mut labeled = node(1);
    labeled.spec.labels.insert("zone".to_owned(), "a".to_owned());
    for (key, expected) in [("zone", 0), ("zoen", 1)] {
        let harness = harness(vec![labeled.clone().into()]);
        let mut spec = service(1, 1).spec;
        spec.prefer = weft_proto::spec::Prefer::Label(key.to_owned());
        let request =
            wire::CreateServiceRequest { spec: Some((&spec).into()), ..Default::default() };
        let response = harness.control.create_service(rpc(request)).await.unwrap();
        let warnings = response.into_inner().warnings;
        assert_eq!(warnings.len(), expected, "{warnings:?}");
        assert!(warnings.iter().all(|warning| warning.contains("no node has the label zoen")));
    }
}
