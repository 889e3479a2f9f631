use crate::allocator::ipam::choose_address;
use crate::allocator::*;
use crate::fixture;
use crate::fixture::*;
use crate::store::State;
use proptest::prelude::*;
use std::collections::BTreeSet;
use std::net::IpAddr;
use weft_proto::command::Change;
use weft_proto::object::*;
use weft_proto::spec::*;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

fn attached(n: u8) -> Service {
    let mut service = service(n, 1);
    service.spec.task.networks =
        vec![NetworkRef { id: network_id(1), aliases: vec![], address: None }];
    service
}

fn put(change: &Change) -> &Task {
    match change {
        Change::Put { object: Object::Task(task), .. } => task,
        other @ (Change::Put { .. }
        | Change::Delete { .. }
        | Change::Guard { .. }
        | Change::UpdateRelease(_)) => {
            panic!("{other:?}")
        }
    }
}

fn now() -> Timestamp {
    Timestamp::from_millis(10)
}

#[test]
fn new_tasks_get_different_addresses_and_wait_for_a_node() {
    let web = attached(1);
    let state = state(vec![
        network(1).into(),
        web.clone().into(),
        task(1, &web).into(),
        task(2, &web).slot(2).into(),
    ]);
    let changes = plan(&state, now());
    let addresses: BTreeSet<IpAddr> =
        changes.iter().map(|change| put(change).addresses[&network_id(1)]).collect();
    assert_eq!(
        addresses,
        BTreeSet::from(["10.0.1.2".parse().unwrap(), "10.0.1.3".parse().unwrap()])
    );
    assert!(changes.iter().all(|change| put(change).status.state == TaskState::Pending));
}

#[test]
fn released_address_is_not_reused_until_the_subnet_wraps() {
    let web = attached(1);
    let mut last = task(1, &web).state(TaskState::Running);
    last.addresses.insert(network_id(1), "10.0.1.254".parse().unwrap());
    let state = state(vec![network(1).into(), web.into(), last.into()]);
    let chosen = choose_address(&state, &network(1), &BTreeSet::new());
    assert_eq!(chosen, Some("10.0.1.2".parse().unwrap()));
}

#[test]
fn task_reports_an_exhausted_network() {
    let web = attached(1);
    let mut small = network(1);
    small.subnet = "10.0.1.0/30".parse().unwrap();
    small.spec.subnet = Some(small.subnet);
    let mut first = task(1, &web).state(TaskState::Running);
    first.addresses.insert(network_id(1), "10.0.1.2".parse().unwrap());
    let start =
        state(vec![small.into(), web.clone().into(), first.into(), task(2, &web).slot(2).into()]);
    let changes = plan(&start, now());
    let waiting = put(&changes[0]);
    assert_eq!(waiting.status.state, TaskState::New);
    assert!(waiting.status.message.contains("no free address left"), "{}", waiting.status.message);
    let next = fixture::after(&start, now(), changes);
    assert_eq!(plan(&next, now()), vec![], "the reason is written once");
}

#[test]
fn subnets_avoid_networks_nodes_and_the_ingress_pool() {
    let mut near = node(1);
    near.data_addr = "10.0.2.9".parse().unwrap();
    let mut cluster = cluster();
    cluster.settings.address_pools = vec!["10.0.0.0/22".parse().unwrap()];
    let base = vec![Object::from(cluster), near.into(), network(1).into()];
    assert_eq!(choose_subnet(&state(base.clone()), None), Ok("10.0.3.0/24".parse().unwrap()));

    let mut third = network(3);
    third.subnet = "10.0.3.0/24".parse().unwrap();
    let full: State = state([base.clone(), vec![third.into()]].concat());
    assert_eq!(choose_subnet(&full, None), Err(AllocateError::Subnets { prefix: 24 }));

    let requested = |text: &str| choose_subnet(&full, Some(text.parse().unwrap()));
    assert!(matches!(requested("10.0.2.0/24"), Err(AllocateError::SubnetHoldsNode { .. })));
    assert!(matches!(requested("10.255.9.0/24"), Err(AllocateError::SubnetInIngress { .. })));
    assert!(requested("172.20.0.0/16").is_ok());
}

