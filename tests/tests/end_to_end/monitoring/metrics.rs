//! Prometheus metrics: each node's are valid, reflect what happens, and contain no secret. The
//! alert rules and the dashboard match them.

use anyhow::{Context, ensure};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use weft_proto::defaults::HEALTH_PORT;
use weft_rig::{Host, contract};
use weft_tests::{Cluster, get_from};

/// In the environment and the command of a task.
const CANARY: &str = "correct-horse-battery-staple";

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Runs `promtool`.
fn promtool(args: &[&str], dir: &Path, input: &str) -> anyhow::Result<()> {
    let mut checker = Command::new("promtool")
        .args(args)
        .current_dir(dir)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .context("cannot run promtool: deploy/install-deps.sh installs it")?;
    let mut stdin = checker.stdin.take().context("no standard input")?;
    stdin.write_all(input.as_bytes())?;
    drop(stdin);
    let output = checker.wait_with_output()?;
    ensure!(
        output.status.success(),
        "promtool {args:?}: {}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

fn scrape(cluster: &Cluster, host: &Host) -> anyhow::Result<String> {
    let url = format!("http://{}:{HEALTH_PORT}/metrics", host.addr());
    get_from(&cluster.client, &url)
}

/// Adds up the samples of a metric whose labels contain all of these.
fn sum(page: &str, metric: &str, labels: &[&str]) -> f64 {
    page.lines()
        .filter_map(|line| {
            let (name, value) = line.rsplit_once(' ')?;
            let rest = name.strip_prefix(metric)?;
            let fits = rest.is_empty() || rest.starts_with('{');
            let fits = fits && labels.iter().all(|label| rest.contains(label));
            fits.then(|| value.parse::<f64>().ok())?
        })
        .sum()
}

/// Waits until a sum on a node's page is greater than this.
fn wait_above(
    cluster: &Cluster,
    host: &Host,
    metric: &str,
    labels: &[&str],
    than: f64,
) -> anyhow::Result<()> {
    let what = format!("{metric}{labels:?} above {than} on {}", host.name());
    let mut last = String::new();
    cluster
        .wait(&what, || {
            last = scrape(cluster, host).ok()?;
            (sum(&last, metric, labels) > than).then_some(())
        })
        .with_context(|| last)
}

#[test]
fn every_node_exports_current_metrics_without_secrets() -> anyhow::Result<()> {
    let cluster = Cluster::start("scraped", 1, 1)?;
    let (manager, worker) = (cluster.first_manager(), &cluster.workers[0]);
    let secret = format!("PASSWORD={CANARY}");
    let create = ["service", "create", "--name", "web", "--publish", "8000:8000"];
    let placed = ["--constraint", "node.role==worker", "--replicas", "2"];
    let limited = ["--limit-memory", "200M", "--env", &secret];
    let command = ["--", "sh", "-c", "exec weft whoami # $PASSWORD"];
    manager.weft_ok(&[&create[..], &placed, &limited, &command].concat())?;

    // A new cluster tells strangers no names. Its nodes are none.
    let url = format!("http://{}:{HEALTH_PORT}/metrics", worker.addr());
    ensure!(get_from(manager, &url)?.contains("weft_node_info"));
    let page = scrape(&cluster, worker).unwrap_or_default();
    ensure!(!page.contains("weft_node_info"), "{page}");
    let client = cluster.client.addr().to_string();
    manager.weft_ok(&["cluster", "update", "--metrics-client-add", &client])?;

    // Resource usage of tasks, from their cgroups.
    let web: &[&str] = &["service=\"web\""];
    wait_above(&cluster, worker, "weft_task_running", web, 1.0)?;
    wait_above(&cluster, worker, "weft_task_cpu_seconds_total", web, 0.0)?;
    wait_above(&cluster, worker, "weft_task_memory_bytes", web, 1e5)?;
    wait_above(&cluster, manager, "weft_service_tasks_running", web, 1.0)?;

    // Both nodes forward external requests to the worker's tasks; the manager's cross the routing
    // mesh.
    let mesh: &[&str] = &["network=\"ingress\""];
    cluster.wait_for_responses(cluster.nodes(), 8000)?;
    wait_above(&cluster, worker, "weft_network_receive_bytes_total", mesh, 0.0)?;
    wait_above(&cluster, manager, "weft_tunnel_last_handshake_timestamp_seconds", &[], 1e9)?;

    // Calls and failures are counted.
    let (requests, list_nodes) = ("weft_api_requests_total", &["Control/ListNodes"]);
    let before = sum(&scrape(&cluster, manager)?, requests, list_nodes);
    manager.weft_ok(&["node", "ls"])?;
    wait_above(&cluster, manager, requests, list_nodes, before)?;
    let once = ["--restart-condition", "none", "--constraint"];
    let create = ["service", "create", "-d", "--name", "broken"];
    let fails = ["node.role==worker", "--", "sh", "-c", "exit 3"];
    manager.weft_ok(&[&create[..], &once, &fails].concat())?;
    let failed: &[&str] = &["service=\"broken\"", "state=\"failed\""];
    wait_above(&cluster, worker, "weft_task_ends_total", failed, 0.0)?;

    let token = manager.weft_ok(&contract::join_token("worker"))?;
    for host in cluster.nodes() {
        let page = scrape(&cluster, host)?;
        promtool(&["check", "metrics"], &root(), &page)?;
        ensure!(sum(&page, "weft_agent_connected", &[]) == 1.0, "{page}");
        ensure!(!page.contains("weft_scrape_success{part=\"tasks\"} 0"));
        for secret in [CANARY, token.trim(), "whoami"] {
            ensure!(!page.contains(secret), "{secret} is on the page");
        }
    }
    let page = scrape(&cluster, manager)?;
    ensure!(sum(&page, "weft_raft_is_leader", &[]) == 1.0, "{page}");
    ensure!(sum(&page, "weft_node_up", &[]) == 2.0, "{page}");
    cluster.down()
}

/// Expressions of the dashboard's panels.
fn expressions(dashboard: &Value) -> Vec<String> {
    dashboard["panels"]
        .as_array()
        .into_iter()
        .flatten()
        .flat_map(|panel| panel["targets"].as_array().into_iter().flatten())
        .filter_map(|target| target["expr"].as_str())
        .map(|text| text.replace("$__rate_interval", "5m").replace("$service", ".*"))
        .collect()
}

/// Returns the metric names in a string, without histogram suffixes.
fn metrics(text: &str) -> BTreeSet<String> {
    text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_')
        .filter(|word| word.starts_with("weft_") && *word != "weft_")
        .map(|name| name.trim_end_matches("_bucket").to_owned())
        .collect()
}

/// Returns the names of the metrics that the source code exports.
fn exported() -> anyhow::Result<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    let dirs = ["worker/src/metrics", "manager/src/metrics", "proto/src/metrics"];
    for dir in dirs {
        for entry in fs::read_dir(root().join(dir)).context(dir)? {
            names.extend(exported_in(&entry?.path())?);
        }
    }
    Ok(names)
}

fn exported_in(file: &Path) -> anyhow::Result<BTreeSet<String>> {
    let text = fs::read_to_string(file)?;
    let product = text.split("#[cfg(test)]").next().unwrap_or_default();
    let texts = product.split('"').skip(1).step_by(2);
    Ok(texts.filter(|text| text.starts_with("weft_")).map(Into::into).collect())
}

/// Checks that a page of the manual lists exactly these metrics.
fn check_manual(page: &str, exported: &BTreeSet<String>) -> anyhow::Result<()> {
    let manual = metrics(&fs::read_to_string(root().join(page))?);
    let differ: Vec<_> = exported.symmetric_difference(&manual).collect();
    ensure!(differ.is_empty(), "only in the source or in {page}: {differ:?}");
    Ok(())
}

#[test]
fn alert_rules_dashboard_and_manual_match_the_metrics() -> anyhow::Result<()> {
    let dir = root().join("deploy/monitoring");
    promtool(&["check", "rules", "weft.rules.yml"], &dir, "")?;
    promtool(&["test", "rules", "weft.rules.test.yml"], &dir, "")?;

    // `promtool` checks expressions only inside rules.
    let dashboard = fs::read_to_string(dir.join("weft-dashboard.json"))?;
    let expressions = expressions(&serde_json::from_str(&dashboard)?);
    ensure!(expressions.len() > 10, "{expressions:?}");
    let rule = |(n, expr)| serde_json::json!({ "record": format!("panel:{n}"), "expr": expr });
    let rules: Vec<_> = expressions.iter().enumerate().map(rule).collect();
    let groups = serde_json::json!({ "groups": [{ "name": "panels", "rules": rules }] });
    let folder = tempfile::tempdir()?;
    fs::write(folder.path().join("panels.yml"), groups.to_string())?;
    promtool(&["check", "rules", "panels.yml"], folder.path(), "")?;

    let (exported, routed) =
        (exported()?, exported_in(&root().join("worker/router/src/metrics.rs"))?);
    let used = metrics(&fs::read_to_string(dir.join("weft.rules.yml"))?);
    let shown = metrics(&expressions.join("\n"));
    let unknown: Vec<_> = used
        .union(&shown)
        .filter(|name| !exported.contains(*name) && !routed.contains(*name))
        .collect();
    ensure!(unknown.is_empty(), "no such metrics: {unknown:?}");
    check_manual("docs/reference/metrics.md", &exported.union(&routed).cloned().collect())
}
