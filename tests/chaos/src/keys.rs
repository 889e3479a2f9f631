//! Tests key rotation of encrypted networks: keys rotate every second while leaders are killed and
//! nodes disconnect for many rotations. The nodes are fake agents that record the keys they
//! receive.

use crate::rng::SeededRng;
use anyhow::{Context, ensure};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use weft_proto::NodeId;
use weft_rig::Host;
use weft_tests::{Cluster, FakeAgent, TIMEOUT};

/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Maximum time without a shared key for two connected nodes: it covers a leader election, a new
/// session and, on a busy machine, a rescheduled task. The report shows the real times, which are
/// far shorter.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// Nodes of each network, by index: only pairs on a common network share keys.
const NETWORKS: [&[usize]; 2] = [&[0, 1, 2], &[2, 3]];
/// Workers; the last one is on no network.
const WORKERS: usize = 5;
/// Interval between two kills of the leader, in milliseconds.
const KILLS: std::ops::RangeInclusive<u64> = 6_000..=14_000;
/// Time for which a node is disconnected, and connected after that, in milliseconds.
const SLEEPS: std::ops::RangeInclusive<u64> = 4_000..=40_000;
const AWAKE: std::ops::RangeInclusive<u64> = 3_000..=12_000;

/// Statistics of a successful run.
#[derive(Clone, Debug, Default)]
pub struct KeysReport {
    /// Duration.
    pub took: Duration,
    /// Number of key epochs created.
    pub epochs: u64,
    /// Number of distinct pair keys distributed.
    pub keys: usize,
    /// Number of leaders killed.
    pub kills: u64,
    /// Number of disconnects.
    pub sleeps: u64,
    /// Maximum number of rotations during one disconnect.
    pub epochs_missed: u64,
    /// Number of checks of pairs with both nodes connected.
    pub checks: u64,
    /// Number of those checks that found no shared key.
    pub out_of_sync: u64,
    /// Longest time without a shared key.
    pub longest: Duration,
    /// Longest time without a shared key after a reconnect.
    pub longest_after_reconnect: Duration,
}

impl fmt::Display for KeysReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:.0?}: {} epochs, {} pair keys, {} leaders killed, {} disconnects spanning up to {} \
             epochs; {} pair checks, {} without a shared key, for at most {:.1?}, and {:.1?} \
             after a reconnect; no node received another pair's key",
            self.took,
            self.epochs,
            self.keys,
            self.kills,
            self.sleeps,
            self.epochs_missed,
            self.checks,
            self.out_of_sync,
            self.longest,
            self.longest_after_reconnect
        )
    }
}

/// State of a pair of nodes.
#[derive(Debug, Default)]
struct Pair {
    out_of_sync: Option<Instant>,
    /// One of them was disconnected, and they have not shared a key since.
    woken: bool,
}

/// Results of the checks so far.
#[derive(Debug, Default)]
struct SharedKeyChecks {
    pairs: BTreeMap<(usize, usize), Pair>,
    report: KeysReport,
    wrong: Option<String>,
}

impl SharedKeyChecks {
    fn new() -> SharedKeyChecks {
        SharedKeyChecks {
            pairs: pairs().map(|pair| (pair, Pair::default())).collect(),
            ..SharedKeyChecks::default()
        }
    }

    /// Adds the result of a check. Pure.
    fn record(&mut self, now: Instant, asleep: &[bool], out_of_sync: &BTreeSet<(usize, usize)>) {
        for ((one, other), pair) in &mut self.pairs {
            if asleep[*one] || asleep[*other] {
                (pair.out_of_sync, pair.woken) = (None, true);
                continue;
            }
            self.report.checks += 1;
            if !out_of_sync.contains(&(*one, *other)) {
                (pair.out_of_sync, pair.woken) = (None, false);
                continue;
            }
            self.report.out_of_sync += 1;
            let time = now - *pair.out_of_sync.get_or_insert(now);
            let longest = if pair.woken {
                &mut self.report.longest_after_reconnect
            } else {
                &mut self.report.longest
            };
            *longest = time.max(*longest);
            if time > RECOVERY_TIMEOUT {
                let output = format!("nodes {one} and {other} shared no key for {time:.1?}");
                self.wrong.get_or_insert(output);
            }
        }
    }
}

/// All pairs that share a network.
fn pairs() -> impl Iterator<Item = (usize, usize)> {
    let on = |network: &'static [usize]| {
        let ordered = move |one: usize| network.iter().map(move |other| (one, *other));
        network.iter().flat_map(move |one| ordered(*one))
    };
    NETWORKS.into_iter().flat_map(on).filter(|(one, other)| one < other)
}

