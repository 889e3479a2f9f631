//! P7: measures how long traffic is still sent to a failed node.
//!
//! A task on every other node connects to the virtual IP of a service with a task on each node,
//! every few milliseconds, and resolves the names of all its tasks. The result is the time of the
//! last connection that was sent to the failed node, and of the last DNS response that contained
//! it, over all nodes.
//!
//! Compared with Docker's Swarm mode, by DNS only.

use crate::comparison::rig;
use crate::data_plane::{ProbeTarget, Prober, Task, TestCluster, is_reachable};
use crate::options::Options;
use crate::peers::program::SWARM;
use crate::peers::{SERVICE_NAME, SwarmService, SwarmTask};
use crate::report::{Better, Measurement, Report};
use crate::stats::quantile_of;
use anyhow::Context;
use std::net::SocketAddr;
use std::thread::sleep;
use std::time::{Duration, Instant};
use tokio::task::block_in_place;
use weft_kernel::netns::Netns;
use weft_rig::{Host, poll};
use weft_tests::TIMEOUT;

const SERVICE: &str = "whoami";
const PORT: u16 = 8000;
/// Node that fails.
const FAILING_NODE: &str = "n5";
/// Managers that are disconnected first, for the measurement without a quorum.
const OTHER_MANAGERS: [&str; 2] = ["n2", "n3"];
/// Duration of the measurement after the failure; managers mark a node as down after five seconds.
const MEASURE_TIME: Duration = Duration::from_secs(7);
/// Time for nodes to learn about each other: they probe each other five times a second.
const DISCOVERY_TIME: Duration = Duration::from_secs(2);

/// Duration of the measurement with a swarm, whose members detect failures after five seconds or
/// more.
const SWARM_MEASURE_TIME: Duration = Duration::from_secs(15);

/// Measures a swarm: milliseconds from the failure to the last DNS response that contained the
/// failed task; empty without a swarm.
pub(crate) fn swarm(options: &Options, report: &mut Report) -> Vec<f64> {
    if options.no_peers {
        return Vec::new();
    }
    let measured = block_in_place(|| -> anyhow::Result<Vec<f64>> {
        let rig = rig(options)?;
        let swarm_service = SwarmService::start(&rig)?;
        (0..options.kills()).map(|_| measure_swarm_failure(&swarm_service)).collect()
    });
    measured.unwrap_or_else(|error| {
        report.note(format!("P7: not compared with Swarm mode: {error:#}"));
        Vec::new()
    })
}

/// Measures a swarm once.
fn measure_swarm_failure(swarm_service: &SwarmService) -> anyhow::Result<f64> {
    let (gone, left) = swarm_service.swarm.machines.split_last().context("no member")?;
    // A node that returns still has its old task for a while.
    let known = || {
        let left: Vec<SwarmTask> =
            left.iter().map(SwarmTask::on).collect::<anyhow::Result<_>>().ok()?;
        let target = ProbeTarget {
            service: SERVICE_NAME.to_owned(),
            at: None,
            silent: SwarmTask::on(gone).ok()?.addr,
        };
        let known = left
            .iter()
            .map(|task_on| is_reachable(&task_on.netns, &target))
            .all(|is_reachable| is_reachable.unwrap_or(false));
        known.then_some((left, target))
    };
    let (left, target) = poll::until(TIMEOUT, known).context("not all tasks resolve each other")?;
    let left: Vec<&Netns> = left.iter().map(|task_on| &task_on.netns).collect();
    let [_, named] = measure_from(&gone.host, &left, &target, SWARM_MEASURE_TIME)?;
    Ok(named)
}

