//! `weft-sim SEEDS [FIRST [LOG [SYNC]]]`: runs this many seeds on all CPUs, and prints those that fail and
//! how to repeat them. The third argument (`info`, `debug`, `weft_raft=trace`) enables the
//! managers' logs on stderr, which is useful with a single seed. The fourth is the longest time that disks take to sync, in
//! milliseconds.
#![forbid(unsafe_code)]

use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use weft_sim::outages::Outage;
use weft_sim::sickness::Sickness;
use weft_sim::{Plan, Summary, simulate};

/// The seeds that are multiples of this run with sick machines, which takes several times as long.
const SICK_EVERY: u64 = 10;
/// The seeds that are multiples of this, and not of that, run with outages.
const OUTAGES_EVERY: u64 = 2;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let number = |place: usize| {
        let text = arguments.get(place)?;
        text.parse::<u64>().ok()
    };
    let (seeds, first) = (number(0).unwrap_or(200), number(1).unwrap_or(1));
    if let Some(level) = arguments.get(2) {
        let filter = tracing_subscriber::EnvFilter::new(level);
        tracing_subscriber::fmt()
            .with_env_filter(filter)
            .with_writer(std::io::stderr)
            .without_time()
            .init();
    }
    let slowest_sync = number(3).map(Duration::from_millis);
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let (next, summary) = (AtomicU64::new(first), Summary::default());
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| run(&next, first.saturating_add(seeds), slowest_sync, &summary));
        }
    });
    println!("{summary}");
    if summary.failed() == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn run(next: &AtomicU64, end: u64, slowest_sync: Option<Duration>, summary: &Summary) {
    loop {
        let seed = next.fetch_add(1, Ordering::Relaxed);
        if seed >= end {
            return;
        }
        let sicknesses: &[Sickness] =
            if seed.is_multiple_of(SICK_EVERY) { &Sickness::ALL } else { &[] };
        let has_outages = sicknesses.is_empty() && seed.is_multiple_of(OUTAGES_EVERY);
        let outages: &[Outage] = if has_outages { &Outage::ALL } else { &[] };
        let usual = Plan { sicknesses, outages, ..Plan::of(seed) };
        let plan = Plan { slowest_sync: slowest_sync.unwrap_or(usual.slowest_sync), ..usual };
        match simulate(plan) {
            Ok(report) => {
                println!("{}", report.line(seed));
                summary.add(&report);
            }
            Err(error) => println!("seed {seed} could not be run: {error}"),
        }
    }
}
