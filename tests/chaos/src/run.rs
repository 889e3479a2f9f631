//! Runs a chaos test: starts a cluster and its clients, injects faults, and checks the results.

use crate::checker::{ObservedVersions, check_versions};
use crate::history::{Action, Operation, Outcome, Recorder, VersionedValue, write_lines};
use crate::linearizability::check_linearizable;
use crate::load::{Client, Load, LoadOptions};
use crate::manager_client::ManagerClient;
use crate::nemesis::Nemesis;
use crate::plan::{Family, Plan};
use crate::report::{Done, Report};
use crate::rng::SeededRng;
use crate::state_hashes::{HashComparison, HashMonitor};
use crate::watcher::{Watched, Watchers};
use anyhow::{Context, bail, ensure};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;
use weft_rig::Host;
use weft_tests::{Cluster, TIMEOUT};

/// Budget of the linearizability search, in steps per register. A valid history takes about two per
/// operation.
const SEARCH_BUDGET: u64 = 20_000_000;

/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Memory limit of a daemon: a few thousand small services need a tenth of it, so more is a leak.
const RSS_MAX_KIB: u64 = 512 << 10;

/// Parameters of a run.
#[derive(Clone, Debug)]
pub struct Options {
    /// Name of the cluster's namespaces, at most 12 characters.
    pub name: String,
    /// Random seed.
    pub seed: u64,
    /// Number of managers.
    pub managers: usize,
    /// Number of faults, unless `limit` ends the run earlier.
    pub faults: u64,
    /// Time limit for injecting faults.
    pub limit: Option<Duration>,
    /// Kinds of faults.
    pub families: Vec<Family>,
    /// Load of the clients.
    pub load: LoadOptions,
    /// Interval of progress messages; `None`: no messages.
    pub progress: Option<Duration>,
}

/// Runs the test.
///
/// # Errors
/// The cluster cannot be created or does not recover, or a check fails. The history and the
/// daemons' logs are kept then, and the message says where, and how to repeat the run.
pub fn run(options: &Options) -> anyhow::Result<Report> {
    let cluster = Cluster::start(&options.name, options.managers, 0)?;
    let recorder = Recorder::default();
    let outcome = under_load(options, &cluster, &recorder);
    match outcome {
        Ok(report) => {
            cluster.down()?;
            Ok(report)
        }
        Err(error) => {
            let kept = keep(options, &cluster, &recorder.operations());
            let kept = match &kept {
                Ok(dir) => format!("history and logs are in {}", dir.display()),
                Err(err) => format!("cannot save the history and logs: {err:#}"),
            };
            drop(cluster);
            Err(error.context(format!("{kept}; repeat with: {}", options.command())))
        }
    }
}

impl Options {
    /// Command that repeats the run.
    pub fn command(&self) -> String {
        let families: Vec<String> =
            self.families.iter().map(|family| format!("{family:?}").to_lowercase()).collect();
        format!(
            "make chaos SEED={} KILLS={} MANAGERS={} FAULTS={}",
            self.seed,
            self.faults,
            self.managers,
            families.join(",")
        )
    }
}

fn under_load(options: &Options, cluster: &Cluster, recorder: &Recorder) -> anyhow::Result<Report> {
    let runtime = Runtime::new().context("a runtime for the clients")?;
    let hosts = &cluster.managers;
    let sockets: Vec<PathBuf> = hosts.iter().map(Host::socket).collect();
    let rng = SeededRng::new(options.seed);
    let watchers = runtime.block_on(Watchers::start(&sockets))?;
    let replicas = runtime.block_on(async { HashMonitor::start(&sockets) });
    let load = Load::start(&sockets, options.load, &rng, recorder);
    let load = runtime.block_on(load)?;
    let mut nemesis = Nemesis::new(hosts, runtime.handle(), recorder)?;
    let began = Instant::now();
    let mut output = Instant::now();
    let plan = Plan::new(options.seed, &options.families, options.managers);
    for step in plan {
        let stats = &nemesis.stats;
        let done = stats.kills + stats.stops + stats.cuts;
        if done >= options.faults || options.limit.is_some_and(|limit| began.elapsed() >= limit) {
            break;
        }
        if options.progress.is_some_and(|every| output.elapsed() >= every) {
            output = Instant::now();
            let written = recorder.acknowledged();
            println!(
                "{:>5} s: {done} of {} faults, {written} writes acknowledged, {} KiB at most",
                began.elapsed().as_secs(),
                options.faults,
                stats.rss_kib
            );
        }
        nemesis.apply(&step)?;
    }
    for host in hosts {
        host.wait_ready(TIMEOUT)?;
    }
    cluster.wait_for_voters(options.managers)?;
    let took = began.elapsed();
    runtime.block_on(load.stop());
    let (watched, compared) =
        runtime.block_on(check_all(&sockets, options.load.keys, recorder, watchers, replicas))?;
    check_logs(hosts)?;
    let stats = nemesis.stats.clone();
    ensure!(stats.rss_kib <= RSS_MAX_KIB, "a daemon grew to {} KiB", stats.rss_kib);
    let done = Done { took, stats, watched, compared };
    Ok(Report::new(options, done, &recorder.operations()))
}