/// Measures on a cluster of three managers and two workers, first with a quorum and then without.
/// `swarm` has the results of the peer.
pub(crate) fn run(
    options: &Options,
    cluster: &TestCluster,
    peer: Vec<f64>,
    report: &mut Report,
) -> anyhow::Result<()> {
    block_in_place(|| {
        let nodes = cluster.inner.nodes().count();
        cluster.first_manager().weft_ok(&["network", "create", "everywhere"])?;
        let global = ["--mode", "global"];
        cluster.serve(SERVICE, "everywhere", &global, &["weft", "whoami"], nodes)?;
        let vip = (cluster.address("whoami.1", SERVICE)?, PORT).into();
        let tasks = || {
            cluster.inner.wait_running(SERVICE, nodes)?;
            cluster.tasks(SERVICE)
        };
        let mut delays = Vec::new();
        for _ in 0..options.kills() {
            delays.push(measure_failure(cluster, vip, &tasks()?)?);
        }
        report_results("with quorum", &delays, peer, report);

        let mut left = tasks()?;
        // Without managers, the last assignments stay in effect.
        wait_until_reachable(cluster, vip, &left)?;
        left.retain(|task| !OTHER_MANAGERS.contains(&task.node.as_str()));
        for name in OTHER_MANAGERS {
            cluster.inner.node(name)?.cut()?;
        }
        delays.clear();
        for _ in 0..options.kills() {
            delays.push(measure_failure(cluster, vip, &left)?);
        }
        report_results("without quorum", &delays, Vec::new(), report);
        Ok(())
    })
}

/// Milliseconds from the failure to the last connection to the failed node, and to the last DNS
/// response that contained it, as seen by these tasks.
fn measure_failure(
    cluster: &TestCluster,
    vip: SocketAddr,
    tasks: &[Task],
) -> anyhow::Result<[f64; 2]> {
    let target = wait_until_reachable(cluster, vip, tasks)?;
    let left: Vec<&Netns> =
        tasks.iter().filter(|task| task.node != FAILING_NODE).map(|task| &task.netns).collect();
    sleep(DISCOVERY_TIME);
    measure_from(cluster.inner.node(FAILING_NODE)?, &left, &target, MEASURE_TIME)
}

/// The same for clients in these namespaces; reconnects the node afterwards.
fn measure_from(
    host: &Host,
    left: &[&Netns],
    target: &ProbeTarget,
    duration: Duration,
) -> anyhow::Result<[f64; 2]> {
    let watchers: Vec<Prober> =
        left.iter().map(|netns| Prober::start(netns, target)).collect::<anyhow::Result<_>>()?;
    let cut = Instant::now();
    host.cut()?;
    sleep(duration);
    let mut last = [cut; 2];
    for watcher in watchers {
        for (last, seen) in last.iter_mut().zip(watcher.stop()?) {
            *last = seen.map_or(*last, |seen| seen.max(*last));
        }
    }
    host.heal()?;
    Ok(last.map(|last| (last - cut).as_secs_f64() * 1e3))
}

/// Waits until these tasks can reach the one on the node that will fail.
fn wait_until_reachable(
    cluster: &TestCluster,
    vip: SocketAddr,
    tasks: &[Task],
) -> anyhow::Result<ProbeTarget> {
    let (gone, left): (Vec<_>, Vec<_>) = tasks.iter().partition(|task| task.node == FAILING_NODE);
    let gone = gone.first().context("no task on the node that will fail")?;
    let target = ProbeTarget { service: SERVICE.to_owned(), at: Some(vip), silent: gone.addr };
    cluster.inner.wait("all tasks to reach the node that will fail", || {
        left.iter()
            .map(|task| is_reachable(&task.netns, &target))
            .all(|is_reachable| is_reachable.unwrap_or(false))
            .then_some(())
    })?;
    Ok(target)
}

fn report_results(when: &str, delays: &[[f64; 2]], peer: Vec<f64>, report: &mut Report) {
    let connections: Vec<f64> = delays.iter().map(|[connected, _]| *connected).collect();
    let responses: Vec<f64> = delays.iter().map(|[_, named]| *named).collect();
    let both = [(connections, "connection", Vec::new()), (responses, "DNS response", peer)];
    for (latencies, until, peer) in both {
        let most = vec![quantile_of(&latencies, 1.0)];
        let what = format!("node failure, to the last {until} that points to it; {when}");
        let measurement = Measurement::new("P7", what, "ms", Better::Less, latencies);
        report.add(if peer.is_empty() {
            measurement
        } else {
            measurement.compared_with(SWARM.label(), peer)
        });
        let what = format!("node failure, maximum of {}", delays.len());
        let measurement = Measurement::new("P7", what, "ms", Better::Less, most);
        report.add(measurement.goal(3000.0, 1000.0));
    }
}
