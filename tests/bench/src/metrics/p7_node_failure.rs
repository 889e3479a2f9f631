//! P7: measures how long traffic is still sent to a failed node.
//!
//! A task on every other node connects to the virtual IP of a service with a task on each node,
//! every few milliseconds, and resolves the names of all its tasks. The result is the time of the
//! last connection that was sent to the failed node, and of the last DNS answer that contained it,
//! over all nodes.
//!
//! Compared with Docker's Swarm mode, by DNS only.

use crate::comparison::{SWARM, rig};
use crate::data_plane::{ProbeTarget, Prober, Task, TestCluster, knows};
use crate::options::Options;
use crate::peers::{CREW, Swarm, SwarmService, SwarmTask};
use crate::report::{Better, Measurement, Report};
use crate::stats::quantile_of;
use anyhow::Context;
use std::net::SocketAddr;
use std::thread::sleep;
use std::time::{Duration, Instant};
use tokio::task::block_in_place;
use weft_kernel::netns::Netns;
use weft_rig::{Host, poll};
use weft_tests::CEILING;

const SERVICE: &str = "whoami";
const PORT: u16 = 8000;
/// Node that fails.
const SILENT: &str = "n5";
/// Managers that are disconnected first, for the measurement without a quorum.
const OTHERS: [&str; 2] = ["n2", "n3"];
/// Duration of the measurement after the failure; managers mark a node as down after five seconds.
const LOOK: Duration = Duration::from_secs(7);
/// Time for nodes to learn about each other: they probe each other five times a second.
const MEET: Duration = Duration::from_secs(2);

/// Duration of the measurement with a swarm, whose members detect failures after five seconds or
/// more.
const LOOK_AT_SWARM: Duration = Duration::from_secs(15);

/// Measures a swarm: milliseconds from the failure to the last DNS answer that contained the failed
/// task; empty without a swarm.
pub(crate) async fn swarm(options: &Options, report: &mut Report) -> Vec<f64> {
    if options.no_peers {
        return Vec::new();
    }
    let measured = async {
        let rig = block_in_place(|| rig(options))?;
        let swarm = Swarm::start(&rig, 3, 0).await?;
        block_in_place(|| {
            let crew = SwarmService::start(swarm, &rig.layout().state)?;
            (0..options.kills()).map(|_| silence_in(&crew)).collect::<anyhow::Result<_>>()
        })
    };
    measured.await.unwrap_or_else(|error| {
        report.note(format!("P7: not compared with Swarm mode: {error:#}"));
        Vec::new()
    })
}

/// Measures a swarm once.
fn silence_in(crew: &SwarmService) -> anyhow::Result<f64> {
    let (gone, left) = crew.hosts().split_last().context("no member")?;
    // A node that returns still has its old task for a while.
    let known = || {
        let left: Vec<SwarmTask> =
            left.iter().map(|host| crew.hand(host)).collect::<anyhow::Result<_>>().ok()?;
        let aim =
            ProbeTarget { service: CREW.to_owned(), at: None, silent: crew.hand(gone).ok()?.addr };
        let known =
            left.iter().map(|hand| knows(&hand.netns, &aim)).all(|knows| knows.unwrap_or(false));
        known.then_some((left, aim))
    };
    let (left, aim) = poll::until(CEILING, known).context("not everybody knows everybody")?;
    let left: Vec<&Netns> = left.iter().map(|hand| &hand.netns).collect();
    let [_, named] = watched(gone, &left, &aim, LOOK_AT_SWARM)?;
    Ok(named)
}

/// Measures on a cluster of three managers and two workers, at last without a quorum. `swarm` has
/// the results of the peer.
pub(crate) fn run(
    options: &Options,
    cluster: &TestCluster,
    peer: Vec<f64>,
    report: &mut Report,
) -> anyhow::Result<()> {
    block_in_place(|| {
        let nodes = cluster.inner.nodes().count();
        cluster.founder().weft_ok(&["network", "create", "everywhere"])?;
        let global = ["--mode", "global"];
        cluster.serve(SERVICE, "everywhere", &global, &["weft", "whoami"], nodes)?;
        let vip = (cluster.address("whoami.1", SERVICE)?, PORT).into();
        let tasks = || {
            cluster.inner.wait_running(SERVICE, nodes)?;
            cluster.tasks(SERVICE)
        };
        let mut silences = Vec::new();
        for _ in 0..options.kills() {
            silences.push(silence(cluster, vip, &tasks()?)?);
        }
        tell("managers agree", &silences, peer, report);

        let mut left = tasks()?;
        // Without managers, the last assignments stay in effect.
        meet(cluster, vip, &left)?;
        left.retain(|task| !OTHERS.contains(&task.node.as_str()));
        for name in OTHERS {
            cluster.inner.node(name)?.cut()?;
        }
        silences.clear();
        for _ in 0..options.kills() {
            silences.push(silence(cluster, vip, &left)?);
        }
        tell("no majority", &silences, Vec::new(), report);
        Ok(())
    })
}

/// Milliseconds from the failure to the last connection to the failed node, and to the last DNS
/// answer that contained it, as seen by these tasks.
fn silence(cluster: &TestCluster, vip: SocketAddr, tasks: &[Task]) -> anyhow::Result<[f64; 2]> {
    let aim = meet(cluster, vip, tasks)?;
    let left: Vec<&Netns> =
        tasks.iter().filter(|task| task.node != SILENT).map(|task| &task.netns).collect();
    sleep(MEET);
    watched(cluster.inner.node(SILENT)?, &left, &aim, LOOK)
}

/// The same for clients in these namespaces; reconnects the node afterwards.
fn watched(
    host: &Host,
    left: &[&Netns],
    aim: &ProbeTarget,
    look: Duration,
) -> anyhow::Result<[f64; 2]> {
    let watchers: Vec<Prober> =
        left.iter().map(|netns| Prober::start(netns, aim)).collect::<anyhow::Result<_>>()?;
    let cut = Instant::now();
    host.cut()?;
    sleep(look);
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
fn meet(cluster: &TestCluster, vip: SocketAddr, tasks: &[Task]) -> anyhow::Result<ProbeTarget> {
    let (gone, left): (Vec<_>, Vec<_>) = tasks.iter().partition(|task| task.node == SILENT);
    let gone = gone.first().context("no task that could fall silent")?;
    let aim = ProbeTarget { service: SERVICE.to_owned(), at: Some(vip), silent: gone.addr };
    cluster.inner.wait("everybody to know everybody", || {
        left.iter()
            .map(|task| knows(&task.netns, &aim))
            .all(|knows| knows.unwrap_or(false))
            .then_some(())
    })?;
    Ok(aim)
}

fn tell(when: &str, silences: &[[f64; 2]], peer: Vec<f64>, report: &mut Report) {
    let connections: Vec<f64> = silences.iter().map(|[connected, _]| *connected).collect();
    let answers: Vec<f64> = silences.iter().map(|[_, named]| *named).collect();
    let both = [(connections, "connection", Vec::new()), (answers, "DNS answer", peer)];
    for (waits, until, peer) in both {
        let most = vec![quantile_of(&waits, 1.0)];
        let what = format!("a machine silent, to the last {until} that leads there; {when}");
        let finding = Measurement::new("P7", what, "ms", Better::Less, waits);
        report.add(match peer.is_empty() {
            true => finding,
            false => finding.beside(SWARM, peer),
        });
        let what = format!("the same, the longest of {}", silences.len());
        let finding = Measurement::new("P7", what, "ms", Better::Less, most);
        report.add(finding.goal(3000.0, 1000.0));
    }
}
