//! Tests external changes: to the underlay, to the ingress, and to our objects by other programs.

use crate::traffic::{TIMEOUT, ask, connect, connect_within, run_tool, serve};
use crate::world::{World, ip, placed, vip_backend};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use weft_desired::Desired;
use weft_kernel::netns::Netns;
use weft_proto::TaskId;
use weft_proto::object::VipBackend;
use weft_worker_network::dataplane::{DataPlane, IngressPlane, MeshUnderlay, Network};

async fn world(underlay: &'static str) -> World {
    let tasks =
        vec![placed("ask.1", 1, &[(1, "10.5.1.2")]), placed("web.1", 2, &[(1, "10.5.1.3")])];
    let services = vec![("web", 1, Some("10.5.1.101"))];
    let mut world = World::over(underlay, tasks, services).await;
    world.reconcile().await;
    serve(&world.netns("web.1"), "web.1");
    world
}

fn web_answers(world: &World) {
    let mut stream = connect(&world.netns("ask.1"), ip("10.5.1.101")).unwrap();
    assert_eq!(ask(&mut stream), "web.1 10.5.1.2");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_underlay_can_be_ipv6() {
    let world = world("fd50::").await;
    web_answers(&world);
    let links = run_tool(&world.netns("ask.1"), "ip", &["link", "show", "eth0"]);
    assert!(links.contains("mtu 1430"), "{links}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_mtu_follows_the_underlay() {
    let mut world = world("192.168.50.").await;
    let size = |world: &World| run_tool(&world.netns("ask.1"), "ip", &["link", "show", "eth0"]);
    assert!(size(&world).contains("mtu 1450"), "{}", size(&world));
    let resize = |world: &World, mtu| {
        for node in [1, 2] {
            let host = world.host(node);
            run_tool(&host, "ip", &["link", "set", "eth0", "mtu", mtu]);
        }
    };
    // As if a tunnel between the nodes came up after the daemon started: the MTU of encrypted
    // networks is then too small for IPv6.
    assert!(!*world.ipv4_only[0].borrow());
    resize(&world, "1380");
    world.reconcile().await;
    assert!(*world.ipv4_only[0].borrow());
    resize(&world, "9000");
    world.reconcile().await;
    assert!(!*world.ipv4_only[0].borrow());
    assert!(size(&world).contains("mtu 8950"), "{}", size(&world));
    web_answers(&world);
    // A temporarily missing address must not change the MTU.
    let host = world.host(1);
    let address = |verb| run_tool(&host, "ip", &["addr", verb, "192.168.50.1/24", "dev", "eth0"]);
    address("del");
    let (desired, active) = (world.desired(1), world.active(1));
    let round = world.planes[0].reconcile(&desired, &active).await;
    assert!(round.problems[0].contains("no link of this node has"), "{round:?}");
    assert!(size(&world).contains("mtu 8950"), "{}", size(&world));
    address("add");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_objects_are_restored() {
    let mut world = world("192.168.50.").await;
    world.check_every(Duration::ZERO).await;
    world.reconcile().await;
    let network = world.network_netns(1, 1);
    run_tool(&network, "ip", &["link", "del", "vx0"]);
    run_tool(&network, "nft", &["flush", "ruleset"]);
    run_tool(&world.netns("ask.1"), "ip", &["link", "del", "eth0"]);
    run_tool(&world.netns("ask.1"), "nft", &["flush", "ruleset"]);
    world.reconcile().await;
    web_answers(&world);

    let path = world.run_dir(1).join("netns");
    for path in Netns::list(path).unwrap() {
        Netns::delete(path).unwrap();
    }
    drop(network);
    world.reconcile().await;
    web_answers(&world);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_is_applied_after_its_map_was_flushed() {
    let mut world = world("192.168.50.").await;
    let (program, args): (_, &[&str]) = match vip_backend() {
        VipBackend::Nftables => ("nft", &["flush", "map", "inet", "weft_task", "slots1_v4"]),
        VipBackend::Ipvs => ("ipvsadm", &["--clear"]),
    };
    run_tool(&world.netns("ask.1"), program, args);
    world.tasks[1].ready = false;
    world.tasks.push(placed("web.2", 2, &[(1, "10.5.1.4")]));
    world.reconcile().await;
    serve(&world.netns("web.2"), "web.2");
    let mut stream = connect(&world.netns("ask.1"), ip("10.5.1.101")).unwrap();
    assert_eq!(ask(&mut stream), "web.2 10.5.1.2");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn vips_are_restored_without_any_other_change() {
    let mut world = world("192.168.50.").await;
    world.check_every(Duration::from_secs(1)).await;
    world.reconcile().await;
    // The kernel reports deleted nftables rules, but not deleted IPVS services.
    let (program, args): (_, &[&str]) = match vip_backend() {
        VipBackend::Nftables => ("nft", &["flush", "ruleset"]),
        VipBackend::Ipvs => ("ipvsadm", &["--clear"]),
    };
    let ask = world.netns("ask.1");
    run_tool(&ask, program, args);
    let back = async {
        while connect_within(&ask, ip("10.5.1.101"), Duration::from_millis(200)).is_err() {
            world.planes[0].changed().await;
            world.reconcile_on(1).await;
        }
    };
    assert!(tokio::time::timeout(TIMEOUT, back).await.is_ok());
}

/// An ingress that fails for one task, and records which tasks it was given.
#[derive(Debug)]
struct FailingIngress {
    dislikes: TaskId,
    next_report: Arc<Mutex<Vec<TaskId>>>,
}

impl IngressPlane for FailingIngress {
    async fn reconcile(
        &mut self,
        _: &Desired,
        tasks: &BTreeMap<TaskId, Netns>,
        _: &MeshUnderlay,
    ) -> BTreeMap<TaskId, String> {
        *self.next_report.lock().unwrap() = tasks.keys().copied().collect();
        BTreeMap::from([(self.dislikes, "no".to_owned())])
    }

    async fn clear(&mut self) {
        self.next_report.lock().unwrap().clear();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_ingress_gets_all_tasks_and_its_errors_are_reported_per_task() {
    let tasks = vec![placed("ask.1", 1, &[(1, "10.5.1.2")]), placed("web.1", 1, &[])];
    let world = World::new(tasks, vec![]).await;
    let next_report = Arc::new(Mutex::new(Vec::new()));
    let failing = FailingIngress {
        dislikes: world.placed("web.1").id(),
        next_report: Arc::clone(&next_report),
    };
    let mut plane = DataPlane::open(world.config(1), failing).await.unwrap();
    let active = world.active(1);
    let round = plane.reconcile(&world.desired(1), &active).await;
    assert_eq!(*next_report.lock().unwrap(), active.iter().copied().collect::<Vec<_>>());
    assert!(round.tasks[&world.placed("ask.1").id()].is_ok());
    assert_eq!(round.tasks[&world.placed("web.1").id()], Err("no".to_owned()));
    assert_eq!(plane.clear().await, Vec::<String>::new());
    assert!(next_report.lock().unwrap().is_empty());
}