fn asked6(subnet6: Option<&str>) -> NetworkSpec {
    NetworkSpec { subnet6: subnet6.map(|net| net.parse().unwrap()), ..network(9).spec }
}

#[test]
fn a_network_has_an_ipv6_subnet_of_the_clusters_own_addresses() {
    let subnet = "10.0.9.0/24".parse().unwrap();
    let own = weft_proto::ipv6::unique_local(cluster().id);
    let of_own = |n: u128| {
        let first = u128::from(own.network()) + (n << 64);
        Ok(Some(ipnet::Ipv6Net::new(first.into(), 64).unwrap()))
    };
    let mut first = network(1);
    first.subnet6 = of_own(1).unwrap();
    let objects = vec![Object::from(cluster()), network(2).into(), first.into()];
    let state = state(objects);
    assert_eq!(choose_subnet6(&state, &asked6(None), subnet), of_own(2));
    let without = NetworkSpec { ipv4_only: true, ..asked6(None) };
    assert_eq!(choose_subnet6(&state, &without, subnet), Ok(None));
}

#[test]
fn ipv6_subnets_come_from_the_configured_pools_until_exhausted() {
    let mut near = node(1);
    near.data_addr = "fd12:0:0:1::9".parse().unwrap();
    let mut cluster = cluster();
    cluster.settings.address_pools = vec!["fd12::/62".parse().unwrap()];
    let mut objects = vec![Object::from(cluster), near.into()];
    let subnet = "10.0.9.0/24".parse().unwrap();
    let choose = |state: &State, requested| choose_subnet6(state, &asked6(requested), subnet);
    for (n, free) in [(2, "fd12:0:0:2::/64"), (3, "fd12:0:0:3::/64")] {
        let chosen = choose(&state(objects.clone()), None);
        assert_eq!(chosen, Ok(Some(free.parse().unwrap())));
        let mut next = network(n);
        next.subnet6 = chosen.unwrap();
        objects.push(next.into());
    }
    let full = state(objects);
    let error_of = |requested| choose(&full, requested).unwrap_err().to_string();
    assert!(error_of(None).contains("--ipv6=false"), "{}", error_of(None));
    assert!(error_of(Some("fd12:0:0:1::/64")).contains("fd12:0:0:1::9, the address of node n1"));
    assert!(error_of(Some("fd34::/121")).contains("fd34::/121 is smaller than 10.0.9.0/24"));
    assert_eq!(choose(&full, Some("fd34::/120")), Ok(Some("fd34::/120".parse().unwrap())));
}

#[test]
fn automatic_ports_skip_what_is_taken_and_stay_when_the_service_changes() {
    let port =
        |target, published| Port { protocol: Protocol::Tcp, target, published, address: None };
    let mut other = service(1, 1);
    other.ports = vec![port(80, Some(30000))];
    let state = state(vec![other.into()]);
    let requested = [port(80, None), port(81, Some(30001)), port(82, None)];
    let given = GivenPorts::new();
    let chosen = choose_ports(&state, service_id(2), &requested, &[], &given).unwrap();
    let numbers: BTreeSet<_> = chosen.iter().map(|p| (p.target, p.published)).collect();
    assert_eq!(numbers, BTreeSet::from([(80, Some(30002)), (81, Some(30001)), (82, Some(30003))]));
    let kept =
        choose_ports(&state, service_id(2), &[port(80, None)], &[port(80, Some(31000))], &given);
    assert_eq!(kept.unwrap(), [port(80, Some(31000))]);
    assert_eq!(
        choose_ports(&state, service_id(2), &[port(1, Some(30000))], &[], &given)
            .unwrap_err()
            .to_string(),
        "port 30000/tcp is published by service svc1 already: choose another one or remove it there"
    );
}

