//! Compares real applications on Weft and under Docker Compose, for `make applications`.

use anyhow::ensure;
use clap::{Parser, ValueEnum};
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;
use weft_tests::applications::{
    Application, Images, Judge, Orchestrator, Outcome, Run, Verdict, table,
};
use weft_tests::weft_binary;

#[derive(Parser)]
struct Options {
    /// Path of docker-compose
    #[arg(long)]
    compose: PathBuf,
    /// Applications to run [default: all]
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// What to run them on
    #[arg(long, default_value = "both")]
    side: Side,
    /// Processor time for all containers of each application, as 0.2; ends after the release
    #[arg(long)]
    cpus: Option<f64>,
    /// How many applications run at a time
    #[arg(long, default_value = "6")]
    together: NonZeroUsize,
    /// Seconds that an application may take to work after a step [default: 120, and 1800 with --cpus]
    #[arg(long)]
    timeout: Option<u64>,
    /// Directory for the output of deployments, and for logs
    #[arg(long, default_value = "target/applications")]
    logs: PathBuf,
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum Side {
    Both,
    Compose,
    /// Compose runs only those whose outcome is not cached
    Weft,
}

fn main() -> anyhow::Result<()> {
    let Options { compose, only, side, cpus, together, timeout, logs } = Options::parse();
    let weft = (side != Side::Compose).then(weft_binary).transpose()?;
    let applications = if only.is_empty() {
        Application::all()?
    } else {
        only.iter().map(|name| Application::named(name)).collect::<anyhow::Result<_>>()?
    };
    let images = Images::build(&applications)?;
    let run = Run {
        images: &images,
        together,
        timeout: Duration::from_secs(timeout.unwrap_or(if cpus.is_some() { 1800 } else { 120 })),
        cpus,
        quick: false,
        logs: &logs,
    };
    let judge = Judge { compose: &compose, run: &run, anew: side != Side::Weft };
    let judged = judge.outcomes(&applications)?;
    let outcomes = match weft {
        Some(weft) => run.outcomes(&Orchestrator::Weft(weft), &applications)?,
        None => Vec::new(),
    };

    println!("\n{}", table(&run, &applications, &judged, &outcomes));
    println!("A release shows for how long requests failed. Logs are in {}.", logs.display());
    // With too little processor time, some do not come up anywhere.
    ensure!(
        cpus.is_some() || judged.iter().all(Outcome::passed),
        "an application fails under Docker Compose"
    );
    let verdicts = outcomes.iter().zip(&judged).map(|(weft, judge)| weft.verdict(judge));
    let worse = verdicts.filter(|verdict| *verdict == Verdict::Worse).count();
    ensure!(worse == 0, "{worse} of {} do worse on Weft than under Compose", applications.len());
    Ok(())
}
