//! Upgrades the nodes of a cluster one at a time under load, with downgrades before and after the upgrade
//! is finalized.

mod former_defaults;
mod refusals;
mod rollout;
mod vpn_client;

use crate::leader_stability::ElectionLog;
use crate::state_hashes::HashMonitor;
use anyhow::{Context, ensure};
use former_defaults::Shop;
use rollout::Rollout;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use std::{fmt, fs};
use tokio::runtime::Runtime;
use vpn_client::VpnClient;
use weft_rig::{ContainerTasks, Host, Rig, contract};
use weft_tests::{Cluster, Docker, LoadOptions, Machines};

const MANAGERS: usize = 3;
const WORKERS: usize = 2;

/// Number of tasks that serve requests: as many as nodes.
const TASKS: usize = MANAGERS + WORKERS;

/// Port of the service under load, on every node.
const PORT: u16 = 8000;

/// Pause of a client between two requests: two clients for each node send 200 requests a second.
const PAUSE: Duration = Duration::from_millis(45);

/// Calls the service from a task on each node, through the overlay network and its virtual IP. A
/// restarting daemon does not respond to DNS queries; resolvers retry after 5 s.
const CALL: &str = "exec 2>&1; while :; do \
    curl -fsS --max-time 20 -o /dev/null http://web:8000/ || date +'failed at %T'; sleep 0.5; done";

/// Prints a task's host name, its addresses, and what it resolves names to.
const IDENTITY: &str = "cat /etc/hostname /etc/hosts /etc/resolv.conf; ip -o address | tr -s ' ' | cut -d' ' -f2,4; \
    for name in web tasks.web web.1; do dig +short $name A $name AAAA | sort; done";

/// Timeout of a deployment, which may wait for a broker to start on a busy machine.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(300);

/// The binaries of an upgrade.
#[derive(Clone, Debug)]
pub struct Binaries {
    /// The binary that the cluster starts with.
    pub old: PathBuf,
    /// The binary that replaces it.
    pub new: PathBuf,
}

/// Results of an upgrade.
#[derive(Clone, Debug)]
pub struct Report {
    /// Names of the nodes, in the order of their upgrade.
    pub order: Vec<String>,
    /// Duration of the upgrade.
    pub took: Duration,
    /// Number of successful requests from outside.
    pub succeeded: usize,
    /// Errors of failed requests from outside.
    pub failed: Vec<String>,
    /// Failed calls between tasks, with the node of the caller and the time.
    pub failed_calls: Vec<String>,
    /// Tasks and containers that did not survive.
    pub replaced: Vec<String>,
    /// Names and addresses that tasks saw only before the upgrade, or only after it.
    pub changed: Vec<String>,
    /// Number of elections.
    pub elections: usize,
    /// Why the old program refuses a manager's log afterwards, or what went wrong with the late downgrades.
    pub refusal: Result<String, String>,
}

impl Report {
    /// Checks that users noticed nothing, and that the cluster is healthy afterwards.
    pub fn is_clean(&self) -> bool {
        let unnoticed =
            self.failed.is_empty() && self.failed_calls.is_empty() && self.replaced.is_empty();
        unnoticed && self.changed.is_empty() && self.refusal.is_ok()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.took.as_secs_f64();
        writeln!(f, "upgraded {} in {seconds:.0} s", self.order.join(", "))?;
        let rate = self.succeeded as f64 / seconds.max(1.0);
        let (succeeded, failed) = (self.succeeded, self.failed.len());
        writeln!(f, "requests from outside: {succeeded} succeeded ({rate:.0}/s), {failed} failed")?;
        for why in &self.failed {
            writeln!(f, "  {why}")?;
        }
        writeln!(f, "calls between tasks: {} failed", self.failed_calls.len())?;
        for why in &self.failed_calls {
            writeln!(f, "  {why}")?;
        }
        writeln!(f, "replaced tasks: {}", self.replaced.len())?;
        for task in &self.replaced {
            writeln!(f, "  {task}")?;
        }
        writeln!(f, "changed names and addresses: {}", self.changed.len())?;
        for line in &self.changed {
            writeln!(f, "  {line}")?;
        }
        writeln!(f, "elections: {}", self.elections)?;
        match &self.refusal {
            Ok(why) => write!(f, "an old worker is refused, and an old manager says: {why}"),
            Err(why) => write!(f, "after the upgrade: {why}"),
        }
    }
}

