//! Runs a short test of the whole life of data; `make data-life` runs longer ones.

use std::path::Path;
use weft_chaos::data_life::{Options, run};

#[test]
fn random_backups_losses_and_recoveries_lose_no_record() -> anyhow::Result<()> {
    run(&Options {
        weft: weft_tests::weft_binary()?,
        seed: 1,
        steps: 40,
        keep_going: false,
        logs: Path::new(env!("CARGO_TARGET_TMPDIR")).join("data-life"),
    })
}
