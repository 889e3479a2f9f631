//! Runs long chaos tests against a real cluster: `make chaos`.
#![forbid(unsafe_code)]

use clap::Parser;
use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;
use weft_chaos::leader_stability::{Work, measure_leader_stability};
use weft_chaos::load::LoadOptions;
use weft_chaos::plan::Family;
use weft_chaos::report::spread;
use weft_chaos::run::{Options, run};
use weft_chaos::upgrade::Programs;

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Mode {
    /// Inject the faults of a seed, and check consistency
    Faults,
    /// Kill the leader repeatedly, and measure the time to the next write
    Failover,
    /// Check the recorded history of an earlier run
    Judge,
    /// Run without faults on busy cores, and count elections
    Calm,
    /// Rotate keys every second while leaders are killed and nodes disconnect
    Keys,
    /// Create and remove everything repeatedly, and look for leaks
    Cycles,
    /// Upgrade a cluster node by node, and count what its users notice
    Upgrade,
}

/// Kills, pauses and partitions managers of a real cluster under load, and checks the history of
/// its clients for consistency.
#[derive(Debug, Parser)]
struct Arguments {
    /// Kind of test
    #[arg(value_enum, default_value = "faults")]
    mode: Mode,
    /// File with the recorded history
    #[arg(long)]
    history: Option<PathBuf>,
    /// Random seed [default: another one each time]
    #[arg(long)]
    seed: Option<u64>,
    /// Number of faults
    #[arg(long, default_value_t = 1000)]
    kills: u64,
    /// Time limit for injecting faults, in minutes
    #[arg(long)]
    minutes: Option<u64>,
    /// Number of managers
    #[arg(long, default_value_t = 3)]
    managers: usize,
    /// Kinds of faults
    #[arg(long, value_delimiter = ',', default_value = "kill")]
    faults: Vec<Family>,
    /// Number of cycles
    #[arg(long, default_value_t = 200)]
    cycles: u32,
    /// Program to upgrade from
    #[arg(long)]
    from: Option<PathBuf>,
    /// Upgrade the workers before the managers
    #[arg(long)]
    workers_first: bool,
    /// Number of clients per manager
    #[arg(long, default_value_t = 3)]
    clients: usize,
    /// Number of busy threads in calm mode [default: two per core]
    #[arg(long)]
    spinning: Option<usize>,
    /// Number of tasks that start and end repeatedly in calm mode, instead of busy threads
    #[arg(long)]
    tasks: Option<usize>,
    /// Number of registers
    #[arg(long, default_value_t = 24)]
    keys: u32,
}

fn main() -> ExitCode {
    let asked = Arguments::parse();
    let done = match asked.mode {
        Mode::Faults => faults(asked),
        Mode::Failover => failover(&asked),
        Mode::Calm => leader_stability(&asked),
        Mode::Judge => judge(&asked),
        Mode::Keys => keys(&asked),
        Mode::Cycles => cycles(&asked),
        Mode::Upgrade => upgrade(&asked),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("chaos: {error:#}");
            ExitCode::FAILURE
        }
    }
}

impl Arguments {
    fn seed(&self) -> u64 {
        let other = || RandomState::new().hash_one("seed") >> 32;
        self.seed.unwrap_or_else(other)
    }
}

fn faults(asked: Arguments) -> anyhow::Result<()> {
    let options = Options {
        name: "chaos".to_owned(),
        seed: asked.seed(),
        managers: asked.managers,
        faults: asked.kills,
        limit: asked.minutes.map(|minutes| Duration::from_secs(minutes * 60)),
        families: asked.faults,
        load: LoadOptions { clients: asked.clients, keys: asked.keys, pause: 20, reads: 40 },
        progress: Some(Duration::from_secs(15)),
    };
    println!("{}", options.command());
    println!("{}", run(&options)?);
    Ok(())
}

fn failover(asked: &Arguments) -> anyhow::Result<()> {
    let times = weft_chaos::failover::failover(asked.seed(), asked.managers, asked.kills)?;
    println!("leader killed to next write, {}", spread(&times));
    Ok(())
}

fn judge(asked: &Arguments) -> anyhow::Result<()> {
    let path =
        asked.history.as_deref().ok_or_else(|| anyhow::anyhow!("which one? Say --history FILE"))?;
    let count = weft_chaos::run::judge_file(path)?;
    println!("no acknowledged write is lost, and the history of {count} calls is linearizable");
    Ok(())
}

fn leader_stability(asked: &Arguments) -> anyhow::Result<()> {
    let time = Duration::from_secs(asked.minutes.unwrap_or(10) * 60);
    let cores = || std::thread::available_parallelism().map_or(2, usize::from);
    let work = match asked.tasks {
        Some(tasks) => Work::Tasks(tasks),
        None => Work::Spinning(asked.spinning.unwrap_or_else(|| cores() * 2)),
    };
    let stability = measure_leader_stability(asked.seed(), asked.managers, time, work)?;
    println!(
        "{} s with {work:?} and {} writes: {} elections, {} doubts of the leader, {} pauses of its work",
        time.as_secs(),
        stability.written,
        stability.elections,
        stability.doubts,
        stability.pauses
    );
    anyhow::ensure!(stability.elections == 0, "the leader changed without need");
    Ok(())
}

fn cycles(asked: &Arguments) -> anyhow::Result<()> {
    weft_chaos::cycles::soak("cycles-soak", asked.cycles)?;
    println!("{} cycles left nothing behind", asked.cycles);
    Ok(())
}

fn upgrade(asked: &Arguments) -> anyhow::Result<()> {
    let from = asked
        .from
        .as_deref()
        .ok_or_else(|| anyhow::anyhow!("from which program? Say --from FILE"))?;
    let programs = Programs { old: from.canonicalize()?, new: weft_tests::weft_binary()? };
    let report = weft_chaos::upgrade::upgrade(&programs, asked.workers_first)?;
    println!("{report}");
    anyhow::ensure!(report.is_clean(), "the upgrade was not clean");
    Ok(())
}

fn keys(asked: &Arguments) -> anyhow::Result<()> {
    let (seed, minutes) = (asked.seed(), asked.minutes.unwrap_or(10));
    println!("make keys-soak SEED={seed} MINUTES={minutes}");
    let time = Duration::from_secs(minutes * 60);
    println!("{}", weft_chaos::keys::soak("keys-soak", seed, time)?);
    Ok(())
}
