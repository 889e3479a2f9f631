//! P2: measures the write latency of a single client, in comparison to the disk's fsync latency.

use crate::comparison::{Comparison, LoadPattern};
use crate::load::{LoadResult, Operation};
use crate::options::Options;
use crate::peers::program::ETCD;
use crate::report::{Better, Measurement, Report};

/// One client, connected to the leader.
pub(crate) async fn run(
    options: &Options,
    comparison: &Comparison,
    report: &mut Report,
) -> anyhow::Result<()> {
    let how = LoadPattern::Closed(Operation::Write);
    let turns = comparison.turns(options.rounds, 1, how).await?;
    let (ours, theirs) = turns.each(|seen| seen.latency(0.5));
    let syncs: Vec<f64> = turns.baselines.iter().map(|y| y.sync_p50).collect();
    let measurement =
        Measurement::new("P2", "one client, commit p50", "ms", Better::Less, ours.clone());
    report.add(measurement.compared_with("raw fdatasync p50", syncs.clone()).goal(2.0, 1.3));
    let measurement = Measurement::new("P2", "one client, commit p50", "ms", Better::Less, ours);
    turns.add_builds(report, &measurement, |seen| seen.latency(0.5));
    report.add(measurement.compared_with(ETCD.label(), theirs));
    let (ours, theirs) = turns.each(|seen| seen.latency(0.99));
    let measurement = Measurement::new("P2", "one client, commit p99", "ms", Better::Less, ours);
    report.add(measurement.compared_with(ETCD.label(), theirs));
    let (cost, etcd_cost) = turns.each(LoadResult::cost);
    let what = "one client, CPU time of all members per write";
    let measurement = Measurement::new("P2", what, "us", Better::Less, cost);
    turns.add_builds(report, &measurement, LoadResult::cost);
    report.add(measurement.compared_with(ETCD.label(), etcd_cost));
    Ok(())
}
