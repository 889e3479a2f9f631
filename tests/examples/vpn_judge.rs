//! Compares VPN clients and servers on Weft and under Docker Compose, for `make vpn-judge`.

use anyhow::ensure;
use clap::Parser;
use std::path::PathBuf;
use weft_tests::applications::{Orchestrator, VpnCase, VpnJudge};
use weft_tests::{Machines, weft_binary};

#[derive(Parser)]
struct Options {
    /// Path of docker-compose
    #[arg(long)]
    compose: PathBuf,
    /// Cases to run [default: all]
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Only record Docker's outcomes anew
    #[arg(long)]
    record: bool,
}

fn main() -> anyhow::Result<()> {
    let Options { compose, only, record } = Options::parse();
    let cases = if only.is_empty() {
        VpnCase::all()
    } else {
        only.iter().map(|name| VpnCase::named(name)).collect::<anyhow::Result<_>>()?
    };
    let (count, judge) = (cases.len(), VpnJudge::new(cases)?);
    let docker = Orchestrator::Compose(compose);
    if record {
        return judge.record(&docker);
    }
    let (weft, machines) = (Orchestrator::Weft(weft_binary()?), Machines::from_env()?);

    let changed = judge.differences(&docker, &Machines::Namespaces)?;
    ensure!(
        changed.is_empty(),
        "Docker's outcomes are not the recorded ones. If they are right, use RECORD=1:\n{}",
        changed.join("\n")
    );
    println!("Docker has the recorded outcomes in {count} cases.");

    let differences = judge.differences(&weft, &machines)?;
    ensure!(
        differences.is_empty(),
        "Weft differs from Docker in {} outcomes:\n{}",
        differences.len(),
        differences.join("\n")
    );
    println!("Weft has the same, also after restarts of its daemons.");
    Ok(())
}
