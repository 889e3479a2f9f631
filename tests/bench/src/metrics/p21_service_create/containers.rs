//! Compares Weft with Swarm mode in the time from `service create` and `service scale` until all
//! tasks run.
//!
//! Both have three managers, each with a Docker daemon and the image. The tasks are containers on an
//! overlay network that every node has already, without a virtual IP or a published port, for which
//! Swarm mode needs IPVS. Neither command waits, since Docker's watches a finished service for 5 s:
//! a task runs once its program is in `/proc`.
//!
//! What differs: only Weft's network is encrypted. Swarm mode's daemons run without iptables, and
//! copy the image of 2 MB for each container (`vfs`); its tasks also join `docker_gwbridge`, where
//! Weft's join the ingress network.

use super::{REPLICAS, SERVICE, timed};
use crate::comparison::SWARM;
use crate::data_plane::TestCluster;
use crate::metrics::p20_join::sleepers;
use crate::options::Options;
use crate::peers::{Swarm, SwarmService};
use crate::report::{Better, Measurement, Report};
use crate::stats::interleaved;
use anyhow::ensure;
use std::thread;
use std::time::{Duration, Instant};
use tokio::task::block_in_place;
use weft_tests::{Docker, TIMEOUT};

const MANAGERS: usize = 3;
const IMAGE: &str = "crew:1";
const NETWORK: &str = "everywhere";
const PROGRAM: &str = "/bin/busybox";
/// Pause between two looks at the processes, and so the precision of the results.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Pause after each step, so that what remains of it does not slow down the next.
const SETTLE: Duration = Duration::from_secs(2);

/// One of the two clusters.
enum Side<'a> {
    Weft(&'a TestCluster),
    Swarm(&'a SwarmService),
}

/// Measures both in alternating turns.
pub(super) async fn compare(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let cluster = TestCluster::start(options, MANAGERS, 0)?;
    let rig = &cluster.inner.rig;
    let swarm = Swarm::start(rig, MANAGERS, 0).await?;
    block_in_place(|| {
        let swarm = SwarmService::start(swarm, &rig.layout().state)?;
        let _engines = start_engines(&cluster)?;
        let (weft, swarm) = (Side::Weft(&cluster), Side::Swarm(&swarm));
        // The first turn warms up the caches.
        turn(&weft)?;
        turn(&swarm)?;
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        for our_turn in interleaved(options.rounds) {
            let (side, times) = if our_turn { (&weft, &mut ours) } else { (&swarm, &mut theirs) };
            times.push(turn(side)?);
        }
        let rows = [
            "`service create`, until 3 containers run",
            "`service scale` from 3 to 10, until the containers run",
        ];
        for (at, what) in rows.into_iter().enumerate() {
            let column = |times: &[[f64; 2]]| times.iter().map(|turn| turn[at]).collect();
            let measurement = Measurement::new("P21", what, "ms", Better::Less, column(&ours));
            report.add(measurement.compared_with(SWARM, column(&theirs)).goal(0.7, 0.4));
        }
        Ok(())
    })
}

/// Gives each node a Docker daemon with the image, and a task on the network.
fn start_engines(cluster: &TestCluster) -> anyhow::Result<Vec<Docker>> {
    let mut engines = Vec::new();
    for node in cluster.inner.nodes() {
        let docker = Docker::start(&cluster.inner.rig, node)?;
        docker.import(IMAGE, &[], &[])?;
        node.stop_daemon()?;
        node.start_daemon_with(&["--container-engine", &docker.socket().display().to_string()])?;
        node.wait_ready(TIMEOUT)?;
        engines.push(docker);
    }
    cluster.inner.wait_for_nodes(MANAGERS)?;
    cluster.first_manager().weft_ok(&["network", "create", NETWORK])?;
    let everywhere = ["-d", "--mode", "global", "--image", IMAGE, "--pull", "never"];
    let sleep = [PROGRAM, "sleep", SwarmService::SLEEP];
    cluster.serve("crew", NETWORK, &everywhere, &sleep, MANAGERS)?;
    Ok(engines)
}

/// Returns the milliseconds of `create` and of `scale`.
fn turn(side: &Side<'_>) -> anyhow::Result<[f64; 2]> {
    // The number tells these tasks from all other processes.
    let seconds = rand::random_range(1_000_000_000..2_000_000_000).to_string();
    let command = [PROGRAM, "sleep", &seconds];
    let [few, many] = REPLICAS;
    let created = timed(|| {
        side.create(few, &command)?;
        wait_for_tasks(&seconds, few.parse()?)
    })?;
    thread::sleep(SETTLE);
    let scaled = timed(|| {
        side.scale(many)?;
        wait_for_tasks(&seconds, many.parse()?)
    })?;
    side.remove()?;
    wait_for_tasks(&seconds, 0)?;
    thread::sleep(SETTLE);
    Ok([created, scaled])
}

impl Side<'_> {
    fn create(&self, replicas: &str, command: &[&str]) -> anyhow::Result<()> {
        let service = ["service", "create", "-d", "--name", SERVICE, "--replicas", replicas];
        let found = ["--endpoint-mode", "dnsrr", "--network", NETWORK];
        let image = ["--stop-signal", "KILL", "--pull", "never", "--image", IMAGE, "--"];
        match self {
            Side::Weft(cluster) => weft(cluster, &[&service[..], &found, &image, command].concat()),
            Side::Swarm(swarm) => swarm.create(SERVICE, replicas, command),
        }
    }

    fn scale(&self, replicas: &str) -> anyhow::Result<()> {
        match self {
            Side::Weft(cluster) => {
                weft(cluster, &["service", "scale", "-d", &format!("{SERVICE}={replicas}")])
            }
            Side::Swarm(swarm) => swarm.scale(SERVICE, replicas),
        }
    }

    fn remove(&self) -> anyhow::Result<()> {
        match self {
            Side::Weft(cluster) => weft(cluster, &["service", "rm", SERVICE]),
            Side::Swarm(swarm) => swarm.remove(SERVICE),
        }
    }
}

fn weft(cluster: &TestCluster, args: &[&str]) -> anyhow::Result<()> {
    Ok(cluster.first_manager().weft_ok(args).map(drop)?)
}

/// Returns once exactly `count` processes of this machine sleep for this duration.
fn wait_for_tasks(seconds: &str, count: usize) -> anyhow::Result<()> {
    let start = Instant::now();
    loop {
        let found = sleepers(seconds)?;
        if found == count {
            return Ok(());
        }
        ensure!(start.elapsed() < TIMEOUT, "{found} tasks run, expected {count}");
        thread::sleep(POLL_INTERVAL);
    }
}
