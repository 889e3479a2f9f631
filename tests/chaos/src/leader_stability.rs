//! Counts unnecessary elections on an overloaded machine without faults.

use crate::history::Recorder;
use crate::load::{Load, LoadOptions};
use crate::rng::SeededRng;
use anyhow::Context;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;
use weft_rig::Host;
use weft_tests::Cluster;

/// Number of workers, which run the tasks.
const WORKERS: usize = 2;

/// Events of a run without faults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaderStability {
    /// Number of leaders elected after the first one.
    pub elections: usize,
    /// Number of pre-votes: a member suspected that there is no leader.
    pub pre_votes: usize,
    /// Number of times that a leader paused its control loops because its lease had expired,
    /// without an election.
    pub pauses: usize,
    /// Number of acknowledged writes.
    pub written: u64,
}

/// What keeps the machine busy.
#[derive(Clone, Copy, Debug)]
pub enum Work {
    /// Threads that only compute.
    Spinning(usize),
    /// Tasks that all start and stop repeatedly.
    Tasks(usize),
}

impl Work {
    /// Keeps the machine busy for this time.
    fn run(self, cluster: &Cluster, time: Duration) -> anyhow::Result<()> {
        let started = Instant::now();
        match self {
            Self::Spinning(threads) => spin(threads, time),
            Self::Tasks(count) => {
                let count = count.to_string();
                let create = ["service", "create", "--name", "many", "--replicas", &count];
                let create = [&create[..], &["--", "sleep", "1000000"]].concat();
                while started.elapsed() < time {
                    cluster.first_manager().weft_ok(&create)?;
                    cluster.first_manager().weft_ok(&["service", "rm", "many"])?;
                }
            }
        }
        Ok(())
    }
}

fn spin(threads: usize, time: Duration) {
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                while !stop.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            });
        }
        std::thread::sleep(time);
        stop.store(true, Ordering::Relaxed);
    });
}

/// Runs clients for this time while the machine is busy.
///
/// # Errors
/// The cluster cannot be created.
pub fn measure_leader_stability(
    seed: u64,
    managers: usize,
    time: Duration,
    work: Work,
) -> anyhow::Result<LeaderStability> {
    let cluster = Cluster::start("calm", managers, WORKERS)?;
    let recorder = Recorder::default();
    let runtime = Runtime::new().context("a runtime for the clients")?;
    let sockets: Vec<PathBuf> = cluster.managers.iter().map(Host::socket).collect();
    let load = LoadOptions { clients: 3, keys: 8, pause: 20, reads: 40 };
    let rng = SeededRng::new(seed);
    let load = Load::start(&sockets, load, &rng, &recorder);
    let load = runtime.block_on(load)?;
    let before = ElectionLog::of(&cluster.managers);
    work.run(&cluster, time)?;
    let after = ElectionLog::of(&cluster.managers);
    runtime.block_on(load.stop());
    cluster.down()?;
    Ok(LeaderStability {
        elections: after.elected - before.elected,
        pre_votes: after.asked - before.asked,
        pauses: (after.led - before.led) - (after.elected - before.elected),
        written: recorder.acknowledged(),
    })
}

/// Counts log messages of daemons about elections.
pub(crate) struct ElectionLog {
    /// Number of different terms with a leader.
    pub(crate) elected: usize,
    asked: usize,
    led: usize,
}

impl ElectionLog {
    pub(crate) fn of(hosts: &[Host]) -> ElectionLog {
        let logs: Vec<String> = hosts.iter().map(Host::log).collect();
        let count = |args: &str| -> usize {
            logs.iter().flat_map(|log| log.lines()).filter(|line| line.contains(args)).count()
        };
        let terms: std::collections::BTreeSet<&str> = logs
            .iter()
            .flat_map(|log| log.lines())
            .filter(|line| line.contains("this manager is now the leader term="))
            .filter_map(|line| line.rsplit("term=").next())
            .collect();
        ElectionLog {
            elected: terms.len(),
            asked: count("new pre-candidate") + count("new candidate"),
            led: count("this manager is now the leader term="),
        }
    }
}
