//! P3: measures the tail latency of writes at equal load on both sides.
//!
//! Clients send requests at a fixed rate, whether or not earlier ones have completed; latency
//! counts from the scheduled time.

use crate::comparison::{Comparison, LoadPattern};
use crate::load::Operation;
use crate::metrics::p1_write_throughput::Rates;
use crate::options::Options;
use crate::peers::program::ETCD;
use crate::report::{Better, Measurement, Report};

/// Load as a ratio to the slower side's maximum: at half of it, queues do not grow.
const SHARE: f64 = 0.5;

/// Measures at a rate that both sides can sustain.
pub(crate) async fn run(
    options: &Options,
    comparison: &Comparison,
    rates: Rates,
    report: &mut Report,
) -> anyhow::Result<()> {
    let rate = (rates.weft.min(rates.etcd) * SHARE).max(1.0);
    let how = LoadPattern::Paced(Operation::Write, rate);
    let turns = comparison.turns(options.rounds, options.clients, how).await?;
    for (name, q, goal) in [("p99", 0.99, true), ("p50", 0.5, false)] {
        let (ours, theirs) = turns.each(|seen| seen.latency(q));
        let what = format!("{name} commit at {rate:.0} changes/s on both sides");
        let measurement = Measurement::new("P3", what, "ms", Better::Less, ours)
            .compared_with(ETCD.label(), theirs);
        report.add(if goal { measurement.goal(0.5, 0.25) } else { measurement });
    }
    Ok(())
}
