//! Long trials of moves and backups with a real PostgreSQL. Each has a `make` target.

mod bucket;
mod database;
mod load;
mod moves;

use std::path::{Path, PathBuf};
use std::time::Duration;
use weft_rig::layout::Layout;
use weft_rig::process::ProcessId;
use weft_rig::state::RigState;
use weft_rig::{Rig, subnet, teardown};
use weft_tests::{Cluster, Machines, weft_binary};

/// Timeout of a command that copies a whole volume.
const JOB_TIMEOUT: Duration = Duration::from_secs(600);

#[test]
#[ignore = "takes minutes: make data TRIAL=postgres-move"]
fn postgres_moves_ten_times_there_and_back() -> anyhow::Result<()> {
    let number = |name, default: usize| setting(name).map_or(Ok(default), |text| text.parse());
    // Each unit of pgbench's scale takes 15 MB.
    let (count, scale) = (number("MOVES", 20)?, number("SCALE", 68)?);
    let cluster = start_cluster("pg-move", 1, 2)?;
    moves::run(&cluster, count, scale)?;
    cluster.down()
}

#[test]
#[ignore = "needs SeaweedFS: make data TRIAL=bucket-restore"]
fn a_destroyed_cluster_comes_back_from_a_bucket() -> anyhow::Result<()> {
    let Some(weed) = setting("WEED") else {
        anyhow::bail!("WEED is not set: tests/scripts/fetch-conda.sh weed prints the path for it");
    };
    let mut cluster = start_cluster("bucket", 3, 0)?;
    bucket::run(&mut cluster, Path::new(&weed))?;
    cluster.down()
}

#[expect(clippy::disallowed_methods, reason = "tests have no command line of their own")]
fn setting(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Starts a cluster whose state is on a disk: other rigs keep it in /run, which is usually in memory.
fn start_cluster(name: &str, managers: usize, workers: usize) -> anyhow::Result<Cluster> {
    teardown::sweep()?;
    let tag = format!("rig-{name}-{}-1", std::process::id());
    let mut layout = Layout::test(&tag);
    layout.state = PathBuf::from(format!("/var/tmp/weft-{tag}"));
    let rig = Rig::build(RigState {
        layout,
        creator: ProcessId::current(),
        subnet: subnet::DEFAULT,
        uplink: false,
        weft: weft_binary()?,
        hosts: Vec::new(),
    })?;
    Cluster::start_on_rig(rig, &Machines::Namespaces, managers, workers, &[])
}

/// Runs a command line without quotes on the first manager.
fn weft(cluster: &Cluster, line: &str) -> anyhow::Result<String> {
    let args: Vec<&str> = line.split_whitespace().collect();
    Ok(cluster.first_manager().weft_ok_within(JOB_TIMEOUT, &args)?)
}
