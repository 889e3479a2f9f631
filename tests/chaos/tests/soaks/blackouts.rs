//! Runs two outages of `make chaos BLACKOUTS=30`.

use weft_chaos::blackouts::{Outage, run};

#[test]
fn a_database_and_its_clients_return_after_a_blackout_and_after_restored_managers()
-> anyhow::Result<()> {
    run(1, [Outage::Blackout, Outage::RestoredManagers])
}
