//! Tests that traffic continues during key rotation, daemon restarts and process crashes.

use super::flow::Flow;
use super::{encrypted, in_userspace, unreconciled};
use crate::traffic::{ask, connect, run_tool, serve};
use crate::world::{World, ip};
use std::time::{Duration, Instant};
use weft_kernel::netns::Netns;
use weft_proto::object::WireguardKind;
use weft_worker_network::dataplane::Network;

const WEB: &str = "10.5.1.3";

fn flow(world: &World) -> Flow {
    Flow::begin(&world.netns("ask.1"), &world.netns("web.1"), ip(WEB))
}

async fn reconcile(world: &mut World, node: usize) {
    let (desired, active) = (world.desired(node), world.active(node));
    let round = world.planes[node - 1].reconcile(&desired, &active).await;
    assert_eq!(round.problems, Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_change_under_traffic_without_a_lost_packet() {
    let mut world = encrypted("192.168.50.").await;
    let flow = flow(&world);
    for epoch in 2..30 {
        for node in [1, 2] {
            world.send_keys(node, &[epoch - 1, epoch], epoch - 1);
            reconcile(&mut world, node).await;
        }
        let first = 1 + usize::from(epoch % 2 == 0);
        for node in [first, 3 - first] {
            world.send_keys(node, &[epoch - 1, epoch], epoch);
            reconcile(&mut world, node).await;
            flow.wait_for_more(10).await;
        }
    }
    let outcome = flow.end();
    assert!(outcome.sent > 500, "{outcome:?}");
    assert_eq!(outcome.lost, Vec::<u32>::new(), "of {}", outcome.sent);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_key_is_in_use_as_soon_as_both_nodes_know_it() {
    let mut world = in_userspace().await;
    let mut stream = connect(&world.netns("ask.1"), ip("10.5.1.101")).unwrap();
    ask(&mut stream);
    for node in [1, 2] {
        world.send_keys(node, &[1, 2], 2);
    }
    world.reconcile().await;
    let end = Instant::now() + Duration::from_secs(30);
    let epoch = |node| world.encryptor(node).status().unwrap().peers[0].epoch;
    while [epoch(1), epoch(2)] != [Some(2), Some(2)] {
        assert!(Instant::now() < end, "{:?}", [epoch(1), epoch(2)]);
        ask(&mut stream);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_daemon_restart_interrupts_nothing_even_without_keys() {
    let mut world = encrypted("192.168.50.").await;
    let flow = flow(&world);
    let mut stream = connect(&world.netns("ask.1"), ip("10.5.1.101")).unwrap();
    let before = ask(&mut stream);
    for known in [true, false] {
        if !known {
            world.clear_keys(1);
        }
        let plane = world.open(1).await;
        drop(std::mem::replace(&mut world.planes[0], plane));
        let end = Instant::now() + Duration::from_secs(10);
        loop {
            let (desired, active) = (world.desired(1), world.active(1));
            let round = world.planes[0].reconcile(&desired, &active).await;
            if round.problems.is_empty() && round.tasks.values().all(Result::is_ok) {
                break;
            }
            assert!(Instant::now() < end, "{round:?}");
            tokio::task::yield_now().await;
        }
        flow.wait_for_more(60).await;
        assert_eq!(ask(&mut stream), before);
    }
    let outcome = flow.end();
    assert!(outcome.sent > 100, "{outcome:?}");
    assert_eq!(outcome.lost, Vec::<u32>::new(), "of {}", outcome.sent);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crashed_process_is_replaced_immediately_and_connections_survive() {
    let mut world = in_userspace().await;
    let mut stream = connect(&world.netns("ask.1"), ip("10.5.1.101")).unwrap();
    let before = ask(&mut stream);
    world.encryptor(1).end().unwrap();
    // The daemon is woken up by the exit.
    let timeout = Duration::from_secs(10);
    let next_report = tokio::time::timeout(timeout, world.planes[0].changed()).await;
    assert!(next_report.is_ok(), "nobody told the daemon");
    world.reconcile().await;
    assert_eq!(ask(&mut stream), before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_cannot_encrypt_fails_the_task_with_a_reason() {
    let mut world = unreconciled("192.168.50.").await.encrypting();
    world.with[0] = Err("it has neither a module nor TUN devices".to_owned());
    let plane = world.open(1).await;
    world.planes[0] = plane;
    let (desired, active) = (world.desired(1), world.active(1));
    let round = world.planes[0].reconcile(&desired, &active).await;
    let refused = round.tasks[&world.placed("ask.1").id()].clone().unwrap_err();
    for args in ["is encrypted", "neither a module nor TUN devices"] {
        assert!(refused.contains(args), "{refused}");
    }
    assert!(!run_tool(&world.host(1), "ss", &["-Hunl"]).contains(":4789"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_port_in_use_is_reported_as_the_error_of_the_task() {
    let mut world = unreconciled("192.168.50.").await.encrypting();
    let address = (world.data_addr(1), 51840);
    let taken = world.host(1).run_in(|| std::net::UdpSocket::bind(address)).unwrap().unwrap();
    let (desired, active) = (world.desired(1), world.active(1));
    let round = world.planes[0].reconcile(&desired, &active).await;
    let refused = round.tasks[&world.placed("ask.1").id()].clone().unwrap_err();
    assert!(refused.contains("51840"), "{refused}");
    drop(taken);
    world.reconcile().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_tunnel_goes_with_the_last_encrypted_network_and_clearing_leaves_nothing() {
    let mut world = encrypted("192.168.50.").await;
    let tasks = std::mem::take(&mut world.tasks);
    world.reconcile().await;
    let left = |world: &World| Netns::list(world.run_dir(1).join("netns")).unwrap();
    assert_eq!(left(&world), Vec::<std::path::PathBuf>::new());
    assert!(!world.run_dir(1).join("encryption").exists());
    world.tasks = tasks;
    world.reconcile().await;
    serve(&world.netns("web.1"), "web.1");
    let mut stream = connect(&world.netns("ask.1"), ip(WEB)).unwrap();
    assert_eq!(ask(&mut stream), "web.1 10.5.1.2");
    for plane in &mut world.planes {
        assert_eq!(plane.clear().await, Vec::<String>::new());
    }
    assert_eq!(left(&world), Vec::<std::path::PathBuf>::new());
    let listening = run_tool(&world.host(1), "ss", &["-Hunl"]);
    assert!(!listening.contains(":51840"), "{listening}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_with_different_wireguard_backends_interoperate() {
    let mut world = unreconciled("192.168.50.").await.encrypting();
    // The other node uses this machine's default: the kernel, if it supports WireGuard.
    world.with[1] = Ok(WireguardKind::Userspace);
    let plane = world.open(2).await;
    world.planes[1] = plane;
    world.reconcile().await;
    serve(&world.netns("web.1"), "web.1");
    let flow = flow(&world);
    let mut stream = connect(&world.netns("ask.1"), ip("10.5.1.101")).unwrap();
    for epoch in 2..6 {
        for node in [1, 2] {
            world.send_keys(node, &[epoch - 1, epoch], epoch);
            reconcile(&mut world, node).await;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        assert_eq!(ask(&mut stream), "web.1 10.5.1.2");
    }
    let outcome = flow.end();
    assert_eq!(outcome.lost, Vec::<u32>::new(), "of {}", outcome.sent);
}
