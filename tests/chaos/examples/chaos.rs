//! Runs long chaos tests against a real cluster: `make chaos`.
#![forbid(unsafe_code)]

use clap::Parser;
use std::hash::{BuildHasher, RandomState};
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;
use weft_chaos::blackouts::Outage;
use weft_chaos::leader_stability::{Work, measure_leader_stability};
use weft_chaos::load::LoadOptions;
use weft_chaos::plan::Family;
use weft_chaos::releases;
use weft_chaos::report::spread;
use weft_chaos::run::{Options, run};
use weft_chaos::sick::{self, Sickness};
use weft_chaos::upgrade::Binaries;

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Mode {
    /// Inject the faults of a seed, and check consistency
    Faults,
    /// Make machines sick, and check service and data
    Sick,
    /// Cut the power of many machines and put back older disks, under PostgreSQL and connected clients
    Blackouts,
    /// Release good and bad versions of stacks, and check what serves
    Releases,
    /// Kill the leader repeatedly, and measure the time to the next write
    Failover,
    /// Cut the power under servers, and measure how long their connected clients wait
    Clients,
    /// Kill a task every half minute while no manager runs
    NoManagers,
    /// Check the recorded history of an earlier run
    Judge,
    /// Run without faults on busy cores, and count elections
    Calm,
    /// Rotate keys every second while leaders are killed and nodes disconnect
    Keys,
    /// Create and remove everything repeatedly, and look for leaks
    Cycles,
    /// Upgrade a cluster node by node, and measure the impact on clients
    Upgrade,
    /// Cut the power of the managers of `make up`, and check consistency
    PowerCuts,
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
    /// Kinds of sicknesses [default: all]
    #[arg(long, value_delimiter = ',')]
    sicknesses: Vec<Sickness>,
    /// Go on after a violation in sick mode, if the cluster recovers
    #[arg(long)]
    keep_going: bool,
    /// Leave out PostgreSQL and Redis in sick mode
    #[arg(long)]
    no_databases: bool,
    /// Number of steps in releases mode
    #[arg(long, default_value_t = 500)]
    steps: usize,
    /// Number of stacks that share those steps
    #[arg(long, default_value = "12")]
    stacks: NonZeroUsize,
    /// Number of cycles
    #[arg(long, default_value_t = 200)]
    cycles: u32,
    /// Binary to upgrade from
    #[arg(long)]
    from: Option<PathBuf>,
    /// Directory with the Vagrantfile
    #[arg(long, default_value = "deploy/vagrant")]
    vagrant: PathBuf,
    /// Upgrade the workers before the managers
    #[arg(long)]
    workers_first: bool,
    /// Number of clients per manager
    #[arg(long, default_value_t = 3)]
    clients: usize,
    /// Number of busy threads in calm mode [default: two per core]
    #[arg(long)]
    spinning: Option<usize>,
    /// Number of tasks that start and stop repeatedly in calm mode, instead of busy threads
    #[arg(long)]
    tasks: Option<usize>,
    /// Number of registers
    #[arg(long, default_value_t = 24)]
    keys: u32,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let done = match arguments.mode {
        Mode::Faults => faults(arguments),
        Mode::Sick => sick_machines(arguments),
        Mode::Releases => releases::run(&releases::Options {
            seed: arguments.seed(),
            steps: arguments.steps,
            stacks: arguments.stacks.get(),
        }),
        Mode::Blackouts => blackouts(&arguments),
        Mode::Failover => failover(&arguments),
        Mode::Clients => weft_chaos::clients::through_power_cuts(arguments.kills),
        Mode::NoManagers => weft_chaos::clients::without_managers(
            arguments.kills.try_into().unwrap_or(usize::MAX),
            Duration::from_secs(30),
        ),
        Mode::Calm => leader_stability(&arguments),
        Mode::Judge => check_recording(&arguments),
        Mode::Keys => keys(&arguments),
        Mode::Cycles => cycles(&arguments),
        Mode::Upgrade => upgrade(&arguments),
        Mode::PowerCuts => power_cuts(&arguments),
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

fn faults(arguments: Arguments) -> anyhow::Result<()> {
    let options = Options {
        name: "chaos".to_owned(),
        seed: arguments.seed(),
        managers: arguments.managers,
        faults: arguments.kills,
        limit: arguments.minutes.map(|minutes| Duration::from_secs(minutes * 60)),
        families: arguments.faults,
        load: LoadOptions {
            clients: arguments.clients,
            keys: arguments.keys,
            pause: 20,
            reads: 40,
        },
        progress: Some(Duration::from_secs(15)),
    };
    println!("{}", options.command());
    println!("{}", run(&options)?);
    Ok(())
}

fn sick_machines(arguments: Arguments) -> anyhow::Result<()> {
    let seed = arguments.seed();
    println!("seed {seed}");
    sick::run(&sick::Options {
        seed,
        sicknesses: Some(arguments.sicknesses)
            .filter(|it| !it.is_empty())
            .unwrap_or_else(Sickness::all),
        faults: arguments.kills.try_into()?,
        limit: arguments.minutes.map(|minutes| Duration::from_secs(minutes * 60)),
        databases: !arguments.no_databases,
        keep_going: arguments.keep_going,
    })
}

fn blackouts(arguments: &Arguments) -> anyhow::Result<()> {
    let seed = arguments.seed();
    println!("make chaos BLACKOUTS={} SEED={seed}", arguments.kills);
    let outages = Outage::CYCLE.into_iter().cycle().take(arguments.kills.try_into()?);
    weft_chaos::blackouts::run(seed, outages)
}

fn failover(arguments: &Arguments) -> anyhow::Result<()> {
    let times =
        weft_chaos::failover::failover(arguments.seed(), arguments.managers, arguments.kills)?;
    println!("leader killed to next write, {}", spread(&times));
    Ok(())
}

fn check_recording(arguments: &Arguments) -> anyhow::Result<()> {
    let path = arguments
        .history
        .as_deref()
        .ok_or_else(|| anyhow::anyhow!("no history: specify --history FILE"))?;
    let count = weft_chaos::run::check_file(path)?;
    println!("no acknowledged write is lost, and the history of {count} calls is linearizable");
    Ok(())
}

fn leader_stability(arguments: &Arguments) -> anyhow::Result<()> {
    let time = Duration::from_secs(arguments.minutes.unwrap_or(10) * 60);
    let cores = || std::thread::available_parallelism().map_or(2, usize::from);
    let work = match arguments.tasks {
        Some(tasks) => Work::Tasks(tasks),
        None => Work::Spinning(arguments.spinning.unwrap_or_else(|| cores() * 2)),
    };
    let stability = measure_leader_stability(arguments.seed(), arguments.managers, time, work)?;
    println!(
        "{} s with {work:?} and {} writes: {} elections, {} pre-votes, {} pauses of the leader's \
         control loops",
        time.as_secs(),
        stability.written,
        stability.elections,
        stability.pre_votes,
        stability.pauses
    );
    anyhow::ensure!(stability.elections == 0, "the leader changed unnecessarily");
    Ok(())
}

fn cycles(arguments: &Arguments) -> anyhow::Result<()> {
    weft_chaos::cycles::soak("cycles-soak", arguments.cycles)?;
    println!("{} cycles left nothing behind", arguments.cycles);
    Ok(())
}

fn upgrade(arguments: &Arguments) -> anyhow::Result<()> {
    let from = arguments
        .from
        .as_deref()
        .ok_or_else(|| anyhow::anyhow!("no binary to upgrade from: specify --from FILE"))?;
    let binaries = Binaries { old: from.canonicalize()?, new: weft_tests::weft_binary()? };
    let report = weft_chaos::upgrade::upgrade(&binaries, arguments.workers_first)?;
    println!("{report}");
    anyhow::ensure!(report.is_clean(), "the upgrade was not clean");
    Ok(())
}

fn power_cuts(arguments: &Arguments) -> anyhow::Result<()> {
    let cuts =
        weft_chaos::power_cuts::power_cuts(&arguments.vagrant, arguments.kills, arguments.seed());
    println!("{}", tokio::runtime::Runtime::new()?.block_on(cuts)?);
    Ok(())
}

fn keys(arguments: &Arguments) -> anyhow::Result<()> {
    let (seed, minutes) = (arguments.seed(), arguments.minutes.unwrap_or(10));
    println!("make soak TRIAL=keys SEED={seed} MINUTES={minutes}");
    let time = Duration::from_secs(minutes * 60);
    println!("{}", weft_chaos::keys::soak("keys-soak", seed, time)?);
    Ok(())
}
