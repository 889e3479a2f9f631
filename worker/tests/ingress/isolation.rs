//! Tests which addresses tasks and external hosts cannot reach, and which ones tasks can.

use std::io::ErrorKind;
use std::net::{IpAddr, UdpSocket};
use std::thread::sleep;
use std::time::{Duration, Instant};

use weft_kernel::netns::Netns;
use weft_proto::spec::Protocol;

use crate::traffic::{SHORT_TIMEOUT, TIMEOUT, ask, call, call_within, serve, to};
use crate::world::{A, B, C, CLIENT, World, ip, run_tool, write_sysctl};

fn client() -> IpAddr {
    CLIENT.parse().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_task_reaches_the_outside_with_its_nodes_address() {
    let mut world = World::new();
    let open = world.network(1, false);
    let (alone, attached) = (world.task(B, &[]), world.task(B, &[open]));
    world.settle().await;
    serve(&world.client, 80, "outside");
    for task in [alone, attached] {
        let mut connection = call(&task.netns, to(client(), 80)).unwrap();
        assert_eq!(connection.seen.ip(), IpAddr::from(world.hosts[B].ip));
        assert!(connection.alive("out there"));
        let (_, seen) = ask(&task.netns, to(client(), 80), TIMEOUT).unwrap();
        assert_eq!(seen.ip(), IpAddr::from(world.hosts[B].ip));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_task_on_internal_networks_only_has_no_outside_but_can_be_published() {
    let mut world = World::new();
    let internal = world.network(1, true);
    let task = world.task(B, &[internal]);
    world.publish(Protocol::Tcp, 8080, &[&task]);
    world.settle().await;
    serve(&world.client, 80, "outside");
    serve(&task.netns, 8000, "b");
    let refused = call(&task.netns, to(client(), 80)).err().unwrap();
    assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
    assert!(ask(&task.netns, to(client(), 80), SHORT_TIMEOUT).is_err());
    let connection = call(&world.client, to(world.hosts[A].ip, 8080)).unwrap();
    assert_eq!(connection.seen, connection.local);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_task_reaches_no_other_port_of_a_node_and_no_other_task() {
    let mut world = World::new();
    let (one, two, far) = (world.task(B, &[]), world.task(B, &[]), world.task(C, &[]));
    world.publish(Protocol::Tcp, 8080, &[&two]);
    world.settle().await;
    ip(&world.hosts[B].netns, "addr add 198.51.100.1/24 dev eth0");
    world.settle().await;
    // The mesh does not know this address yet.
    ip(&world.hosts[B].netns, "addr add 203.0.113.1/24 dev eth0");
    for netns in [&world.hosts[B].netns, &world.hosts[C].netns, &world.client] {
        serve(netns, 22, "ssh");
    }
    for task in [&two, &far] {
        serve(&task.netns, 8000, "task");
    }
    let walls = [
        to(world.hosts[B].ip, 22),
        to("198.51.100.1".parse::<IpAddr>().unwrap(), 22),
        to("203.0.113.1".parse::<IpAddr>().unwrap(), 22),
        to(world.hosts[C].ip, 22),
        to(world.hosts[B].slice.host(), 22),
        to(world.hosts[B].slice.router(), 22),
        to(two.addr, 8000),
        to(far.addr, 8000),
    ];
    for at in walls {
        assert!(call_within(&one.netns, at, SHORT_TIMEOUT).is_err(), "tcp {at}");
        assert!(ask(&one.netns, at, SHORT_TIMEOUT / 3).is_err(), "udp {at}");
    }
    // Allowed paths must work, to show that the refusals above come from the filter.
    assert_eq!(call(&one.netns, to(client(), 22)).unwrap().server, "ssh");
    let connection = call(&one.netns, to(world.hosts[C].ip, 8080)).unwrap();
    assert_eq!(connection.server, "task");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_task_reaches_http_routes_at_every_node_and_nothing_else_there() {
    let mut world = World::new();
    let task = world.task(B, &[]);
    world.settle().await;
    let (own, other) = (world.hosts[B].ip, world.hosts[C].ip);
    let own6 = world.hosts[B].ip6;
    for (host, name) in [(B, "router"), (C, "elsewhere")] {
        for port in [22, 80, 443] {
            serve(&world.hosts[host].netns, port, name);
        }
    }
    serve(&task.netns, 8000, "task");
    let refused = |at| call_within(&task.netns, at, SHORT_TIMEOUT).is_err();
    assert!(refused(to(own, 80)) && refused(to(other, 80)));
    world.route();
    world.publish(Protocol::Tcp, 443, &[&task]);
    world.settle().await;
    for at in [to(own, 80), to(own6, 80), to(other, 80)] {
        let connection = call(&task.netns, at).unwrap();
        assert_eq!(connection.server, "router", "at {at}");
    }
    for at in [to(own, 443), to(other, 443)] {
        let connection = call(&task.netns, at).unwrap();
        assert_eq!(connection.server, "task", "{at} is published");
    }
    assert!(refused(to(own, 22)) && refused(to(other, 22)));
    let outside = call(&world.client, to(other, 80)).unwrap();
    assert_eq!(outside.server, "elsewhere", "only tasks are led away");
    world.desired.http_services.clear();
    world.settle().await;
    assert!(refused(to(own, 80)) && refused(to(other, 80)));
}

/// Masqueraded frames would look like those of a member node.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_task_cannot_send_vxlan_to_another_node() {
    let mut world = World::new();
    let task = world.task(B, &[]);
    world.settle().await;
    let other = &world.hosts[A].netns;
    // An address that the cluster does not know.
    ip(other, "addr add 192.0.2.101/24 dev eth0");
    let script = world.hosts[A].run_dir.join("spy.nft");
    let text = "table inet spy {\n chain c {\n type filter hook prerouting priority -400\n udp dport 4789 counter\n udp dport 4790 counter\n }\n}\n";
    std::fs::write(&script, text).unwrap();
    run_tool(other, "nft", &format!("-f {}", script.display()));
    let socket = || UdpSocket::bind("0.0.0.0:0").unwrap();
    let socket = task.netns.run_in(socket).unwrap();
    for at in ["192.0.2.1:4789", "192.0.2.101:4789"] {
        for _ in 0..5 {
            _ = socket.send_to(&[0; 60], at);
        }
    }
    // Sent after the others on the same path: once it has arrived, they are lost.
    socket.send_to(&[0; 60], "192.0.2.101:4790").unwrap();
    let spied = || run_tool(other, "nft", "list table inet spy");
    let started = Instant::now();
    while !spied().contains("udp dport 4790 counter packets 1") {
        assert!(started.elapsed() < TIMEOUT, "{}", spied());
        sleep(Duration::from_millis(10));
    }
    let spied = spied();
    assert!(spied.contains("udp dport 4789 counter packets 0"), "{spied}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn packets_with_a_spoofed_source_are_dropped() {
    let mut world = World::new();
    let (one, two) = (world.task(B, &[]), world.task(B, &[]));
    world.settle().await;
    serve(&world.client, 80, "outside");
    ip(&one.netns, &format!("addr add {}/32 dev lo", two.addr));
    let lie = format!("{}:0", two.addr);
    let socket = || UdpSocket::bind(lie.as_str()).unwrap();
    let socket = one.netns.run_in(socket).unwrap();
    socket.send_to(b"lie", to(client(), 80)).unwrap();
    let (_, seen) = ask(&one.netns, to(client(), 80), TIMEOUT).unwrap();
    assert_eq!(seen.ip(), IpAddr::from(world.hosts[B].ip));
    assert!(!listening(&world.hosts[B].netns).contains(&two.addr.to_string()));
}

fn listening(host: &Netns) -> String {
    run_tool(host, "conntrack", "-L")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_external_host_cannot_reach_tasks_by_routing_through_a_node() {
    let mut world = World::new();
    let task = world.task(B, &[]);
    world.publish(Protocol::Tcp, 8080, &[&task]);
    world.settle().await;
    serve(&task.netns, 8000, "b");
    write_sysctl(&world.client, "net/ipv4/conf/all/rp_filter", "0");
    let route = format!("route add 10.255.0.0/16 via {}", world.hosts[B].ip);
    ip(&world.client, &route);
    let direct = call_within(&world.client, to(task.addr, 8000), SHORT_TIMEOUT);
    assert!(direct.is_err());
    assert!(call(&world.client, to(world.hosts[B].ip, 8080)).is_ok());
    assert!(call(&world.client, to(world.hosts[A].ip, 8080)).is_ok());
}
