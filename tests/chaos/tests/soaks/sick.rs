//! Runs two faults of `make chaos SICK=all`, without the databases.

use weft_chaos::sick::{Options, Sickness, run};

#[test]
fn a_stalled_disk_and_a_hung_containerd_cost_no_task_that_works() -> anyhow::Result<()> {
    run(&Options {
        // It stalls the leader's disk for longer than its manager waits for it.
        seed: 32,
        sicknesses: vec![Sickness::StalledDisk, Sickness::HungContainerd],
        faults: 2,
        limit: None,
        databases: false,
        keep_going: false,
    })
}
