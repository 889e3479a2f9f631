//! The console's page in Chromium, on a real cluster. The steps are in `tests/browser`.

use anyhow::ensure;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use weft_tests::{Cluster, Docker, weft_binary};

/// Runs a script on the first manager. Each of its steps has a much shorter timeout.
pub(crate) fn run(
    cluster: Cluster,
    script: &str,
    variables: &[(&str, &str)],
) -> anyhow::Result<()> {
    let (cluster, limit) = (cluster.with_short_releases()?, Duration::from_secs(90 * 60));
    let mut engines = Vec::new();
    for node in cluster.nodes() {
        let docker = Docker::start(&cluster.rig, node)?;
        docker.import("localhost:1/shop:1", &[("www/index.html", "shop")], &["ENV PATH=/bin"])?;
        node.stop_daemon()?;
        node.start_daemon_with(&["--container-engine", &docker.socket().display().to_string()])?;
        node.wait_ready(cluster.timeout())?;
        engines.push(docker);
    }
    let host = cluster.first_manager();
    // Debian's packages are for Debian's interpreter.
    let mut command = Command::new("/usr/bin/python3");
    command
        .envs(variables.iter().copied())
        .arg("-B")
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("browser").join(script))
        .arg(weft_binary()?)
        .arg(host.dir())
        .arg(host.addr().to_string())
        .args(cluster.nodes().map(|node| node.socket()));
    let output = host.run_within(limit, command)?;
    ensure!(output.success(), "{}", output.combined());
    println!("{}", output.combined());
    drop(engines);
    cluster.down()
}

#[test]
fn a_link_on_a_phone_leads_to_the_cause_and_to_a_rollback() -> anyhow::Result<()> {
    run(Cluster::start("walk", 1, 0)?, "walk.py", &[])
}

#[test]
#[ignore = "takes minutes: run make console"]
fn every_page_and_every_change_works_in_a_browser() -> anyhow::Result<()> {
    run(Cluster::start("browser", 3, 0)?, "everything.py", &[])
}
