//! Tests that objects deleted by other programs are restored promptly, and that the daemon's own
//! changes trigger no repair.

use crate::traffic::{TIMEOUT, ask, connect, run_tool, serve};
use crate::world::{World, ip, placed};
use std::collections::BTreeSet;
use std::time::Duration;
use weft_kernel::netns::Netns;
use weft_worker_network::dataplane::Network;

async fn world() -> World {
    let tasks =
        vec![placed("ask.1", 1, &[(1, "10.5.1.2")]), placed("web.1", 2, &[(1, "10.5.1.3")])];
    let services = vec![("web", 1, Some("10.5.1.101"))];
    let mut world = World::new(tasks, services).await.encrypting();
    world.reconcile().await;
    serve(&world.netns("web.1"), "web.1");
    world
}

/// Runs rounds on node 1 while it requests them, and returns how many.
async fn rounds_until_quiet(world: &mut World) -> usize {
    let mut rounds = 0;
    // A recheck follows within a second.
    while tokio::time::timeout(Duration::from_secs(3), world.planes[0].changed()).await.is_ok() {
        world.reconcile_on(1).await;
        rounds += 1;
        assert!(rounds < 20, "it never comes to rest");
    }
    rounds
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_objects_are_restored_automatically() {
    let mut world = world().await;
    let network = || world.network_netns(1, 1);
    let (network, task, tunnel) = (network(), world.netns("ask.1"), world.tunnel_netns(1));
    let thefts: [(&Netns, &str, &str); 10] = [
        (&network, "ip", "link del vx0"),
        (&network, "ip", "link set br0 down"),
        (&network, "ip", "link del br0"),
        (&network, "ip", "neigh del 10.5.1.3 dev br0"),
        (&network, "bridge", "fdb del 02:00:0a:05:01:03 dev vx0 self"),
        (&network, "nft", "flush chain bridge weft pre"),
        (&task, "nft", "flush ruleset"),
        (&task, "ip", "link del eth0"),
        (&tunnel, "nft", "flush set inet weft members"),
        (&tunnel, "ip", "route del 169.254.0.0/16"),
    ];
    for (netns, program, args) in thefts {
        let before = *world.repairs[0].borrow();
        let args: Vec<_> = args.split(' ').collect();
        run_tool(netns, program, &args);
        while *world.repairs[0].borrow() == before {
            let changed = world.planes[0].changed();
            let waited = tokio::time::timeout(6 * TIMEOUT, changed).await;
            assert!(waited.is_ok(), "nobody saw {program} {args:?}");
            world.reconcile_on(1).await;
        }
        let mut stream = connect(&world.netns("ask.1"), ip("10.5.1.101")).unwrap();
        assert_eq!(ask(&mut stream), "web.1 10.5.1.2", "after {program} {args:?}");
    }
    rounds_until_quiet(&mut world).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_daemons_own_changes_cause_no_repairs_and_settle() {
    let mut world = world().await;
    for _ in 0..5 {
        world.tasks.push(placed("web.2", 2, &[(1, "10.5.1.4")]));
        world.tasks.push(placed("more.1", 1, &[(1, "10.5.1.5"), (2, "10.5.2.5")]));
        world.reconcile().await;
        world.tasks.truncate(2);
        world.reconcile().await;
    }
    rounds_until_quiet(&mut world).await;
    assert_eq!(*world.repairs[0].borrow(), 0);
}

/// A round that read the network would find the stray entry, and delete it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn endpoints_come_and_go_without_a_read_of_their_network_then_or_later() {
    let mut world = world().await;
    let network = world.network_netns(1, 1);
    let stray = ["neigh", "add", "10.5.1.99", "lladdr", "02:00:00:00:00:99", "dev", "br0"];
    run_tool(&network, "ip", &stray);
    let state = || {
        run_tool(&network, "ip", &["neigh", "show", "nud", "permanent"])
            + &run_tool(&network, "bridge", &["fdb", "show"])
            + &run_tool(&network, "nft", &["list", "ruleset"])
    };
    let sorted =
        |state: String| state.split([',', '\n']).map(str::trim).map(str::to_owned).collect();
    let before: BTreeSet<_> = sorted(state());
    world.tasks.push(placed("web.2", 2, &[(1, "10.5.1.4")]));
    world.tasks.push(placed("more.1", 1, &[(1, "10.5.1.5")]));
    world.reconcile().await;
    assert!(["10.5.1.4", "10.5.1.5", "10.5.1.99"].iter().all(|ip| state().contains(ip)));
    world.tasks.truncate(2);
    world.reconcile().await;
    rounds_until_quiet(&mut world).await;
    assert_eq!(sorted(state()), before);
    world.check_every(Duration::ZERO).await;
    world.reconcile().await;
    assert!(!state().contains("10.5.1.99"));
}