fn newest(cluster: &Cluster) -> Option<u64> {
    let keys = cluster.query_json(&["cluster", "keys", "--format", "json"]).ok()?;
    let last = keys["epochs"].as_array()?.last()?;
    last["number"].as_u64()
}

/// Rotates keys every second for this time.
///
/// # Errors
/// A pair shares no key for too long, a node receives a key of another pair, or the cluster cannot
/// be created or does not recover.
pub fn soak(name: &str, seed: u64, time: Duration) -> anyhow::Result<KeysReport> {
    let cluster = Cluster::start(name, 3, WORKERS)?;
    // The routing mesh spans all nodes, but this test is about pairs that share a network.
    cluster.first_manager().weft_ok(&["cluster", "update", "--ingress-encrypted", "false"])?;
    let managers: Vec<_> = cluster.managers.iter().map(Host::addr).collect();
    let mut nodes = Vec::new();
    for (host, number) in cluster.workers.iter().zip(1..) {
        host.stop_daemon()?;
        nodes.push(FakeAgent::start(host, number, &managers)?);
    }
    connect(&cluster)?;
    cluster.wait("keys for all pairs", || out_of_sync(&nodes).is_empty().then_some(()))?;
    let first = newest(&cluster).context("no key")?;
    let asleep: Vec<AtomicBool> = nodes.iter().map(|_| AtomicBool::new(false)).collect();
    let checks = Mutex::new(SharedKeyChecks::new());
    let end = AtomicBool::new(false);
    let started = Instant::now();
    let done = std::thread::scope(|scope| {
        scope.spawn(|| {
            while !end.load(Ordering::Relaxed) {
                let sleeping = || -> Vec<bool> {
                    asleep.iter().map(|one| one.load(Ordering::Relaxed)).collect()
                };
                let (before, out_of_sync, mut after) =
                    (sleeping(), out_of_sync(&nodes), sleeping());
                // Nodes that disconnected or reconnected during the check count as disconnected.
                after.iter_mut().zip(before).for_each(|(now, then)| *now |= then);
                checks.lock().record(Instant::now(), &after, &out_of_sync);
                std::thread::sleep(POLL_INTERVAL);
            }
        });
        let mut trouble = FaultLoop {
            cluster: &cluster,
            nodes: &nodes,
            asleep: &asleep,
            checks: &checks,
            rng: SeededRng::new(seed),
        };
        let done = trouble.make(started + time);
        end.store(true, Ordering::Relaxed);
        done
    });
    done?;
    let mut report = checks.into_inner().report;
    report.took = started.elapsed();
    let last = cluster.wait("the current keys", || newest(&cluster))?;
    report.epochs = last - first;
    report.keys = check_key_distribution(&nodes)?;
    drop(nodes);
    cluster.down()?;
    Ok(report)
}

/// Creates the networks, and services that attach the nodes to them.
fn connect(cluster: &Cluster) -> anyhow::Result<()> {
    let manager = cluster.first_manager();
    for (number, members) in NETWORKS.iter().enumerate() {
        let network = format!("net{number}");
        cluster.wait("an encrypted network", || {
            let create = ["network", "create", "--opt", "encrypted=true", &network];
            manager.weft_ok(&create).ok()
        })?;
        for index in *members {
            let label = format!("net{number}=yes");
            let node = cluster.workers[*index].name();
            manager.weft_ok(&["node", "update", "--label-add", &label, node])?;
        }
        let index = format!("node.labels.net{number}==yes");
        let service = ["service", "create", "-d", "--name", &network, "--network", &network];
        let tasks = ["--mode", "global", "--constraint", &index, "--", "sleep", "1000"];
        manager.weft_ok(&[&service[..], &tasks].concat())?;
    }
    manager.weft_ok(&["cluster", "keys", "--every", "1s"])?;
    Ok(())
}

/// Pairs on a common network where one uses a key that the other does not have, by index.
fn out_of_sync(nodes: &[FakeAgent]) -> BTreeSet<(usize, usize)> {
    pairs()
        .filter(|(one, other)| !FakeAgent::out_of_sync(&[&nodes[*one], &nodes[*other]]).is_empty())
        .collect()
}

/// Checks need to know: each key was sent only to its two nodes, and only if they share a network.
/// Returns the number of keys.
fn check_key_distribution(nodes: &[FakeAgent]) -> anyhow::Result<usize> {
    let indexes: BTreeMap<NodeId, usize> = nodes.iter().map(|one| one.node).zip(0..).collect();
    let allowed: BTreeSet<(usize, usize)> = pairs().collect();
    let mut pair_of: BTreeMap<[u8; 32], (usize, usize)> = BTreeMap::new();
    for (me, node) in nodes.iter().enumerate() {
        for (peer, key) in node.received() {
            let peer = *indexes.get(&peer).context("a key for an unknown peer")?;
            let pair = (me.min(peer), me.max(peer));
            ensure!(allowed.contains(&pair), "{pair:?} share no network, but a key");
            let before = *pair_of.entry(key).or_insert(pair);
            ensure!(before == pair, "one key was sent to {before:?} and to {pair:?}");
        }
    }
    Ok(pair_of.len())
}

