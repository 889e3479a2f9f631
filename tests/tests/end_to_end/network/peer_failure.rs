//! Nodes detect failed peers themselves: no request that starts after a machine has died fails,
//! with or without a quorum of managers.

use anyhow::ensure;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use weft_rig::Host;
use weft_tests::{Cluster, ConnectionReuse, Load, LoadOptions, Report, Whoami};

const PORT: u16 = 8000;

/// Timeout of clients. A connection that is opened before the failure is detected retransmits its
/// SYN after 1, 3, 7 and 15 seconds, and then reaches a live task.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(30);

/// Log messages about an unresponsive node, of the data plane and of Raft.
const UNRESPONSIVE: [&str; 2] = ["peer node is unreachable", "is not responding"];

/// Minimum number of requests for a meaningful result.
const MIN_REQUESTS: usize = 300;

/// Starts a cluster with `whoami` on every node, published and on a network.
fn start_cluster(name: &str) -> anyhow::Result<Cluster> {
    let cluster = Cluster::start(name, 3, 2)?;
    let first_manager = cluster.first_manager();
    first_manager.weft_ok(&["network", "create", "demo"])?;
    cluster.command(
        "service create --name whoami --mode global --network demo --publish 8000:8000 \
         -- weft whoami",
        "",
    )?;
    cluster.wait_running("whoami", 5)?;
    Ok(cluster)
}

/// Waits until these nodes have had responses from all tasks, since a peer that never responded
/// cannot be detected as failed.
fn wait_until_peers_seen(cluster: &Cluster, nodes: &[&Host]) -> anyhow::Result<()> {
    for node in nodes {
        wait_for_tasks(cluster, node, 5)?;
    }
    Ok(())
}

/// Waits until a node has forwarded requests to this many tasks.
fn wait_for_tasks(cluster: &Cluster, node: &Host, count: usize) -> anyhow::Result<()> {
    let mut seen = BTreeSet::new();
    cluster.wait(&format!("{count} tasks through {}", node.name()), || {
        let page = cluster.get(node, PORT).ok()?;
        seen.insert(Whoami::parse(&page).ok()?.task);
        (seen.len() == count).then_some(())
    })
}

/// Sends requests to these nodes without a pause, while `fault` takes others down and until enough
/// requests have succeeded afterwards. Also returns when the fault was complete.
fn load_during(
    cluster: &Cluster,
    nodes: &[&Host],
    fault: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<(Report, Instant)> {
    let targets: Vec<SocketAddr> = nodes.iter().map(|n| (n.addr(), PORT).into()).collect();
    let manners = LoadOptions {
        reuse_modes: &[ConnectionReuse::Fresh],
        timeout: CLIENT_TIMEOUT,
        ..LoadOptions::default()
    };
    let load = Load::start(cluster.client.netns(), &targets, manners)?;
    fault()?;
    let (dead, before) = (Instant::now(), load.succeeded());
    cluster.wait("enough responses after the fault", || {
        (load.succeeded() >= before + MIN_REQUESTS).then_some(())
    })?;
    Ok((load.stop()?, dead))
}

/// Checks that no request that started after the fault failed, and at most `most` earlier ones:
/// those that were in flight on the dead nodes.
fn check_failures(report: &Report, dead: Instant, most: usize) -> anyhow::Result<()> {
    let late = report.last_failed.is_some_and(|started| started > dead);
    ensure!(!late && report.failed.len() <= most, "{report:?}");
    Ok(())
}

/// Simulates a power failure.
fn power_off(host: &Host) -> anyhow::Result<()> {
    host.cut()?;
    Ok(host.kill_all()?)
}

#[test]
fn no_request_that_starts_after_a_machine_dies_fails() -> anyhow::Result<()> {
    let cluster = start_cluster("dies")?;
    let alive: Vec<&Host> = cluster.nodes().filter(|n| n.name() != "n5").collect();
    wait_until_peers_seen(&cluster, &alive)?;
    let (report, dead) = load_during(&cluster, &alive, || power_off(cluster.node("n5")?))?;
    check_failures(&report, dead, alive.len())?;
    cluster.down()
}

#[test]
fn nodes_without_a_quorum_route_around_dead_nodes_and_use_them_again_when_they_return()
-> anyhow::Result<()> {
    let cluster = start_cluster("alone")?;
    let alive: Vec<&Host> =
        ["n1", "n4"].map(|name| cluster.node(name)).into_iter().collect::<Result<_, _>>()?;
    wait_until_peers_seen(&cluster, &alive)?;
    let (report, dead) = load_during(&cluster, &alive, || {
        // Two managers first: without a quorum, no node can be marked down.
        for name in ["n2", "n3"] {
            power_off(cluster.node(name)?)?;
        }
        Ok(cluster.node("n5")?.cut()?)
    })?;
    check_failures(&report, dead, 3 * alive.len())?;
    // It returns with its tasks, and there is still no quorum.
    cluster.node("n5")?.heal()?;
    for node in &alive {
        wait_for_tasks(&cluster, node, 3)?;
    }
    cluster.down()
}

#[test]
fn a_machine_with_saturated_cpus_considers_no_peer_dead() -> anyhow::Result<()> {
    let cluster = start_cluster("spins")?;
    let nodes: Vec<&Host> = cluster.nodes().collect();
    wait_until_peers_seen(&cluster, &nodes)?;
    let output = || {
        let logs: String = nodes.iter().map(|node| node.log()).collect();
        UNRESPONSIVE.iter().map(|message| logs.matches(message).count()).sum::<usize>()
    };
    let before = output();
    let busy = AtomicBool::new(true);
    let cores = std::thread::available_parallelism().map_or(2, usize::from);
    let (report, _) = std::thread::scope(|scope| {
        for _ in 0..2 * cores {
            scope.spawn(|| {
                while busy.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            });
        }
        let requested = load_during(&cluster, &nodes, || Ok(()));
        busy.store(false, Ordering::Relaxed);
        requested
    })?;
    assert_eq!(report.failed, Vec::<String>::new());
    assert_eq!(output(), before, "nobody died");
    cluster.down()
}
