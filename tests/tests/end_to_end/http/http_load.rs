//! No request to a route fails during updates, drains and daemon crashes.

use anyhow::ensure;
use std::net::SocketAddr;
use weft_tests::{Cluster, ROLLING_UPDATE_STEPS, SLOW_TO_LISTEN};

/// A route for the host name that the load generator requests.
const ROUTE: [&str; 4] = ["--label", "weft.http.host=weft", "--label", "weft.http.port=8000"];

#[test]
fn requests_survive_updates_drains_and_crashes() -> anyhow::Result<()> {
    let cluster = Cluster::start("http-load", 3, 2)?;
    let first_manager = cluster.first_manager();
    let mut args = vec!["service", "create", "--name", "target", "--replicas", "3"];
    args.extend(ROUTE);
    args.push("--");
    args.extend(SLOW_TO_LISTEN);
    first_manager.weft_ok(&args)?;
    let targets: Vec<SocketAddr> = cluster.nodes().map(|node| (node.addr(), 80).into()).collect();
    let load = cluster.load(&targets)?;
    let change = || {
        for step in ROLLING_UPDATE_STEPS {
            first_manager.weft_ok_within(4 * cluster.timeout(), step)?;
        }
        let tasks = cluster.wait_running("target", 3)?;
        let before = cluster.processes(&tasks)?;
        cluster.kill_task(&tasks[0].0)?;
        cluster.wait("a replacement for the killed task", || {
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
    println!("{} succeeded", report.succeeded);
    assert_eq!(report.failed, Vec::<String>::new());
    ensure!(report.succeeded > 1_000, "only {} succeeded", report.succeeded);
    cluster.down()
}
