//! Runs a few kills of `make soak TRIAL=clients`.

use std::time::Duration;

#[test]
fn without_managers_a_dead_task_loses_its_traffic_and_is_restarted() -> anyhow::Result<()> {
    weft_chaos::clients::without_managers(3, Duration::from_secs(15))
}
