//! `weft stats` shows what tasks use, on any node and through any manager.

use anyhow::ensure;
use tonic::transport::Endpoint;
use weft_proto::defaults::HEALTH_PORT;
use weft_proto::wire;
use weft_proto::wire::control_client::ControlClient;
use weft_tests::{Cluster, get_from};

/// Keeps 16 MiB in a variable, and then uses all the CPU that it gets.
const HUNGRY: &str = "x=$(head -c 16777216 /dev/zero | tr '\\0' x); while :; do :; done";

/// The router is a process of its own, so only a real one shows that its counters arrive.
fn check_traffic(cluster: &Cluster) -> anyhow::Result<()> {
    let manager = cluster.first_manager();
    let create = "service create --name web --label weft.http.host=web.test \
                  --label weft.http.port=8000 -- weft whoami";
    manager.weft_ok(&create.split_whitespace().collect::<Vec<_>>())?;
    let url = format!("http://{}/", manager.addr());
    cluster.wait("requests in the statistics and the metrics", || {
        let curl = ["curl", "-sSf", "--noproxy", "*", "-H", "Host: web.test", &url];
        cluster.client.sh_ok(&curl).ok()?;
        let page = get_from(manager, &format!("http://127.0.0.1:{HEALTH_PORT}/metrics")).ok()?;
        let routes = manager.weft_json(&["stats", "--routes", "--format", "json"]).ok()?;
        let is_counted = page.contains("weft_http_requests_total{service=\"web\",status=\"2xx\"}");
        (is_counted && routes[0]["requests"].as_u64()? > 0).then_some(())
    })
}

/// The history of a service outlasts its task and the daemon that measured it.
fn check_history(cluster: &Cluster) -> anyhow::Result<()> {
    let socket = format!("unix://{}", cluster.first_manager().socket().display());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let has_peak = |range_seconds: u64| {
        let services = vec!["hungry".to_owned()];
        let request =
            wire::GetStatsRequest { services, history: true, range_seconds, ..Default::default() };
        let stats = runtime.block_on(async {
            let channel = Endpoint::from_shared(socket.clone()).ok()?.connect().await.ok()?;
            ControlClient::new(channel).get_stats(request).await.ok()
        })?;
        let usage = stats.into_inner().services.pop()?.usage?;
        usage.memory_bytes_history.into_iter().find(|bytes| *bytes >= 16 << 20)
    };
    cluster.wait("the first point of the week", || has_peak(604_800))?;
    cluster.first_manager().weft_ok(&["service", "scale", "-d", "hungry=0"])?;
    cluster.restart(cluster.node("n2")?)?;
    cluster.wait("the history after a restart", || has_peak(3600).and(has_peak(604_800)))?;
    Ok(())
}

#[test]
fn a_hungry_task_comes_first_whichever_manager_is_asked() -> anyhow::Result<()> {
    // An agent has one session, so at least one of the two managers has to ask the other.
    let cluster = Cluster::start("stats", 2, 0)?;
    let create = |options: &str, script: &str| {
        let words = "service create -d".split(' ').chain(options.split(' '));
        let args: Vec<&str> = words.chain(["--", "sh", "-c", script]).collect();
        cluster.first_manager().weft_ok(&args)
    };
    create("--name calm --constraint node.hostname==n1", "exec sleep 1000")?;
    let limits = "--limit-cpu 0.25 --limit-memory 256M --reserve-memory 32M";
    create(&format!("--name hungry --constraint node.hostname==n2 {limits}"), HUNGRY)?;
    cluster.wait_running("calm", 1)?;
    cluster.wait_running("hungry", 1)?;

    for manager in cluster.nodes() {
        let tasks = cluster.wait("the use of both tasks", || {
            let text = manager.weft_ok(&["stats", "--tasks", "--format", "json"]).ok()?;
            let tasks: serde_json::Value = serde_json::from_str(&text).ok()?;
            let is_measured = tasks[0]["memory_bytes"].as_u64()? >= 16 << 20
                && tasks[0]["nano_cpus"].as_u64()? >= 10_000_000
                && tasks[1]["memory_bytes"].is_u64();
            is_measured.then_some(tasks)
        })?;
        ensure!(tasks[0]["name"] == "hungry.1" && tasks[0]["node"] == "n2", "{tasks}");
        assert_eq!(tasks[0]["limit"]["memory_bytes"].as_u64(), Some(256 << 20));
    }
    check_traffic(&cluster)?;
    let nodes = cluster.first_manager().weft_ok(&["stats", "--nodes", "hungry"])?;
    ensure!(nodes.contains("32.0MiB") && !nodes.contains("n1"), "{nodes}");
    check_history(&cluster)?;
    cluster.down()
}
