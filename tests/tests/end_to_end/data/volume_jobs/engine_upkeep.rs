//! What becomes of the volume of a stopped service when Docker is stopped or pruned.

use super::commands::{run, said, words};
use super::containers::Machine;
use std::fs;
use std::time::Duration;
use weft_tests::Cluster;

/// A node gives its engine two minutes to come back.
const GONE_TIMEOUT: Duration = Duration::from_secs(240);

/// Each task of the service adds a line to the volume `named`.
fn create(name: &str) -> String {
    format!(
        "service create -d --name {name} --image app:1 --pull never --mount source=named,target=/named"
    )
}

fn wait_for_lines(cluster: &Cluster, service: &str, count: usize) -> anyhow::Result<()> {
    cluster.wait(&format!("{service} to read {count} lines"), || {
        let read = format!("exec {service} -- cat /named/lives");
        let text = cluster.first_manager().weft_ok(&words(&read)).ok()?;
        (text.lines().count() == count).then_some(())
    })
}

fn with_stopped_service(cluster: &Cluster) -> anyhow::Result<Machine<'_>> {
    let machine = Machine::start(cluster, cluster.first_manager())?;
    run(cluster, &create("app"))?;
    wait_for_lines(cluster, "app", 1)?;
    run(cluster, "service stop app")?;
    Ok(machine)
}

#[test]
fn a_stopped_docker_makes_no_volume_missing_or_deleted() -> anyhow::Result<()> {
    let cluster = Cluster::start("vnodocker", 1, 0)?;
    let mut machine = with_stopped_service(&cluster)?;
    machine.docker.kill()?;
    cluster.rig.wait_for("the node to give its engine up", GONE_TIMEOUT, || {
        let shown = cluster.query_json(&["node", "inspect", "n1"]).ok()?;
        let runtimes = shown[0]["description"]["runtimes"].as_array()?;
        runtimes.iter().all(|one| one != "container").then_some(())
    })?;
    said(&cluster, "volume rm --force named", "n1 still has its data")?;
    // By now the node has also looked for the volume that the image declares.
    let listed = run(&cluster, "volume ls --all")?;
    assert!(listed.contains("app.1.") && !listed.contains("missing"), "{listed}");
    let old = machine.docker.volumes_dir().join("named/_data/lives");
    assert_eq!(fs::read_to_string(old)?, "began\n");

    run(&cluster, &create("later"))?;
    machine.docker.start_again(&cluster.rig)?;
    wait_for_lines(&cluster, "later", 1)?;
    drop(machine);
    cluster.down()
}

#[test]
fn a_prune_without_volumes_keeps_the_data_and_one_with_them_is_noticed() -> anyhow::Result<()> {
    let cluster = Cluster::start("vprune", 1, 0)?;
    let machine = with_stopped_service(&cluster)?;
    machine.docker.run(&words("system prune --force"))?;
    assert_eq!(machine.docker.run(&words("ps --all --quiet"))?, "");
    run(&cluster, "service start app")?;
    wait_for_lines(&cluster, "app", 2)?;

    run(&cluster, "service stop app")?;
    machine.docker.run(&words("system prune --force --volumes"))?;
    // Docker 23 and later spare named volumes.
    if !machine.docker.volumes_dir().join("named").exists() {
        cluster.wait("the loss to be shown", || {
            run(&cluster, "volume ls").ok()?.contains("missing").then_some(())
        })?;
    }
    drop(machine);
    cluster.down()
}
