//! Tests that the routing mesh leaves the unused part of its pool to the machine.

use std::net::Ipv4Addr;

use weft_proto::spec::Protocol;

use crate::traffic::{call, serve, to};
use crate::world::{A, B, CLIENT, World, ip};

/// A client behind the nodes' default gateway, in the pool but in no node's slice.
const OFFICE: Ipv4Addr = Ipv4Addr::new(10, 255, 77, 50);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_in_an_unused_part_of_the_pool_reaches_nodes_and_tasks_and_is_reached() {
    let mut world = World::new();
    let task = world.task(B, &[]);
    world.publish(Protocol::Tcp, 8080, &[&task]);
    world.settle().await;
    ip(&world.client, &format!("addr add {OFFICE}/32 dev eth0"));
    for host in &world.hosts {
        ip(&host.netns, &format!("route add default via {CLIENT}"));
        ip(&world.client, &format!("route add {} dev eth0 src {OFFICE}", host.ip));
    }
    serve(&task.netns, 8000, "task");
    serve(&world.hosts[A].netns, 2378, "node");
    serve(&world.client, 9000, "office");
    for port in [8080, 2378] {
        assert_eq!(call(&world.client, to(world.hosts[A].ip, port)).unwrap().seen.ip(), OFFICE);
    }
    for from in [&world.hosts[A].netns, &task.netns] {
        assert_eq!(call(from, to(OFFICE, 9000)).unwrap().server, "office");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upgrade_drops_the_route_to_the_whole_pool_and_replaces_no_route_of_the_machine() {
    let mut world = World::new();
    let task = world.task(B, &[]);
    world.publish(Protocol::Tcp, 8080, &[&task]);
    world.settle().await;
    serve(&task.netns, 8000, "task");
    let host = world.hosts[A].netns.clone();
    for old in
        ["10.255.0.0/16 via 10.255.1.1", "fd78:4ae5:347b::aff:0/112 via fd78:4ae5:347b::aff:101"]
    {
        ip(&host, &format!("route add {old} dev weft0 proto 87"));
    }
    let mut connection = call(&world.client, to(world.hosts[A].ip, 8080)).unwrap();
    world.restart(A);
    world.settle().await;
    assert!(connection.alive("upgraded"));
    let routes = ip(&host, "route show") + &ip(&host, "-6 route show");
    assert!(!routes.contains("/16") && !routes.contains("/112"), "{routes}");
    assert!(routes.contains("10.255.2.0/23") && routes.contains("aff:200/119"), "{routes}");

    ip(&host, "route del 10.255.2.0/23");
    ip(&host, "route add 10.255.2.0/23 dev eth0");
    world.repair().await;
    assert!(ip(&host, "route get 10.255.2.77").contains("dev eth0"));
}
