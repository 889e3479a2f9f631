//! Tests that a small change reads nothing from the kernel, and ends where a full comparison does.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::thread;
use std::thread::JoinHandle;
use std::time::Duration;

use weft_kernel::monitor::{KernelEvent, KernelObject, Monitor};
use weft_proto::spec::Protocol;
use weft_worker_network::dataplane::IngressPlane;
use weft_worker_network::drift::ManagedNetns;

use crate::lifecycle::dump;
use crate::traffic::{call, serve, to};
use crate::world::{A, B, C, World, ip, run_tool};

/// Adds and removes tasks, ports and a node, and calls `check` after each step.
async fn make_small_changes(world: &mut World, mut check: impl AsyncFnMut(&mut World)) {
    let (a, b) = (world.task(A, &[]), world.task(B, &[]));
    world.settle().await;
    check(world).await;
    for backends in [&[&a, &b][..], &[&b]] {
        world.publish(Protocol::Tcp, 8080, backends);
        world.settle().await;
        check(world).await;
    }
    world.hosts[A].tasks.remove(&a.id);
    let gone = world.hosts.pop().unwrap();
    let peer = world.desired.peers.remove(&gone.id).unwrap();
    world.settle().await;
    // The route to its slice stays while connections are reset.
    tokio::time::sleep(Duration::from_secs(5)).await;
    world.settle().await;
    check(world).await;
    world.desired.peers.insert(gone.id, peer);
    world.hosts.push(gone);
    world.desired.published.clear();
    world.settle().await;
    check(world).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_comparison_finds_nothing_to_do_after_small_changes() {
    let mut world = World::new();
    world.route();
    world.settle().await;
    world.settle().await;
    let everything = |world: &World| {
        let inner = world.inner(A);
        [dump(&world.hosts[A].netns), dump(&inner), run_tool(&inner, "bridge", "fdb show dev vxi")]
    };
    make_small_changes(&mut world, async |world| {
        let before = everything(world);
        world.restart(A);
        world.settle().await;
        assert_eq!(before, everything(world));
    })
    .await;
}

/// A round that read the kernel would find the strays, and delete them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn small_changes_read_no_links_routes_or_neighbours_and_ask_for_no_check() {
    let mut world = World::new();
    world.settle().await;
    let inner = world.inner(A);
    ip(&inner, "neigh add 198.51.100.1 lladdr 02:00:00:00:00:99 dev vxi");
    ip(&inner, "link add t99 type veth peer name stray");
    let strays = || ["198.51.100.1", "t99"].map(|stray| dump(&inner).contains(stray));
    let mut monitors =
        [(ManagedNetns::Host, &world.hosts[A].netns), (ManagedNetns::Ingress, &inner)]
            .map(|(key, netns)| (key, Monitor::open(netns).unwrap()));
    let mut removals = 0;
    make_small_changes(&mut world, async |world| {
        assert_eq!(strays(), [true; 2]);
        for (key, monitor) in &mut monitors {
            let mut gone = BTreeSet::new();
            for event in monitor.take() {
                match event {
                    KernelEvent::Added(object) => _ = gone.remove(&object),
                    KernelEvent::Removed(KernelObject::Elements(..)) => {}
                    KernelEvent::Removed(object) => _ = gone.insert(object),
                }
            }
            removals += gone.len();
            gone.retain(|object| world.hosts[A].ingress.needs(*key, object));
            assert_eq!(gone, BTreeSet::new(), "in {key}");
        }
    })
    .await;
    assert!(removals > 0);
    let vxi = KernelObject::Link("vxi".to_owned());
    assert!(world.hosts[A].ingress.needs(ManagedNetns::Ingress, &vxi));
    world.repair().await;
    assert_eq!(strays(), [false; 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unanswered_attempt_reaches_another_task_once_its_own_is_removed() {
    let mut world = World::new();
    let (silent, live) = (world.task(B, &[]), world.task(C, &[]));
    world.publish(Protocol::Tcp, 8080, &[&silent]);
    world.settle().await;
    world.settle().await;
    serve(&live.netns, 8000, "live");
    // One counter for each address family.
    let drop_all = "add table inet t { chain c { type filter hook input priority 0 ; \
                    meta nfproto ipv4 tcp dport 8000 counter drop ; \
                    meta nfproto ipv6 tcp dport 8000 counter drop ; } ; }";
    run_tool(&silent.netns, "nft", drop_all);
    let attempts = [IpAddr::from(world.hosts[A].ip), world.hosts[A].ip6.into()].map(|ip| {
        let client = world.client.clone();
        thread::spawn(move || call(&client, to(ip, 8080)).map(|connection| connection.server))
    });
    while run_tool(&silent.netns, "nft", "list table inet t").contains("packets 0") {
        assert!(!attempts.iter().any(JoinHandle::is_finished), "an attempt did not arrive");
    }
    world.publish(Protocol::Tcp, 8080, &[&live]);
    world.settle().await;
    for attempt in attempts {
        assert_eq!(attempt.join().unwrap().unwrap(), "live");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_connection_fails_when_a_node_and_its_first_backend_arrive_together() {
    let mut world = World::new();
    let (b, c) = (world.task(B, &[]), world.task(C, &[]));
    world.publish(Protocol::Tcp, 8080, &[&b]);
    world.settle().await;
    serve(&b.netns, 8000, "b");
    serve(&c.netns, 8000, "c");
    let (client, entry) = (world.client.clone(), to(world.hosts[A].ip, 8080));
    let late = world.hosts.pop().unwrap();
    for _ in 0..20 {
        world.publish(Protocol::Tcp, 8080, &[&b]);
        let peer = world.desired.peers.remove(&late.id).unwrap();
        world.settle().await;
        world.desired.peers.insert(late.id, peer);
        world.publish(Protocol::Tcp, 8080, &[&c]);
        let client = client.clone();
        let calls = thread::spawn(move || while call(&client, entry).unwrap().server != "c" {});
        world.settle().await;
        calls.join().unwrap();
    }
    world.hosts.push(late);
}
