//! Checks the verdicts of good and bad releases of real applications, for `make verdicts`.

use clap::Parser;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use weft_tests::applications::{Disturbance, check_verdicts};
use weft_tests::weft_binary;

#[derive(Parser)]
struct Options {
    /// Parts of the names of releases, which end in -busy or -quiet [default: all]
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Disturbances to leave out: node-down, crash-loop, running-job, unattached-task
    #[arg(long, value_delimiter = ',')]
    without: Vec<Disturbance>,
    /// How many run at a time
    #[arg(long, default_value = "8")]
    together: NonZeroUsize,
    /// Directory for the output of deployments
    #[arg(long, default_value = "target/verdicts")]
    logs: PathBuf,
}

fn main() -> anyhow::Result<()> {
    let Options { only, without, together, logs } = Options::parse();
    let mut disturbances = Disturbance::ALL.to_vec();
    disturbances.retain(|it| !without.contains(it));
    check_verdicts(weft_binary()?, &only, &disturbances, together.get(), &logs)
}
