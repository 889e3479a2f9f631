//! Runs some cycles of creating and removing everything; `make soak TRIAL=cycles` runs more.

use weft_chaos::cycles::soak;

/// About a minute on two cores.
const CYCLES: u32 = 12;

#[test]
fn repeated_creation_and_removal_leaks_nothing() -> anyhow::Result<()> {
    soak("cycles", CYCLES)
}
