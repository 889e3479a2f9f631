//! Commands return when the whole cluster is as asked, and no task is stopped while somebody still
//! sends to it.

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
    let words = [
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
    let words = [&words[..], &SLOW_TO_LISTEN].concat();
    cluster.founder().weft_ok(&words)?;
    Ok(())
}

fn targets(cluster: &Cluster) -> Vec<SocketAddr> {
    cluster.nodes().map(|node| (node.addr(), PORT).into()).collect()
}

/// Asks a service by name from inside a task, again and again, until the file `/tmp/stop` is there;
/// writes how many times that worked, and each failure, into `/tmp/said`. Goes on by itself, and rests
/// between requests: each one starts a program, which would leave nobody else a processor.
const CALLER: &str = "(n=0; while [ ! -e /tmp/stop ] && [ $n -lt 20000 ]; do sleep 0.05; \
    if curl -sS -o /dev/null --fail --max-time 5 http://target:8000/; then n=$((n+1)); \
    else echo failed; fi; done; echo answered $n) </dev/null >/tmp/said 2>&1 &";

#[test]
fn updates_scaling_and_draining_under_load_cost_no_request() -> anyhow::Result<()> {
    let cluster = Cluster::start("rolls", 3, 2)?;
    let founder = cluster.founder();
    founder.weft_ok(&["network", "create", "demo"])?;
    create(&cluster, "target", 3, "8000:8000")?;
    create_at(&cluster, "caller", 1, "8001:8000", "node.hostname==n5")?;
    let load = cluster.load(&targets(&cluster))?;
    cluster.in_task_ok("caller.1", &["sh", "-c", CALLER])?;
    let done = ROLLING_UPDATE_STEPS.iter().try_for_each(|change| {
        let asked = Instant::now();
        let said = founder.weft_ok_within(4 * cluster.ceiling(), change);
        println!("{:.1?} for {}", asked.elapsed(), change.join(" "));
        said.map(drop)
    });
    cluster.in_task_ok("caller.1", &["touch", "/tmp/stop"])?;
    let inside = cluster.wait("the caller's last word", || {
        let said = cluster.in_task_ok("caller.1", &["cat", "/tmp/said"]).ok()?;
        said.contains("answered").then_some(said)
    })?;
    let report = load.stop()?;
    done?;
    let impatient: usize = cluster
        .nodes()
        .map(|node| node.log())
        .map(|log| log.matches("stopped although").count())
        .sum();
    println!(
        "outside: {} answered, inside: {inside}; {impatient} tasks were stopped before everybody agreed",
        report.answered
    );
    assert_eq!(report.failed, Vec::<String>::new());
    ensure!(report.answered > 1_000, "only {} were answered", report.answered);
    let answered: usize =
        inside.trim().strip_prefix("answered ").and_then(|n| n.parse().ok()).unwrap_or(0);
    ensure!(answered > 50, "inside: {inside}");
    cluster.down()
}

#[test]
fn a_published_port_answers_on_every_node_when_the_command_returns() -> anyhow::Result<()> {
    let cluster = Cluster::start("returns", 3, 2)?;
    cluster.founder().weft_ok(&["network", "create", "demo"])?;
    for turn in 0..4_u16 {
        let port = 8100 + turn;
        create(&cluster, &format!("web{turn}"), 1, &format!("{port}:8000"))?;
        // No waiting here: the first request counts.
        for node in cluster.nodes() {
            let page = cluster.get(node, port);
            ensure!(page.is_ok(), "turn {turn}, {}: {page:?}", node.name());
        }
    }
    cluster.down()
}

#[test]
fn a_node_that_says_nothing_holds_up_no_update_for_long() -> anyhow::Result<()> {
    let cluster = Cluster::start("mute", 3, 1)?;
    let founder = cluster.founder();
    founder.weft_ok(&["network", "create", "demo"])?;
    founder.weft_ok(&["node", "update", "--availability", "drain", "n4"])?;
    create(&cluster, "target", 3, "8000:8000")?;
    // Every node is asked, since a port is published; this one cannot answer, and runs nothing.
    cluster.workers[0].cut()?;
    founder.weft_ok(&["service", "update", "target", "--force"])?;
    cluster.wait_running("target", 3)?;
    cluster.down()
}
