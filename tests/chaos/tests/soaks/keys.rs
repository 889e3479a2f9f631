//! Runs a short test of key rotation; `make soak TRIAL=keys` runs longer ones.

use std::time::Duration;
use weft_chaos::keys::soak;

#[test]
fn pairs_share_keys_while_keys_change_every_second_leaders_die_and_nodes_disconnect()
-> anyhow::Result<()> {
    let report = soak("keys", 3, Duration::from_secs(30))?;
    println!("{report}");
    assert!(report.kills > 0 && report.sleeps > 0, "{report}");
    assert!(report.epochs > 10 && report.keys > 20, "{report}");
    Ok(())
}
