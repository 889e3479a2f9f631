//! Commands return once the whole cluster has converged, and no task is stopped while it still
//! receives traffic.

use anyhow::ensure;
use std::net::SocketAddr;
use std::time::Instant;
use weft_tests::{Cluster, ROLLING_UPDATE_STEPS, SLOW_TO_LISTEN};

const PORT: u16 = 8000;

fn create(cluster: &Cluster, name: &str, replicas: u32, publish: &str) -> anyhow::Result<()> {
    create_at(cluster, name, replicas, publish, "node.hostname!=none")
}

fn create_at(
    cluster: &Cluster,
    name: &str,
    replicas: u32,
    publish: &str,
    place: &str,
) -> anyhow::Result<()> {
    let replicas = replicas.to_string();
    let args = [
        "service",
        "create",
        "--name",
        name,
        "--replicas",
        &replicas,
        "--network",
        "demo",
        "--publish",
        publish,
        "--constraint",
        place,
        "--",
    ];
    let args = [&args[..], &SLOW_TO_LISTEN].concat();
    cluster.first_manager().weft_ok(&args)?;
    Ok(())
}

fn targets(cluster: &Cluster) -> Vec<SocketAddr> {
    cluster.nodes().map(|node| (node.addr(), PORT).into()).collect()
}

/// Requests a service by name from inside a task until the file `/tmp/stop` exists, and writes the
/// number of successes and each failure to `/tmp/said`. Runs in the background, and pauses between
/// requests: each one starts a process, which would otherwise use all the CPU time.
const CALLER: &str = "(n=0; while [ ! -e /tmp/stop ] && [ $n -lt 20000 ]; do sleep 0.05; \
    if curl -sS -o /dev/null --fail --max-time 5 http://target:8000/; then n=$((n+1)); \
    else echo failed; fi; done; echo answered $n) </dev/null >/tmp/said 2>&1 &";

#[test]
fn no_request_fails_during_updates_scaling_and_draining() -> anyhow::Result<()> {
    let cluster = Cluster::start("rolls", 3, 2)?;
    let first_manager = cluster.first_manager();
    first_manager.weft_ok(&["network", "create", "demo"])?;
    create(&cluster, "target", 3, "8000:8000")?;
    create_at(&cluster, "caller", 1, "8001:8000", "node.hostname==n5")?;
    let load = cluster.load(&targets(&cluster))?;
    cluster.in_task_ok("caller.1", &["sh", "-c", CALLER])?;
    let done = ROLLING_UPDATE_STEPS.iter().try_for_each(|change| {
        let requested = Instant::now();
        let output = first_manager.weft_ok_within(4 * cluster.timeout(), change);
        println!("{:.1?} for {}", requested.elapsed(), change.join(" "));
        output.map(drop)
    });
    cluster.in_task_ok("caller.1", &["touch", "/tmp/stop"])?;
    let inside = cluster.wait("the caller's result", || {
        let output = cluster.in_task_ok("caller.1", &["cat", "/tmp/said"]).ok()?;
        output.contains("answered").then_some(output)
    })?;
    let report = load.stop()?;
    done?;
    let impatient: usize = cluster
        .nodes()
        .map(|node| node.log())
        .map(|log| log.matches("stopping the task although").count())
        .sum();
    println!(
        "outside: {} answered, inside: {inside}; {impatient} tasks were stopped before everybody agreed",
        report.succeeded
    );
    assert_eq!(report.failed, Vec::<String>::new());
    ensure!(report.succeeded > 1_000, "only {} succeeded", report.succeeded);
    let succeeded: usize =
        inside.trim().strip_prefix("answered ").and_then(|n| n.parse().ok()).unwrap_or(0);
    ensure!(succeeded > 50, "inside: {inside}");
    cluster.down()
}

#[test]
fn a_published_port_responds_on_every_node_when_the_command_returns() -> anyhow::Result<()> {
    let cluster = Cluster::start("returns", 3, 2)?;
    cluster.first_manager().weft_ok(&["network", "create", "demo"])?;
    for turn in 0..4_u16 {
        let port = 8100 + turn;
        create(&cluster, &format!("web{turn}"), 1, &format!("{port}:8000"))?;
        // No waiting here: the first request must succeed.
        for node in cluster.nodes() {
            let page = cluster.get(node, port);
            ensure!(page.is_ok(), "turn {turn}, {}: {page:?}", node.name());
        }
    }
    cluster.down()
}

#[test]
fn an_unresponsive_node_does_not_block_an_update_for_long() -> anyhow::Result<()> {
    let cluster = Cluster::start("mute", 3, 1)?;
    let first_manager = cluster.first_manager();
    first_manager.weft_ok(&["network", "create", "demo"])?;
    first_manager.weft_ok(&["node", "update", "--availability", "drain", "n4"])?;
    create(&cluster, "target", 3, "8000:8000")?;
    // A published port needs a confirmation from every node. This one is unreachable, and runs no
    // tasks.
    cluster.workers[0].cut()?;
    first_manager.weft_ok(&["service", "update", "target", "--force"])?;
    cluster.wait_running("target", 3)?;
    cluster.down()
}
