//! The files of a large source outlive all machines through a backup target.

use super::commands::{TARGET, add_directory_target, power_off, run};
use std::fs;
use weft_rig::Host;
use weft_tests::{Cluster, Docker};

const STACK: &str = r#"
services:
  web:
    image: busy:1
    pull_policy: never
    stop_signal: SIGKILL
    volumes: ["./site:/www:ro"]
"#;

/// Starts the daemon of a host with an engine that has the image.
fn start_with_engine(cluster: &Cluster, node: &Host) -> anyhow::Result<Docker> {
    let docker = Docker::start(&cluster.rig, node)?;
    docker.import("busy:1", &[], &["CMD [\"sleep\",\"1000\"]", "ENV PATH=/bin"])?;
    node.start_daemon_with(&["--container-engine", &docker.socket().display().to_string()])?;
    node.wait_ready(cluster.timeout())?;
    Ok(docker)
}

#[test]
fn a_restored_cluster_has_the_files_of_a_large_source() -> anyhow::Result<()> {
    let mut cluster = Cluster::start("vpacks", 1, 0)?.with_short_releases()?;
    let old = cluster.first_manager().clone();
    old.stop_daemon()?;
    let _old_engine = start_with_engine(&cluster, &old)?;
    cluster.wait_for_nodes(1)?;
    let (location, key) = add_directory_target(&cluster)?;
    let project = old.dir().join("shop");
    fs::create_dir_all(project.join("site"))?;
    fs::write(project.join("compose.yaml"), STACK)?;
    for number in 0..2_500 {
        fs::write(project.join(format!("site/{number}")), format!("page {number}\n"))?;
    }
    run(&cluster, &format!("stack deploy -c {}/compose.yaml shop", project.display()))?;
    run(&cluster, &format!("cluster backup --to {TARGET}"))?;
    power_off(&cluster, &old)?;

    let new = cluster.rig.host("n2")?;
    cluster.managers = vec![new.clone()];
    let engine = start_with_engine(&cluster, &new)?;
    let key_file = new.dir().join("recovery.key");
    fs::write(&key_file, format!("{key}\n"))?;
    let (from, file, own) = (location.display(), key_file.display(), new.addr());
    let options = format!("--from dir://{from} --key-file {file} --advertise-addr {own}");
    run(&cluster, &format!("cluster restore {options}"))?;

    let read = cluster.wait("the task to run on the new machine", || {
        let id = engine.run(&["ps", "-q", "--filter", "name=shop_web"]).ok()?;
        let script = "set -- /www/*; echo $#; cat /www/1234";
        engine.run(&["exec", id.lines().next()?, "sh", "-ec", script]).ok()
    })?;
    assert_eq!(read, "2500\npage 1234\n");
    cluster.down()
}