#[test]
fn node_numbers_and_vnis_are_the_lowest_free_ones() {
    let state = state(vec![cluster().into(), node(1).into(), node(3).into(), network(1).into()]);
    assert_eq!(
        choose_node_number(&state, &node(9).description, node(9).data_addr).unwrap().get(),
        2
    );
    assert_eq!(choose_vni(&state).unwrap().get(), 4098);
}

proptest! {
    #[test]
    fn subnets_that_were_chosen_are_never_refused_and_never_overlap(
        asked in proptest::collection::vec((any::<bool>(), proptest::option::of((1u16..9, 56u8..=66))), 1..12),
    ) {
        let own = weft_proto::ipv6::unique_local(cluster().id).network().segments();
        let mut world = state(vec![cluster().into()]);
        for (n, (ipv4_only, subnet6)) in (1..).zip(asked) {
            let subnet6 = subnet6.filter(|_| !ipv4_only).map(|(number, prefix)| {
                let first = [own[0], own[1], own[2], number, 0, 0, 0, 0];
                ipnet::Ipv6Net::new(first.into(), prefix).unwrap().trunc()
            });
            let mut one = network(n);
            one.spec = NetworkSpec { subnet6, ipv4_only, ..one.spec };
            one.subnet = choose_subnet(&world, None).unwrap();
            one.subnet6 = choose_subnet6(&world, &one.spec, one.subnet).unwrap();
            prop_assert_eq!(one.subnet6.is_none(), ipv4_only);
            let applied = fixture::try_changes(&world, now(), vec![Change::create(one)]);
            // A requested subnet may belong to another network.
            prop_assert!(applied.result.is_ok() || subnet6.is_some());
            world = applied.state;
        }
        let networks: Vec<_> = world.networks().collect();
        for (at, one) in networks.iter().enumerate() {
            for other in &networks[at + 1..] {
                prop_assert_eq!(one.overlap(other), None);
            }
        }
    }
}

#[test]
fn requested_address_must_be_in_range_and_free() {
    let mut web = attached(1);
    web.vips = [(network_id(1), "10.0.1.9".parse().unwrap())].into();
    let state = state(vec![network(1).into(), web.into()]);
    let requested = |addr: &str| check_address(&state, &network(1), addr.parse().unwrap());
    assert_eq!(requested("10.0.1.200"), Ok(()));
    for outside in ["10.0.2.5", "10.0.1.0", "10.0.1.1", "10.0.1.255", "fd00::5"] {
        let error = requested(outside).unwrap_err().to_string();
        assert!(error.contains("from 10.0.1.2 to 10.0.1.254"), "{error}");
    }
    let error = requested("10.0.1.9").unwrap_err().to_string();
    assert!(error.contains("in use by service"), "{error}");
}

#[test]
fn addresses_come_from_the_range_and_skip_reserved_ones() {
    let mut ranged = network(1);
    ranged.spec.ip_range = Some("10.0.1.8/30".parse().unwrap());
    ranged.spec.reserved = [("10.0.1.9".parse().unwrap(), name("printer"))].into();
    // A requested address outside the range does not affect allocation within it.
    let mut web = attached(1);
    web.vips = [(network_id(1), "10.0.1.200".parse().unwrap())].into();
    let state = state(vec![ranged.clone().into(), web.into()]);
    let mut given = BTreeSet::new();
    for expected in ["10.0.1.8", "10.0.1.10", "10.0.1.11"] {
        let chosen = choose_address(&state, &ranged, &given);
        assert_eq!(chosen, Some(expected.parse().unwrap()));
        given.extend(chosen);
    }
    assert_eq!(choose_address(&state, &ranged, &given), None);
    assert_eq!(ipam::describe_ranges(&ranged), "10.0.1.8/30");

    let requested = |addr: &str| check_address(&state, &ranged, addr.parse().unwrap());
    assert_eq!(requested("10.0.1.100"), Ok(()));
    let error = requested("10.0.1.9").unwrap_err().to_string();
    assert!(error.contains("reserved for printer"), "{error}");
}

