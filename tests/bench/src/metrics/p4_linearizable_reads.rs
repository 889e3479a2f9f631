//! P4: measures linearizable reads of one small object per second.
//!
//! Weft serves `ListServices` with the ID of the client's service, etcd a linearizable `Range` of
//! its key. Clients are spread over all members on both sides.

use crate::comparison::{Comparison, LoadPattern};
use crate::load::{LoadResult, Operation};
use crate::options::Options;
use crate::peers::program::ETCD;
use crate::report::{Better, Measurement, Report};

/// Measures all clients in a closed loop.
pub(crate) async fn run(
    options: &Options,
    comparison: &Comparison,
    report: &mut Report,
) -> anyhow::Result<()> {
    let clients = options.clients;
    let how = LoadPattern::Closed(Operation::Read);
    let turns = comparison.turns(options.rounds, clients, how).await?;
    let (ours, theirs) = turns.each(LoadResult::rate);
    let what = format!("linearizable reads/s, 3 members, {clients} clients");
    let measurement = Measurement::new("P4", what, "/s", Better::More, ours);
    turns.add_builds(report, &measurement, LoadResult::rate);
    report.add(measurement.compared_with(ETCD.label(), theirs).goal(3.0, 10.0));
    let (ours, theirs) = turns.each(|seen| seen.latency(0.99));
    let what = format!("read latency p99, {clients} clients");
    report.add(
        Measurement::new("P4", what, "ms", Better::Less, ours).compared_with(ETCD.label(), theirs),
    );
    let (cost, etcd_cost) = turns.each(LoadResult::cost);
    let what = format!("CPU time of all members per read, {clients} clients");
    let measurement = Measurement::new("P4", what, "us", Better::Less, cost);
    turns.add_builds(report, &measurement, LoadResult::cost);
    report.add(measurement.compared_with(ETCD.label(), etcd_cost));
    Ok(())
}
