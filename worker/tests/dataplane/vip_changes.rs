//! Tests that virtual IPs are changed without reading the kernel, and that nothing is missed so.

use crate::traffic::{TIMEOUT, run_tool};
use crate::vip::world;
use crate::world::{World, placed, vip_backend};
use std::net::UdpSocket;
use std::time::Duration;
use weft_kernel::monitor::{KernelEvent, KernelObject, Monitor};
use weft_proto::object::VipBackend;
use weft_worker_network::dataplane::CHECK_EVERY;

fn bind(world: &World, task: &str, port: u16) -> UdpSocket {
    let socket = world.netns(task).run_in(|| UdpSocket::bind(("::", port))).unwrap().unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket
}

/// Sends a datagram, and fails unless `server` gets it.
fn reaches(from: &UdpSocket, to: &str, server: &UdpSocket) {
    from.send_to(b"?", to).unwrap();
    server.recv_from(&mut [0; 8]).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_daemon_finds_nothing_to_correct_after_changes() {
    let mut world = world().await;
    world.services.push(("one", 1, Some("10.5.1.103")));
    world.tasks.push(placed("one.1", 2, &[(1, "10.5.1.5")]));
    world.reconcile().await;
    world.tasks[1].ready = false;
    world.services.retain(|(name, ..)| *name != "none");
    world.reconcile().await;
    let state = |world: &World| {
        let netns = world.netns("ask.1");
        let routes = ["-4", "-6"].map(|family| {
            let all = run_tool(&netns, "ip", &[family, "route", "show", "table", "local"]);
            all.lines().filter(|line| !line.contains("proto kernel")).collect::<String>()
        });
        (routes, run_tool(&netns, "nft", &["-a", "list", "ruleset"]))
    };
    let changed = state(&world);
    assert!(changed.1.contains("10.5.1.103") && !changed.1.contains("10.5.1.102"), "{changed:?}");
    world.check_every(CHECK_EVERY).await;
    world.reconcile().await;
    assert_eq!(state(&world), changed);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_service_with_one_task_takes_few_elements_in_its_clients() {
    let mut world = world().await;
    let mut monitor = Monitor::open(&world.netns("ask.1")).unwrap();
    world.services.push(("one", 1, Some("10.5.1.103")));
    world.tasks.push(placed("one.1", 2, &[(1, "10.5.1.5")]));
    world.reconcile().await;
    let is_element =
        |event: &KernelEvent| matches!(event, KernelEvent::Added(KernelObject::Elements(..)));
    let for_each_family = match vip_backend() {
        VipBackend::Nftables => 2,
        VipBackend::Ipvs => 4,
    };
    assert_eq!(monitor.take().into_iter().filter(is_element).count(), 2 * for_each_family);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_do_not_read_what_they_do_not_touch() {
    let mut world = world().await;
    let netns = world.netns("ask.1");
    // Whatever compared the table would delete this.
    run_tool(&netns, "nft", &["add element inet weft_task vips4 { 10.5.1.200 }"]);
    world.services.push(("one", 1, Some("10.5.1.103")));
    world.tasks[1].ready = false;
    world.reconcile().await;
    world.services.retain(|(name, ..)| *name != "web");
    world.reconcile().await;
    let vips = run_tool(&netns, "nft", &["list set inet weft_task vips4"]);
    let has = ["10.5.1.101", "10.5.1.103", "10.5.1.200"].map(|vip| vips.contains(vip));
    assert_eq!(has, [false, true, true], "{vips}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_periodic_check_finds_an_element_that_another_program_added() {
    let mut world = world().await;
    world.check_every(Duration::ZERO).await;
    world.reconcile().await;
    let netns = world.netns("ask.1");
    run_tool(&netns, "nft", &["add element inet weft_task vips4 { 10.5.1.3 }"]);
    world.reconcile().await;
    let vips = run_tool(&netns, "nft", &["list set inet weft_task vips4"]);
    assert!(vips.contains("10.5.1.101") && !vips.contains("10.5.1.3"), "{vips}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn datagrams_leave_their_backend_in_both_families_and_if_they_are_older_than_the_table() {
    let mut world = world().await;
    let from = bind(&world, "ask.1", 0);
    let servers = ["web.1", "web.2"].map(|task| bind(&world, task, 7000));
    let only = async |world: &mut World, n: usize| {
        [world.tasks[1].ready, world.tasks[2].ready] = [n == 0, n == 1];
        world.reconcile().await;
    };
    let (v4, v6) = ("10.5.1.101:7000", "[fd05:1::65]:7000");
    for n in [0, 1] {
        only(&mut world, n).await;
        reaches(&from, v6, &servers[n]);
    }
    reaches(&from, v4, &servers[1]);
    // As after an upgrade, the table has no record of these flows.
    run_tool(&world.netns("ask.1"), "nft", &["flush set inet weft_task called"]);
    world.check_every(CHECK_EVERY).await;
    world.reconcile().await;
    only(&mut world, 0).await;
    reaches(&from, v4, &servers[0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_gets_all_tasks_of_its_service_once_it_calls_it_and_keeps_them() {
    let mut world = world().await;
    world.check_every(Duration::ZERO).await;
    for n in 11..=22 {
        let address: &str = format!("10.5.1.{n}").leak();
        world.tasks.push(placed(format!("ask.{n}").leak(), 2, &[(1, address)]));
    }
    let netns = world.netns("ask.1");
    let (program, args): (_, &[&str]) = match vip_backend() {
        VipBackend::Nftables => ("nft", &["list ruleset"]),
        VipBackend::Ipvs => ("ipvsadm", &["-Ln"]),
    };
    let has = |backend: &str| run_tool(&netns, program, args).contains(backend);
    world.reconcile_on(1).await;
    assert_eq!([has("10.5.1.21"), has("10.5.1.22")], [true, false]);
    bind(&world, "ask.1", 0).send_to(b"?", "10.5.1.100:7000").unwrap();
    world.reconcile_on(1).await;
    assert!(has("10.5.1.22"));
    // As after an upgrade, only the flow shows the call.
    run_tool(&netns, "nft", &["flush set inet weft_task called"]);
    world.check_every(CHECK_EVERY).await;
    world.reconcile_on(1).await;
    assert!(has("10.5.1.22"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_task_has_a_kernel_thread_for_statistics() {
    let _world = world().await;
    let processes = std::fs::read_dir("/proc").unwrap().flatten();
    let mut names =
        processes.flat_map(|process| std::fs::read_to_string(process.path().join("comm")));
    // Only a guest has no other users of IPVS.
    if vip_backend() == VipBackend::Ipvs {
        assert_eq!(names.find(|name| name.starts_with("ipvs-e:")), None);
    }
}
