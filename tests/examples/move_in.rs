//! Moves running applications from Docker Compose to Weft while a client writes, for `make move-in`.

use clap::Parser;
use std::path::PathBuf;
use weft_tests::applications::{MoveIn, Scenario};
use weft_tests::weft_binary;

#[derive(Parser)]
struct Options {
    /// Path of docker-compose
    #[arg(long)]
    compose: PathBuf,
    /// Applications to move: django, redis-replica, pgbouncer [default: all]
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// What happens to the move
    #[arg(long, value_delimiter = ',', default_value = "reboot,kills,failure")]
    scenario: Vec<Scenario>,
    /// Directory for the output of commands, and for logs
    #[arg(long, default_value = "target/move-in")]
    logs: PathBuf,
}

fn main() -> anyhow::Result<()> {
    let Options { compose, only, scenario, logs } = Options::parse();
    MoveIn { weft: &weft_binary()?, compose: &compose, logs: &logs }.check(&only, &scenario)
}