/// Upgrades a new cluster under load from outside and from tasks, and meanwhile changes it through
/// old and new managers. Followers come first, then the leader, then the workers; or the workers
/// first.
///
/// # Errors
/// The cluster does not recover after a step, or a change fails. Everything else is in the report.
pub fn upgrade(binaries: &Binaries, workers_first: bool) -> anyhow::Result<Report> {
    let rig = Rig::new("upgrade", &binaries.old)?;
    // Hosts get their addresses in the order of creation.
    let hosts = (1..=MANAGERS + 1).map(|n| rig.host(&format!("n{n}")));
    let worker = hosts.collect::<Result<Vec<_>, _>>()?.pop().context("no worker")?;
    let engine = Docker::start(&rig, &worker)?;
    engine.import(former_defaults::IMAGE, &[("www/index.html", "page\n")], &["ENV PATH=/bin"])?;
    worker.run_containers(ContainerTasks { engine: engine.socket(), create_options: Vec::new() });
    let cluster = Cluster::start_on_rig(rig, &Machines::Namespaces, MANAGERS, WORKERS, &[])?;
    let shop = Shop::create(&cluster, &worker, &binaries.old)?;
    deploy(&cluster)?;
    let vpn = VpnClient::create(&cluster)?;
    let tasks = cluster.wait_running("web", TASKS)?;
    let lasting = lasting_tasks(&cluster, &engine)?;
    let identities = names_and_addresses(&cluster, &tasks)?;
    let calls = failed_calls(&cluster)?.len();
    let elections = ElectionLog::of(&cluster.managers).elected;
    let web = cluster.nodes().map(|node| SocketAddr::from((node.addr(), PORT)));
    let targets: Vec<_> = web.chain([vpn.target()]).collect();
    let options = LoadOptions { pause: PAUSE, ..LoadOptions::default() };
    let load = weft_tests::Load::start(cluster.client.netns(), &targets, options)?;

    let started = Instant::now();
    let order = Rollout::new(&cluster, binaries, shop).run(workers_first)?;
    let took = started.elapsed();
    let load = load.stop()?;
    let elections = ElectionLog::of(&cluster.managers).elected - elections;
    let replaced = Vec::from_iter(&lasting - &lasting_tasks(&cluster, &engine)?);
    let changed = Vec::from_iter(&identities ^ &names_and_addresses(&cluster, &tasks)?);
    let failed_calls = failed_calls(&cluster)?.split_off(calls);
    vpn.check_upgraded()?;
    // Its listener would keep a namespace of the rig alive.
    drop(vpn);
    let refusal = downgrade_too_late(&cluster, binaries, &worker, &engine);
    cluster.down()?;
    Ok(Report {
        order,
        took,
        succeeded: load.succeeded,
        failed: load.failed,
        failed_calls,
        replaced,
        changed,
        elections,
        refusal: refusal.map_err(|error| format!("{error:#}")),
    })
}

/// Creates what the upgrade must not touch, and a service to change meanwhile.
fn deploy(cluster: &Cluster) -> anyhow::Result<()> {
    let first_manager = cluster.first_manager();
    let secret = first_manager.dir().join("secret");
    fs::write(&secret, "kept")?;
    let secret = secret.to_str().context("the path is not UTF-8")?;
    first_manager.weft_ok(&["network", "create", "backend"])?;
    first_manager.weft_ok(&["secret", "create", "password", secret])?;
    let create = ["service", "create", "--network", "backend", "--name"];
    let replicas = TASKS.to_string();
    let publish = format!("{PORT}:8000");
    for options in [
        &[
            "web",
            "--secret",
            "password",
            "--replicas",
            &replicas,
            "--publish",
            &publish,
            "--",
            "weft",
            "whoami",
        ][..],
        &["callers", "--mode", "global", "--", "sh", "-c", CALL],
        &[
            "changing",
            "--secret",
            "password",
            "--mode",
            "global",
            "--update-parallelism",
            "0",
            "--update-monitor",
            "1s",
            "--",
            "sleep",
            "infinity",
        ],
    ] {
        first_manager.weft_ok_within(cluster.timeout(), &[&create[..], options].concat())?;
    }
    cluster.wait_for_responses(cluster.nodes(), PORT)
}

/// Identifies the tasks that no step changes, with their processes or containers.
fn lasting_tasks(cluster: &Cluster, engine: &Docker) -> anyhow::Result<BTreeSet<String>> {
    let mut found = BTreeSet::new();
    for service in ["web", "callers"] {
        found.extend(cluster.processes(&cluster.wait_running(service, TASKS)?)?);
    }
    found.extend(cluster.processes(&cluster.wait_running(vpn_client::SERVICE, 1)?)?);
    for service in ["web", "callers", former_defaults::UNCHANGED] {
        let ids = cluster
            .command(&format!("service ps -q --filter desired-state=running {service}"), "")?;
        found.extend(ids.lines().map(|id| format!("task {id} of {service}")));
    }
    let filter = format!("label=weft.service={}", former_defaults::UNCHANGED);
    let container = engine.run(&["ps", "--quiet", "--no-trunc", "--filter", &filter])?;
    ensure!(!container.is_empty(), "{} has no container", former_defaults::UNCHANGED);
    found.insert(format!("container {}", container.trim()));
    Ok(found)
}

/// Also has the host names of the tasks that the upgraded nodes start anew.
fn names_and_addresses(
    cluster: &Cluster,
    tasks: &[(String, String)],
) -> anyhow::Result<BTreeSet<String>> {
    let mut lines = BTreeSet::new();
    for (task, _) in tasks {
        let seen = cluster.in_task_ok(task, &["sh", "-ec", IDENTITY])?;
        lines.extend(seen.lines().map(|line| format!("{task}: {line}")));
    }
    for (task, _) in cluster.wait_running("changing", TASKS)? {
        lines.insert(cluster.first_manager().weft_ok(&["exec", &task, "--", "hostname"])?);
    }
    Ok(lines)
}

