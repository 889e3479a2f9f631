//! Nodes see for themselves who has fallen silent: no request that begins after a machine's death fails,
//! whether managers can still say anything or not.

use anyhow::ensure;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use weft_rig::Host;
use weft_tests::{Cluster, ConnectionReuse, Load, LoadOptions, Report, Whoami};

const PORT: u16 = 8000;

/// How long clients wait. A connection that is asked for before anybody knows is asked for again after
/// one second, and after three, seven and fifteen: then of a task that lives.
const PATIENCE: Duration = Duration::from_secs(30);

/// What the log says of a node that fell silent.
const SILENT: &str = "does not answer";

/// Requests that say something about what a fault costs.
const ENOUGH: usize = 300;

/// `whoami` on every node, published and on a network.
fn everywhere(name: &str) -> anyhow::Result<Cluster> {
    let cluster = Cluster::start(name, 3, 2)?;
    let founder = cluster.founder();
    founder.weft_ok(&["network", "create", "demo"])?;
    founder.weft_ok(&[
        "service",
        "create",
        "--name",
        "whoami",
        "--mode",
        "global",
        "--network",
        "demo",
        "--publish",
        "8000:8000",
        "--",
        "weft",
        "whoami",
    ])?;
    cluster.wait_running("whoami", 5)?;
    Ok(cluster)
}

/// Waits until these nodes have had answers of all tasks: who never answered cannot fall silent.
fn wait_until_met(cluster: &Cluster, nodes: &[&Host]) -> anyhow::Result<()> {
    for node in nodes {
        wait_for_tasks(cluster, node, 5)?;
    }
    Ok(())
}

/// Waits until a node has passed requests on to so many tasks.
fn wait_for_tasks(cluster: &Cluster, node: &Host, count: usize) -> anyhow::Result<()> {
    let mut seen = BTreeSet::new();
    cluster.wait(&format!("{count} tasks through {}", node.name()), || {
        let page = cluster.get(node, PORT).ok()?;
        seen.insert(Whoami::parse(&page).ok()?.task);
        (seen.len() == count).then_some(())
    })
}

/// Asks these nodes without a pause, while `fault` makes others fall silent and until so many requests
/// were answered after that. Says also when the fault was complete.
fn asked_during(
    cluster: &Cluster,
    nodes: &[&Host],
    fault: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<(Report, Instant)> {
    let targets: Vec<SocketAddr> = nodes.iter().map(|n| (n.addr(), PORT).into()).collect();
    let manners = LoadOptions {
        habits: &[ConnectionReuse::Fresh],
        patience: PATIENCE,
        ..LoadOptions::default()
    };
    let load = Load::start(cluster.client.netns(), &targets, manners)?;
    fault()?;
    let (dead, before) = (Instant::now(), load.answered());
    cluster
        .wait("enough answers after it", || (load.answered() >= before + ENOUGH).then_some(()))?;
    Ok((load.stop()?, dead))
}

/// No request that began after the fault may have failed, and so many before: those that were with the
/// dead when they died.
fn judge(report: &Report, dead: Instant, most: usize) -> anyhow::Result<()> {
    let late = report.last_failed.is_some_and(|begun| begun > dead);
    ensure!(!late && report.failed.len() <= most, "{report:?}");
    Ok(())
}

/// As when a machine loses its power.
fn die(host: &Host) -> anyhow::Result<()> {
    host.cut()?;
    Ok(host.kill_all()?)
}

#[test]
fn no_request_that_begins_after_a_machines_death_fails() -> anyhow::Result<()> {
    let cluster = everywhere("dies")?;
    let alive: Vec<&Host> = cluster.nodes().filter(|n| n.name() != "n5").collect();
    wait_until_met(&cluster, &alive)?;
    let (report, dead) = asked_during(&cluster, &alive, || die(cluster.node("n5")?))?;
    judge(&report, dead, alive.len())?;
    cluster.down()
}

#[test]
fn nodes_without_a_majority_of_managers_go_round_the_dead_and_take_them_back() -> anyhow::Result<()>
{
    let cluster = everywhere("alone")?;
    let alive: Vec<&Host> =
        ["n1", "n4"].map(|name| cluster.node(name)).into_iter().collect::<Result<_, _>>()?;
    wait_until_met(&cluster, &alive)?;
    let (report, dead) = asked_during(&cluster, &alive, || {
        // Two managers first: from then on nobody can say that anything is down.
        for name in ["n2", "n3"] {
            die(cluster.node(name)?)?;
        }
        Ok(cluster.node("n5")?.cut()?)
    })?;
    judge(&report, dead, 3 * alive.len())?;
    // It comes back with its tasks, and there is still no majority.
    cluster.node("n5")?.heal()?;
    for node in &alive {
        wait_for_tasks(&cluster, node, 3)?;
    }
    cluster.down()
}

#[test]
fn a_machine_whose_processors_are_all_busy_takes_nobody_for_dead() -> anyhow::Result<()> {
    let cluster = everywhere("spins")?;
    let nodes: Vec<&Host> = cluster.nodes().collect();
    wait_until_met(&cluster, &nodes)?;
    let said = || nodes.iter().map(|node| node.log().matches(SILENT).count()).sum::<usize>();
    let before = said();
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
        let asked = asked_during(&cluster, &nodes, || Ok(()));
        busy.store(false, Ordering::Relaxed);
        asked
    })?;
    assert_eq!(report.failed, Vec::<String>::new());
    assert_eq!(said(), before, "nobody died");
    cluster.down()
}
