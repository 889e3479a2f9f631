//! Runs one step of `make releases` on each of four stacks.

use weft_chaos::releases::{Options, run};

#[test]
fn bad_overlapping_and_interrupted_releases_leave_whole_stacks() -> anyhow::Result<()> {
    // A release that does not listen, two migrations that overlap, a killed client and a killed leader.
    run(&Options { seed: 111681, steps: 4, stacks: 4 })
}