fn names(hosts: &[Host]) -> Vec<String> {
    hosts.iter().map(|host| host.name().to_owned()).collect()
}

/// Returns the name of the node to upgrade next. The leader is the last manager, so that leadership moves once.
fn next<'a>(
    managers: &'a [String],
    workers: &'a [String],
    leader: &str,
    done: &[String],
    workers_first: bool,
) -> Option<&'a String> {
    let left = |name: &&String| !done.contains(name);
    let manager = managers.iter().filter(left).min_by_key(|name| name.as_str() == leader);
    let worker = workers.iter().find(left);
    if workers_first { worker.or(manager) } else { manager.or(worker) }
}

/// Replaces the binary of a node, as a package upgrade does, and waits until the cluster is healthy
/// again.
fn replace(cluster: &Cluster, node: &Host, program: &Path) -> anyhow::Result<()> {
    node.stop_daemon()?;
    node.install(program);
    node.start_daemon()?;
    wait_until_healthy(cluster, node)
}

/// Waits until the cluster is healthy, as an operator does between two nodes.
fn wait_until_healthy(cluster: &Cluster, node: &Host) -> anyhow::Result<()> {
    node.wait_ready(cluster.timeout())?;
    cluster.wait_for_nodes(MANAGERS + WORKERS)?;
    cluster.wait_for_voters(MANAGERS)?;
    cluster.wait("managers that reach each other", || {
        cluster.managers.iter().all(reaches_all).then_some(())
    })
}

fn reaches_all(manager: &Host) -> bool {
    let info = manager.weft_json(&["cluster", "info", "--format", "json"]);
    let Ok(info) = info else { return false };
    let members = info.pointer("/cluster/members").and_then(serde_json::Value::as_array);
    members.is_some_and(|members| members.iter().all(|member| member["reachable"] == true))
}

/// Replaces a task on every node. The new ones need their network and their secret from managers and
/// agents of both releases.
fn change(cluster: &Cluster, through: &Host, step: usize) -> anyhow::Result<()> {
    let env = format!("STEP={step}");
    let update = ["service", "update", "--env-add", &env, "changing"];
    through.weft_ok_within(cluster.timeout(), &update)?;
    for (task, _) in cluster.wait_running("changing", MANAGERS + WORKERS)? {
        let secret = cluster.in_task_ok(&task, &["cat", "/run/secrets/password"])?;
        ensure!(secret == "kept", "{task} read {secret:?} from its secret");
    }
    Ok(())
}

/// Returns the callers' output: curl's error, followed by the time of the failure.
fn failed_calls(cluster: &Cluster) -> anyhow::Result<Vec<String>> {
    let log = cluster.first_manager().weft_ok(&["service", "logs", "callers"])?;
    Ok(log.lines().map(str::to_owned).collect())
}

/// Checks that no manager lost anything while others had another release.
fn same_states(cluster: &Cluster) -> anyhow::Result<()> {
    let sockets: Vec<PathBuf> = cluster.managers.iter().map(Host::socket).collect();
    let runtime = Runtime::new().context("a runtime for the comparison")?;
    runtime.block_on(async { HashMonitor::start(&sockets).finish().await })?;
    Ok(())
}

/// Tries to downgrade a manager and a worker after the finalization, which must cost no task.
fn downgrade_too_late(
    cluster: &Cluster,
    binaries: &Binaries,
    worker: &Host,
    engine: &Docker,
) -> anyhow::Result<String> {
    let before = lasting_tasks(cluster, engine)?;
    let why = refusals::check_old_manager(cluster, binaries, &cluster.managers[MANAGERS - 1])?;
    refusals::check_old_worker(cluster, binaries, worker)?;
    let after = lasting_tasks(cluster, engine)?;
    ensure!(after == before, "refused downgrades changed {:?}", &before ^ &after);
    Ok(why)
}

/// Runs a command line with the client of any release against a node's daemon.
pub(crate) fn run_client(client: &Path, node: &Host, line: &str) -> anyhow::Result<()> {
    let mut command = Command::new(client);
    command.args(contract::socket_option(&node.socket())).args(line.split_whitespace());
    let output = node.run_within(CLIENT_TIMEOUT, command)?;
    ensure!(output.success(), "{} {line}: {}", client.display(), output.combined());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn order(workers_first: bool) -> Vec<String> {
        let all = ["n1", "n2", "n3", "n4", "n5"].map(str::to_owned);
        let (managers, workers) = all.split_at(MANAGERS);
        let mut done = Vec::new();
        while let Some(name) = next(managers, workers, "n1", &done, workers_first) {
            done.push(name.clone());
        }
        done
    }

    #[test]
    fn every_node_is_upgraded_and_the_leader_is_the_last_manager() {
        assert_eq!(order(false), ["n2", "n3", "n1", "n4", "n5"]);
        assert_eq!(order(true), ["n4", "n5", "n2", "n3", "n1"]);
    }
}
