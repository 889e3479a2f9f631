//! Runs a short test of the whole life of data; `make data TRIAL=life` runs longer ones.

use std::path::Path;
use weft_chaos::data_life::{Options, releases, run};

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

#[test]
fn random_releases_rollbacks_and_older_states_give_no_service_other_data() -> anyhow::Result<()> {
    releases::run(&Options {
        weft: weft_tests::weft_binary()?,
        seed: 1,
        steps: 20,
        keep_going: false,
        logs: Path::new(env!("CARGO_TARGET_TMPDIR")).join("data-life-releases"),
    })
}