/// Checks the history, the watch streams and the replicas of a cluster whose load has stopped.
pub(crate) async fn check_all(
    sockets: &[PathBuf],
    keys: u32,
    recorder: &Recorder,
    watchers: Watchers,
    replicas: HashMonitor,
) -> anyhow::Result<(Watched, HashComparison)> {
    let last = read_everything(sockets, keys, recorder).await?;
    let compared = replicas.finish().await?;
    let begun = Instant::now();
    while watchers.position() < compared.revision {
        ensure!(begun.elapsed() < TIMEOUT, "a watcher did not catch up");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let operations = recorder.operations();
    check_history(&operations)?;
    let watched = watchers.finish().await?;
    check(&operations, &watched, &last)?;
    Ok((watched, compared))
}

/// Reads all registers through all managers, once they agree.
pub(crate) async fn read_everything(
    sockets: &[PathBuf],
    keys: u32,
    recorder: &Recorder,
) -> anyhow::Result<BTreeMap<u32, VersionedValue>> {
    let nodes: Vec<ManagerClient> =
        sockets.iter().map(|socket| ManagerClient::new(socket)).collect();
    for index in 0..nodes.len() {
        let reader =
            Client { number: u32::MAX, index, nodes: nodes.clone(), recorder: recorder.clone() };
        for key in 0..keys {
            let started = Instant::now();
            while !matches!(reader.act(key, Action::Read, 1).await, Outcome::Read(_)) {
                ensure!(started.elapsed() < TIMEOUT, "register {key} cannot be read");
            }
        }
    }
    let started = Instant::now();
    loop {
        let mut reported = Vec::new();
        for node in &nodes {
            reported.push(node.all().await.context("a list of all registers")?);
        }
        let differ = reported.windows(2).find(|pair| pair[0] != pair[1]);
        let Some(pair) = differ else {
            return Ok(reported.pop().into_iter().flatten().collect());
        };
        // Writes that timed out may still take effect.
        if started.elapsed() > TIMEOUT {
            bail!("two managers report different values: {pair:?}");
        }
    }
}

/// Checks the history of clients, without watchers.
///
/// # Errors
/// The first violations found.
pub fn check_history(operations: &[Operation]) -> anyhow::Result<()> {
    // The last reads show the final state.
    let mut last = BTreeMap::new();
    for op in operations {
        if let Outcome::Read(content) = op.outcome {
            last.insert(op.key, content);
        }
    }
    check(operations, &Watched::default(), &last)?;
    check_linearizable(operations, SEARCH_BUDGET)
        .context("the history of values is not linearizable")?;
    Ok(())
}

/// Checks the history by versions, with the observations of watchers.
fn check(
    operations: &[Operation],
    watched: &Watched,
    last: &BTreeMap<u32, VersionedValue>,
) -> anyhow::Result<()> {
    let mut observed = ObservedVersions::default();
    for (key, content) in &watched.contents {
        observed.add(*key, *content);
    }
    // A watcher that received a snapshot has missed overwritten values.
    let complete = watched.changes > 0 && watched.resyncs == 0;
    let unseen = operations.iter().filter(|_| complete).find(|op| {
        let value = op.action.value().filter(|_| op.outcome == Outcome::Done);
        value.is_some_and(|value| observed.version(op.key, value).is_none())
    });
    if let Some(op) = unseen {
        bail!("no watcher received an acknowledged write: {op:?}");
    }
    let violations = check_versions(operations, observed, last);
    let shown: Vec<String> = violations.iter().take(5).map(ToString::to_string).collect();
    ensure!(
        violations.is_empty(),
        "{} violations, the first of them: {}",
        violations.len(),
        shown.join("; ")
    );
    Ok(())
}

/// Checks a history written by [`write_lines`].
///
/// # Errors
/// The file is invalid, or the history has a violation.
pub fn check_file(path: &Path) -> anyhow::Result<usize> {
    let text = fs::read_to_string(path).with_context(|| format!("{}", path.display()))?;
    let operations: Vec<Operation> =
        text.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
    check_history(&operations)?;
    Ok(operations.len())
}

/// Checks that the daemons' logs contain no panics.
pub(crate) fn check_logs(hosts: &[Host]) -> anyhow::Result<()> {
    for host in hosts {
        let log = host.log();
        if let Some(line) = log.lines().find(|line| line.contains("panicked at")) {
            bail!("{}: {line}", host.name());
        }
    }
    Ok(())
}

/// Saves the history and the logs for debugging.
fn keep(options: &Options, cluster: &Cluster, operations: &[Operation]) -> anyhow::Result<PathBuf> {
    let weft = weft_tests::weft_binary()?;
    let target = weft.parent().and_then(|dir| dir.parent()).context("no target directory")?;
    let dir = target.join("chaos").join(format!("seed-{}", options.seed));
    fs::create_dir_all(&dir)?;
    let mut file = std::io::BufWriter::new(fs::File::create(dir.join("history.jsonl"))?);
    write_lines(operations, &mut file)?;
    for host in &cluster.managers {
        fs::write(dir.join(format!("{}.log", host.name())), host.log())?;
    }
    Ok(dir)
}
