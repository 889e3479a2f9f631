//! Replays the answers that `make swarm-judge` has recorded from Docker's Swarm mode.

use anyhow::ensure;
use std::process::Command;
use weft_tests::Cluster;

#[test]
fn docker_clients_read_back_what_swarm_mode_returns() -> anyhow::Result<()> {
    let cluster = Cluster::start("answers", 1, 0)?;
    let manager = cluster.first_manager();
    let mut judge = Command::new("/usr/bin/python3");
    judge
        .args(["-B", concat!(env!("CARGO_MANIFEST_DIR"), "/swarm_judge/judge.py"), "replay"])
        .arg(manager.run_dir().join("docker.sock"));
    let output = manager.run_within(cluster.timeout(), judge)?;
    ensure!(output.success(), "{}", output.combined());
    cluster.down()
}
