//! P34: measures the way of a directory from a workstation into a running task on a worker, in comparison
//! to rsync over SSH to the same worker.
//!
//! rsync starts no container, so the time of a deployment that changes only a variable is reported too.

use crate::data_plane::TestCluster;
use crate::metrics::p30_volumes::{SSH, SSHD};
use crate::options::Options;
use crate::report::{Better, Measurement, Report};
use anyhow::ensure;
use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};
use tokio::task::block_in_place;
use weft_rig::Host;
use weft_tests::{Cluster, Docker, Workstation};

const TIMEOUT: Duration = Duration::from_secs(900);

/// Numbers of directories in the sites. Each has 100 files of 7,000 random bytes.
const SITES: [u32; 2] = [1, 300];
const QUICK_SITES: [u32; 2] = [1, 3];

/// Changes ten files, in up to ten directories.
const CHANGE: &str = "for n in 0 1 2 3 4 5 6 7 8 9; do
        echo changed >>site/$((n * DIRS / 10 + 1))/0$n
    done";

const STACK: &str = r#"
services:
  web:
    image: busy:1
    pull_policy: never
    stop_signal: SIGKILL
    environment: {RELEASE: one}
    volumes: ["./site:/www:ro"]
    deploy: {update_config: {monitor: 100ms}}
"#;

/// The first deployment, a later one, and one without changed files.
type Times = [f64; 3];

/// Measures each round on a new cluster of a manager and a worker.
pub(crate) fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    for dirs in if options.quick { QUICK_SITES } else { SITES } {
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        for _ in 0..options.rounds {
            let cluster = TestCluster::start(options, 1, 1)?;
            let (weft, rsync) = block_in_place(|| round(&cluster.inner, dirs, !options.no_peers))?;
            ours.push(weft);
            theirs.push(rsync);
        }
        let rows = ["first deployment", "10 files changed", "only a variable changed"];
        for (index, row) in rows.into_iter().enumerate() {
            let column = |rounds: &[Times]| rounds.iter().map(|round| round[index]).collect();
            let what = format!("{} files of 7 kB: {row}", dirs * 100);
            let mut measurement = Measurement::new("P34", what, "ms", Better::Less, column(&ours));
            if !options.no_peers {
                measurement = measurement.compared_with("rsync -a over SSH", column(&theirs));
            }
            report.add(measurement);
        }
    }
    Ok(())
}

/// Returns the times of Weft, and those of rsync.
fn round(cluster: &Cluster, dirs: u32, with_peer: bool) -> anyhow::Result<(Times, Times)> {
    let worker = &cluster.workers[0];
    let engine = Docker::start(&cluster.rig, worker)?;
    engine.import("busy:1", &[], &["CMD [\"sleep\",\"1000\"]", "ENV PATH=/bin"])?;
    worker.stop_daemon()?;
    worker.start_daemon_with(&["--container-engine", &engine.socket().display().to_string()])?;
    worker.wait_ready(cluster.timeout())?;
    let laptop = Workstation::new(&cluster.client)?;
    laptop.add_user(cluster, "ada", &["--role", "operator"])?;
    fs::write(laptop.path("compose.yaml"), STACK)?;

    let sh = |host: &Host, script: &str| {
        let mut command = Command::new("sh");
        command
            .args(["-ec", script])
            .current_dir(laptop.path(""))
            .env("DIRS", dirs.to_string())
            .env("ADDR", worker.addr().to_string());
        let output = host.run_within(TIMEOUT, command)?;
        ensure!(output.success(), "{script}: {}", output.combined());
        anyhow::Ok(())
    };
    let timed = |work: &dyn Fn() -> anyhow::Result<()>| {
        // Neither side pays for what the other has left unwritten.
        sh(laptop.host, "sync")?;
        let start = Instant::now();
        work()?;
        anyhow::Ok(start.elapsed().as_secs_f64() * 1000.0)
    };
    if with_peer {
        sh(worker, SSHD)?;
    }
    let fill = "for dir in $(seq $DIRS); do
            mkdir -p site/$dir; head -c 700000 /dev/urandom | split -b 7000 -d -a 2 - site/$dir/
        done";
    let rsync = format!(r#"rsync -a --delete -e '{SSH}' site/ "root@$ADDR:$PWD/copy""#);
    let (mut ours, mut theirs): (Times, Times) = Default::default();
    let changes = [fill, CHANGE, "sed -i 's/RELEASE: one/RELEASE: two/' compose.yaml"];
    for (index, change) in changes.into_iter().enumerate() {
        sh(laptop.host, change)?;
        ours[index] = timed(&|| laptop.ok(&["stack", "deploy", "shop"]).map(drop))?;
        if with_peer {
            theirs[index] = timed(&|| sh(laptop.host, &rsync))?;
        }
    }
    Ok((ours, theirs))
}
