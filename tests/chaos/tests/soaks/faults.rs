//! Runs short chaos tests with fixed seeds, one for each kind of fault; `make chaos` runs longer
//! ones.

use std::time::Duration;
use weft_chaos::load::LoadOptions;
use weft_chaos::plan::Family;
use weft_chaos::report::Report;
use weft_chaos::run::{Options, run};

fn soak(name: &str, managers: usize, faults: u64, families: &[Family]) -> anyhow::Result<Report> {
    run(&Options {
        name: name.to_owned(),
        seed: 1,
        managers,
        faults,
        // A busy machine injects fewer faults; a run without any fails below.
        limit: Some(Duration::from_secs(75)),
        families: families.to_vec(),
        load: LoadOptions { clients: 3, keys: 8, pause: 20, reads: 40 },
        progress: None,
    })
}

#[test]
fn killed_managers_lose_no_write_and_serve_no_stale_read() -> anyhow::Result<()> {
    let report = soak("kill", 3, 40, &[Family::Kill])?;
    println!("{report}");
    assert!(report.stats().kills > 0 && report.written > 0);
    Ok(())
}

#[test]
fn paused_or_partitioned_managers_lose_no_write_and_serve_no_stale_read() -> anyhow::Result<()> {
    let report = soak("cut", 3, 14, &[Family::Stop, Family::Cut])?;
    println!("{report}");
    let stats = report.stats();
    assert!(stats.stops + stats.cuts > 0 && report.written > 0);
    Ok(())
}

#[test]
fn five_managers_under_every_fault_lose_no_write_and_serve_no_stale_read() -> anyhow::Result<()> {
    let every = [Family::Kill, Family::Stop, Family::Cut];
    let report = soak("five", 5, 25, &every)?;
    println!("{report}");
    assert!(report.stats().kills > 0 && report.written > 0);
    Ok(())
}