#[test]
fn range_at_the_edge_of_the_subnet_yields_only_usable_addresses() {
    for (range, addresses) in [
        ("10.0.1.0/30", ["10.0.1.2", "10.0.1.3"].as_slice()),
        ("10.0.1.252/30", &["10.0.1.252", "10.0.1.253", "10.0.1.254"]),
    ] {
        let mut ranged = network(1);
        ranged.spec.ip_range = Some(range.parse().unwrap());
        let state = state(vec![ranged.clone().into()]);
        let mut given = BTreeSet::new();
        while let Some(addr) = choose_address(&state, &ranged, &given) {
            given.insert(addr);
        }
        let addresses = addresses.iter().map(|addr| addr.parse().unwrap());
        assert_eq!(given, addresses.collect());
    }
}

#[test]
fn rolled_back_service_gets_the_address_in_its_spec() {
    let mut web = attached(1);
    web.spec.task.networks[0].address = Some("10.0.1.200".parse().unwrap());
    let state = state(vec![network(1).into(), web.into()]);
    let changes = plan_services(&state);
    let [Change::Put { object: Object::Service(web), .. }] = changes.as_slice() else {
        panic!("{changes:?}");
    };
    assert_eq!(web.vips[&network_id(1)].to_string(), "10.0.1.200");
}

#[test]
fn services_rolled_back_in_one_round_get_different_ports_and_addresses() {
    let port = |published| Port { protocol: Protocol::Tcp, target: 80, published, address: None };
    let requested: Option<IpAddr> = Some("10.0.1.200".parse().unwrap());
    let [mut web, mut db, mut mail] = [1, 2, 3].map(attached);
    web.spec.ports = vec![port(None), port(Some(30_002))];
    db.spec.ports = vec![port(None)];
    mail.spec.ports = vec![port(Some(30_000))];
    web.spec.task.networks[0].address = requested;
    db.spec.task.networks[0].address = requested;
    let start = state(vec![network(1).into(), web.into(), db.into(), mail.into()]);
    let applied = fixture::try_changes(&start, now(), plan_services(&start));
    applied.result.unwrap();
    let has = |n: u8| {
        let service = applied.state.service(service_id(n.into())).unwrap();
        let ports = service.ports.iter().filter_map(|port| port.published);
        let address = service.vips.get(&network_id(1)).copied();
        (ports.collect::<Vec<_>>(), address)
    };
    assert_eq!(has(1), (vec![30_002, 30_000], requested));
    assert_eq!(has(2), (vec![30_001], None), "it waits for that address");
    let (ports, address) = has(3);
    assert_eq!(ports, [] as [u16; 0], "it waits for that port");
    assert!(address.is_some_and(|address| Some(address) != requested));
}

#[test]
fn service_keeps_its_port_when_another_one_rolls_back_to_it() {
    let port = Port { protocol: Protocol::Tcp, target: 80, published: Some(8080), address: None };
    let on_host = HostPort { protocol: Protocol::Tcp, target: 80, published: 8080, address: None };
    let (mut mesh, mut host) = (service(1, 1), service(2, 1));
    mesh.ports = vec![port];
    // The store accepts both in this order, as after an automatic rollback of the second.
    let start = state(vec![host.clone().into(), mesh.into()]);
    host.meta.version = 1;
    host.spec.task.host_ports = vec![on_host];
    let applied = fixture::try_changes(&start, now(), vec![Change::update(host)]);
    applied.result.unwrap();
    let ports = |n: u8| {
        let given = GivenPorts::new();
        choose_ports(&applied.state, service_id(n.into()), &[port], &[], &given)
    };
    let hosts = |n: u8| check_host_ports(&applied.state, service_id(n.into()), &[on_host]);
    assert_eq!(ports(1), Ok(vec![port]));
    assert_eq!(hosts(2), Ok(()));
    for refused in [ports(2).map(drop), ports(3).map(drop), hosts(3)] {
        assert!(matches!(refused, Err(AllocateError::PortTaken { .. })), "{refused:?}");
    }
}
