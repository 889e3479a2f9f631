//! P4: measures linearizable reads of one small object per second.
//!
//! Weft serves `ListServices` with the ID of the client's service, etcd a linearizable `Range` of
//! its key. Clients are spread over all members on both sides.

use crate::comparison::{Comparison, ETCD, LoadPattern};
use crate::load::{LoadResult, Operation};
use crate::options::Options;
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
    let finding = Measurement::new("P4", what, "/s", Better::More, ours);
    report.add(finding.beside(ETCD, theirs).goal(3.0, 10.0));
    let (ours, theirs) = turns.each(|seen| seen.wait(0.99));
    let what = format!("the same: wait p99, {clients} clients");
    report.add(Measurement::new("P4", what, "ms", Better::Less, ours).beside(ETCD, theirs));
    let (cost, etcd_cost) = turns.each(LoadResult::cost);
    let what = format!("the same: processor time of all members for one, {clients} clients");
    report.add(Measurement::new("P4", what, "us", Better::Less, cost).beside(ETCD, etcd_cost));
    Ok(())
}
