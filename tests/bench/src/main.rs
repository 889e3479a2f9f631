//! Benchmarks the control plane and the data plane against etcd, Nomad, Swarm mode and manually
//! configured networks.
//!
//! Results are ratios to a peer or to a hardware baseline, measured in the same run in alternating
//! rounds. `make bench` runs it.
#![forbid(unsafe_code)]

mod comparison;
mod cost;
mod data_plane;
mod figures;
mod fleet;
mod guest;
mod hardware_baseline;
mod http;
mod load;
mod metrics;
mod options;
mod peers;
mod report;
mod run;
mod simulated;
mod stats;

use clap::Parser;
use std::process::ExitCode;

/// The same allocator as in `weft`, since some managers run in this process.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    let options = options::Options::parse().for_smoke_test();
    let done = match (options.cost, options.inside) {
        (true, true) => cost::make_changes(),
        (true, false) => cost::check(&options),
        (false, _) => match &options.figures {
            Some(commit) => figures::make(&options, commit),
            None => run::run(&options),
        },
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("weft-bench: {error:#}");
            ExitCode::FAILURE
        }
    }
}
