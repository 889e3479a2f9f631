//! Runs a short model test of data in containers; `make data TRIAL=model` runs longer ones.

use std::path::Path;
use weft_chaos::data::model_test::{Options, run};

#[test]
fn random_steps_neither_lose_data_nor_let_two_tasks_write_it() -> anyhow::Result<()> {
    let options = Options {
        weft: weft_tests::weft_binary()?,
        seed: 1,
        steps: 100,
        services: 8,
        timeout: weft_tests::TIMEOUT,
        keep_going: false,
        logs: Path::new(env!("CARGO_TARGET_TMPDIR")).join("data-model"),
    };
    assert!(run(&options)? >= options.steps);
    Ok(())
}