/// Kills leaders and disconnects nodes.
struct FaultLoop<'a> {
    cluster: &'a Cluster,
    nodes: &'a [FakeAgent],
    asleep: &'a [AtomicBool],
    checks: &'a Mutex<SharedKeyChecks>,
    rng: SeededRng,
}

impl FaultLoop<'_> {
    fn make(&mut self, until: Instant) -> anyhow::Result<()> {
        let mut kill_at = Instant::now() + self.rng.millis(KILLS);
        let mut sleeper: Option<(usize, u64)> = None;
        let mut turn_at = Instant::now() + self.rng.millis(AWAKE) / 2;
        while Instant::now() < until {
            std::thread::sleep(POLL_INTERVAL * 10);
            self.check()?;
            if Instant::now() > kill_at {
                self.kill()?;
                kill_at = Instant::now() + self.rng.millis(KILLS);
            }
            if Instant::now() > turn_at {
                sleeper = self.turn(sleeper)?;
                let time = if sleeper.is_some() { SLEEPS } else { AWAKE };
                turn_at = Instant::now() + self.rng.millis(time);
            }
        }
        if sleeper.is_some() {
            self.turn(sleeper)?;
        }
        // Reconnects all nodes before the final check.
        self.cluster.wait_for_voters(3)?;
        self.cluster.wait("keys for all pairs", || {
            (self.check().is_err() || out_of_sync(self.nodes).is_empty()).then_some(())
        })?;
        self.check()
    }

    fn check(&self) -> anyhow::Result<()> {
        match &self.checks.lock().wrong {
            Some(wrong) => anyhow::bail!("{wrong}"),
            None => Ok(()),
        }
    }

    fn kill(&mut self) -> anyhow::Result<()> {
        let leader = self.cluster.leader()?.clone();
        leader.kill_daemon()?;
        self.checks.lock().report.kills += 1;
        std::thread::sleep(self.rng.millis(0..=3_000));
        leader.start_daemon()?;
        leader.wait_ready(TIMEOUT)?;
        Ok(())
    }

    /// Reconnects the disconnected node, or disconnects one; returns its index and the newest
    /// epoch.
    fn turn(&mut self, sleeper: Option<(usize, u64)>) -> anyhow::Result<Option<(usize, u64)>> {
        let newest = self.cluster.wait("the newest key", || newest(self.cluster))?;
        if let Some((index, since)) = sleeper {
            let mut checks = self.checks.lock();
            checks.report.epochs_missed = checks.report.epochs_missed.max(newest - since);
            drop(checks);
            self.nodes[index].sleep(false);
            self.asleep[index].store(false, Ordering::Relaxed);
            return Ok(None);
        }
        // Never the one without a network.
        let index = self.rng.index(self.nodes.len() - 1);
        self.asleep[index].store(true, Ordering::Relaxed);
        self.nodes[index].sleep(true);
        self.checks.lock().report.sleeps += 1;
        Ok(Some((index, newest)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_without_a_shared_key_counts_from_when_both_nodes_are_connected() {
        let mut checks = SharedKeyChecks::new();
        let begin = Instant::now();
        let at = |seconds: u64| begin + Duration::from_secs(seconds);
        let (none, one) = (BTreeSet::new(), BTreeSet::from([(0, 1)]));
        let awake = [false; WORKERS];
        let mut sleeping = awake;
        sleeping[1] = true;
        checks.record(at(0), &awake, &none);
        checks.record(at(1), &sleeping, &one);
        checks.record(at(50), &sleeping, &one);
        checks.record(at(51), &awake, &one);
        checks.record(at(54), &awake, &one);
        checks.record(at(55), &awake, &none);
        checks.record(at(56), &awake, &one);
        checks.record(at(57), &awake, &one);
        assert_eq!(checks.wrong, None);
        assert_eq!(checks.report.longest_after_reconnect, Duration::from_secs(3));
        assert_eq!(checks.report.longest, Duration::from_secs(1));
        checks.record(at(100), &awake, &one);
        assert!(checks.wrong.is_some());
    }

    #[test]
    fn only_nodes_of_one_network_are_pairs() {
        let all: BTreeSet<_> = pairs().collect();
        assert_eq!(all, BTreeSet::from([(0, 1), (0, 2), (1, 2), (2, 3)]));
    }
}
