//! Services that share volumes see each other's files, and a node does not leave with them unasked.

use super::commands::{refused, retry, run, said, wait_down};
use super::containers::Machine;
use std::fs;
use weft_tests::Cluster;

/// Only the service that starts last connects the others. Every node has the bind mount, so that must not count.
const STACK: &str = r#"
services:
  backend:
    image: app:1
    pull_policy: never
    stop_grace_period: 1s
    command: [sh, -c, "echo css > /static/file; exec sleep 999"]
    volumes: ["static:/static", "/usr/share:/share:ro"]
  frontend:
    image: app:1
    pull_policy: never
    stop_grace_period: 1s
    command: [sh, -c, "echo js > /dist/file; exec sleep 999"]
    volumes: ["dist:/dist"]
  proxy:
    image: app:1
    pull_policy: never
    stop_grace_period: 1s
    command: [sleep, "999"]
    volumes: ["static:/static:ro", "dist:/dist:ro", "/usr/share:/share:ro"]
    depends_on: [backend, frontend]
volumes: {static: {}, dist: {}}
"#;

#[test]
fn a_proxy_and_further_replicas_read_the_files_of_two_writers() -> anyhow::Result<()> {
    let cluster = Cluster::start("vshare", 1, 1)?.with_short_releases()?;
    let machines: Vec<_> =
        cluster.nodes().map(|node| Machine::start(&cluster, node)).collect::<Result<_, _>>()?;
    let file = cluster.client.dir().join("compose.yaml");
    fs::write(&file, STACK)?;
    run(&cluster, &format!("stack deploy -c {} --wait-timeout 60s site", file.display()))?;
    let read = |task| run(&cluster, &format!("exec {task} -- cat /static/file /dist/file"));
    assert_eq!(read("site_proxy.1")?, "css\njs\n");

    said(&cluster, "service update site_proxy --replicas 2", "run on one node")?;
    run(&cluster, "service scale site_backend=2")?;
    cluster.command("exec site_backend.2 -- sh -c", "echo upload > /static/file")?;
    assert_eq!(read("site_proxy.2")?, "upload\njs\n");

    let home = cluster.running("site_proxy")?.remove(0).1;
    let other = if home == "n2" { "n1" } else { "n2" };
    retry(&cluster, &format!("volume move site_static {other}"))?;
    for task in ["site_proxy.1", "site_proxy.2"] {
        cluster
            .wait("the files after the move", || read(task).ok().filter(|it| it == "css\njs\n"))?;
    }
    drop(machines);
    cluster.down()
}

#[test]
fn a_node_with_backups_or_an_unused_volume_leaves_only_by_force() -> anyhow::Result<()> {
    let cluster = Cluster::start("vleave", 1, 1)?;
    run(&cluster, "backup target add near node://n2")?;
    run(&cluster, "backup target update near --default=false")?;
    run(
        &cluster,
        "service create --name db --mount source=db,target=/data --constraint node.role==worker -- sleep 999",
    )?;
    cluster.in_task_ok("db.1", &["touch", "/data/rows"])?;
    retry(&cluster, "volume backup db")?;
    run(&cluster, "service rm db")?;

    let (worker, both) = (&cluster.workers[0], "volume db, the backups in target near");
    let left = worker.weft(&["cluster", "leave"])?;
    assert!(!left.success() && left.stderr.contains(both), "{}", left.combined());
    worker.cut()?;
    wait_down(&cluster, worker)?;
    refused(&cluster, "node rm n2", both)?;
    worker.heal()?;
    cluster.wait_for_nodes(2)?;
    let left = worker.weft(&["cluster", "leave", "--force"])?;
    assert!(left.success() && left.stderr.contains(both), "{}", left.combined());
    assert!(!left.stderr.contains("weft volume restore"), "its backups have left too");
    cluster.down()
}
