//! Runs many tasks on one node of a cluster with default settings, and reaches every one of them:
//! `full_node WEFT TASKS`.
#![allow(clippy::print_stdout, reason = "the report is the program's output")]

use anyhow::{Context, ensure};
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::time::Duration;
use weft_rig::Rig;
use weft_tests::{Cluster, Machines, Whoami};

/// Generous for a thousand tasks on two cores.
const START_TIMEOUT: Duration = Duration::from_secs(1800);

/// Slots of a published port on one node. Each task has one, as far as they go.
const SLOTS: usize = 840;

/// Requests per run of curl, which must end within the rig's timeout for a command.
const BATCH: usize = 100;

fn main() -> anyhow::Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [weft, count] = args.as_slice() else { anyhow::bail!("usage: full_node WEFT TASKS") };
    let count: usize = count.parse().context("TASKS is not a number")?;
    let rig = Rig::new("full-node", &Path::new(weft).canonicalize()?)?;
    let cluster = Cluster::start_on_rig(rig, &Machines::Namespaces, 1, 0, &[])?;
    let node = cluster.first_manager();
    let create = format!(
        "service create --name web --detach --replicas {count} --network wide \
         --publish 8080:8000 -- weft whoami"
    );
    for line in ["network create wide", &create] {
        node.weft_ok(&line.split_whitespace().collect::<Vec<_>>())?;
    }
    cluster.rig.wait_for(&format!("{count} running tasks"), START_TIMEOUT, || {
        let services = cluster.query_json(&["service", "ls", "--format", "json"]).ok()?;
        (services[0]["running"] == count).then_some(())
    })?;
    println!("{count} tasks run");

    for (family, database) in [("IPv4", "ahostsv4"), ("IPv6", "ahostsv6")] {
        let addresses = cluster.wait(&format!("{count} {family} addresses in DNS"), || {
            let found = cluster.in_task_ok("web.1", &["getent", database, "tasks.web"]).ok()?;
            let address = |line: &str| line.split(' ').next()?.parse::<IpAddr>().ok();
            let found: BTreeSet<_> = found.lines().filter_map(address).collect();
            (found.len() == count).then_some(found)
        })?;
        let targets = addresses.into_iter().map(|addr| SocketAddr::new(addr, 8000)).collect();
        let reached = answering(targets, |curl| cluster.in_task_ok("web.1", curl))?;
        println!("{reached} answer another task by {family}");
        ensure!(reached == count, "expected {count}");
    }
    for addr in [IpAddr::from(node.addr()), node.addr6().into()] {
        let reached = answering(vec![SocketAddr::new(addr, 8080); SLOTS], |curl| {
            let output = cluster.client.sh(curl)?;
            ensure!(output.success(), "{}", output.stderr);
            Ok(output.stdout)
        })?;
        println!("{reached} answer {SLOTS} connections to the published port at {addr}");
        ensure!(reached == count.min(SLOTS), "expected {}", count.min(SLOTS));
    }
    let tasks = cluster.query_json(&["service", "ps", "web", "--format", "json"])?;
    ensure!(tasks.as_array().map(Vec::len) == Some(count), "some tasks were replaced");
    cluster.down()
}

/// Opens a connection to each target, and counts the tasks that answer. No request may fail.
fn answering(
    targets: Vec<SocketAddr>,
    run: impl Fn(&[&str]) -> anyhow::Result<String>,
) -> anyhow::Result<usize> {
    let mut tasks = BTreeSet::new();
    for batch in targets.chunks(BATCH) {
        let urls: Vec<_> = batch.iter().map(|target| format!("http://{target}/")).collect();
        let options = "curl -sSg --fail --fail-early --max-time 10 -H Connection:close -w \x0c";
        let curl: Vec<_> = options.split(' ').chain(urls.iter().map(String::as_str)).collect();
        for page in run(&curl)?.split_terminator('\x0c') {
            tasks.insert(Whoami::parse(page)?.task);
        }
    }
    Ok(tasks.len())
}
