//! Tests what tasks with access to nodes reach there, and what they still do not.

use std::net::{IpAddr, UdpSocket};

use weft_proto::ipv6::in_mesh;
use weft_proto::spec::{NodeAccess, Protocol};

use crate::traffic::{SHORT_TIMEOUT, TIMEOUT, ask, call, call_within, serve, to};
use crate::world::{B, C, TestTask, World, ip};

fn grant(world: &mut World, task: &TestTask, access: NodeAccess) {
    world.desired.tasks.get_mut(&task.id).unwrap().spec.options.granted_node_access = access;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn control_ports_are_closed_at_every_address_even_if_published_at_another() {
    let mut world = World::new();
    let task = world.task(B, &[]);
    grant(&mut world, &task, NodeAccess::All);
    world.desired.managers = vec![to(world.hosts[C].ip, 2400)];
    for peer in world.desired.peers.values_mut() {
        (peer.docker_port, peer.data_ports.wireguard) = (Some(2401), 2402);
    }
    world.publish(Protocol::Tcp, 2401, &[&task]);
    let published = world.desired.published.get_mut(&(Protocol::Tcp, 2401)).unwrap();
    published.address = Some("127.0.0.1/32".parse().unwrap());
    world.settle().await;
    // The mesh does not know this address yet.
    ip(&world.hosts[B].netns, "addr add 203.0.113.1/24 dev eth0");
    let (own, other) = (&world.hosts[B], &world.hosts[C]);
    for port in [22, 2375, 2376, 2377, 2400, 2401, 2402] {
        serve(&own.netns, port, "node");
        serve(&other.netns, port, "node");
    }
    let gateway = own.slice.host();
    let addresses: [IpAddr; 7] = [
        gateway.into(),
        in_mesh(gateway).into(),
        own.ip.into(),
        own.ip6.into(),
        [203, 0, 113, 1].into(),
        other.ip.into(),
        other.ip6.into(),
    ];
    for addr in addresses {
        assert!(call(&task.netns, to(addr, 22)).is_ok(), "{addr}");
        for port in [2375, 2376, 2377, 2400, 2401] {
            assert!(
                call_within(&task.netns, to(addr, port), SHORT_TIMEOUT).is_err(),
                "{addr} {port}"
            );
        }
    }
    for addr in [IpAddr::from(gateway), other.ip.into(), other.ip6.into()] {
        assert!(ask(&task.netns, to(addr, 22), TIMEOUT).is_ok(), "{addr}");
        assert!(ask(&task.netns, to(addr, 2402), SHORT_TIMEOUT / 3).is_err(), "{addr}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_address_of_another_task_gives_no_access() {
    let mut world = World::new();
    let (closed, open) = (world.task(B, &[]), world.task(B, &[]));
    grant(&mut world, &open, NodeAccess::All);
    world.settle().await;
    ip(&closed.netns, &format!("addr add {}/32 dev lo", open.addr));
    let forged = closed.netns.run_in(|| UdpSocket::bind((open.addr, 0))).unwrap().unwrap();
    let honest = open.netns.run_in(|| UdpSocket::bind((open.addr, 0))).unwrap().unwrap();
    for host in [&world.hosts[B], &world.hosts[C]] {
        let server = host.netns.run_in(|| UdpSocket::bind((host.ip, 514))).unwrap().unwrap();
        server.set_read_timeout(Some(TIMEOUT)).unwrap();
        forged.send_to(b"f", (host.ip, 514)).unwrap();
        // Sent after the other on the same path: once it has arrived, that one is lost.
        honest.send_to(b"h", (host.ip, 514)).unwrap();
        let mut first = [0];
        server.recv(&mut first).unwrap();
        assert_eq!(&first, b"h");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn open_connections_end_with_the_access_that_they_need() {
    let mut world = World::new();
    let task = world.task(B, &[]);
    grant(&mut world, &task, NodeAccess::All);
    world.settle().await;
    let mut connections = [B, C].map(|host| {
        serve(&world.hosts[host].netns, 5432, "db");
        call(&task.netns, to(world.hosts[host].ip, 5432)).unwrap()
    });
    for (access, alive) in [
        (NodeAccess::All, [true, true]),
        (NodeAccess::Own, [true, false]),
        (NodeAccess::None, [false, false]),
    ] {
        grant(&mut world, &task, access);
        world.settle().await;
        assert_eq!(connections.each_mut().map(|one| one.alive("query")), alive, "{access:?}");
    }
}
