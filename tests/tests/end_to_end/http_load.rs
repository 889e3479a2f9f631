//! No request to a route fails, whatever happens to its tasks, its nodes and the daemons.

use anyhow::ensure;
use std::net::SocketAddr;
use weft_tests::{Cluster, ROLLING_UPDATE_STEPS, SLOW_TO_LISTEN};

/// The name that the load asks for.
const ROUTE: [&str; 4] = ["--label", "weft.http.host=weft", "--label", "weft.http.port=8000"];

#[test]
fn requests_survive_updates_drains_and_crashes() -> anyhow::Result<()> {
    let cluster = Cluster::start("http-load", 3, 2)?;
    let founder = cluster.founder();
    let mut words = vec!["service", "create", "--name", "target", "--replicas", "3"];
    words.extend(ROUTE);
    words.push("--");
    words.extend(SLOW_TO_LISTEN);
    founder.weft_ok(&words)?;
    let targets: Vec<SocketAddr> = cluster.nodes().map(|node| (node.addr(), 80).into()).collect();
    let load = cluster.load(&targets)?;
    let change = || {
        for step in ROLLING_UPDATE_STEPS {
            founder.weft_ok_within(4 * cluster.ceiling(), step)?;
        }
        let tasks = cluster.wait_running("target", 3)?;
        let before = cluster.processes(&tasks)?;
        cluster.kill_task(&tasks[0].0)?;
        cluster.wait("another task for the killed one", || {
            let tasks = cluster.running("target").ok()?;
            let now = cluster.processes(&tasks).ok()?;
            (now.len() == 3 && now != before).then_some(())
        })?;
        cluster.restart(cluster.leader()?)?;
        cluster.restart(&cluster.workers[1])?;
        cluster.wait_for_nodes(5)?;
        cluster.wait_running("target", 3)
    };
    let changed = change();
    let report = load.stop()?;
    changed?;
    println!("{} answered", report.answered);
    assert_eq!(report.failed, Vec::<String>::new());
    ensure!(report.answered > 1_000, "only {} were answered", report.answered);
    cluster.down()
}
