//! P1: measures durable writes per second on three managers, and how the rate scales with the
//! number of clients.
//!
//! Each client changes a label of its own service without tasks, by `UpdateService`, over its own
//! connection, and waits for each response. etcd's clients put a value of the size of the service's
//! record.

use crate::comparison::{Comparison, LoadPattern};
use crate::load::{LoadResult, Operation};
use crate::options::Options;
use crate::peers::program::{ETCD, SWARM};
use crate::report::{Better, Measurement, Report};
use crate::stats::{growth, median, to_f64};

/// Write rates of both sides.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rates {
    /// Writes per second of Weft.
    pub(crate) weft: f64,
    /// Writes per second of etcd; those of Weft without peers.
    pub(crate) etcd: f64,
}

/// Measures, and returns the rates, which determine the load of other metrics.
pub(crate) async fn run(
    options: &Options,
    comparison: &Comparison,
    report: &mut Report,
) -> anyhow::Result<Rates> {
    let clients = options.clients;
    let how = LoadPattern::Closed(Operation::Write);
    let turns = comparison.turns(options.rounds, clients, how).await?;
    let (ours, theirs) = turns.each(LoadResult::rate);
    let what = format!("durable changes/s, 3 members, {clients} clients");
    let measurement = Measurement::new("P1", what, "/s", Better::More, ours.clone());
    report.add(measurement.compared_with(ETCD.label(), theirs.clone()).goal(2.0, 5.0));
    let (p50, etcd_p50) = turns.each(|seen| seen.latency(0.5));
    let what = format!("write latency p50, {clients} clients");
    report.add(
        Measurement::new("P1", what, "ms", Better::Less, p50).compared_with(ETCD.label(), etcd_p50),
    );
    let (p99, etcd_p99) = turns.each(|seen| seen.latency(0.99));
    let what = format!("write latency p99, {clients} clients");
    report.add(
        Measurement::new("P1", what, "ms", Better::Less, p99).compared_with(ETCD.label(), etcd_p99),
    );
    let (cost, etcd_cost) = turns.each(LoadResult::cost);
    let what = format!("CPU time of all members per write, {clients} clients");
    report.add(
        Measurement::new("P1", what, "us", Better::Less, cost)
            .compared_with(ETCD.label(), etcd_cost),
    );
    let each = |of: fn(&crate::hardware_baseline::HardwareBaseline) -> f64| {
        turns.baselines.iter().map(of).collect()
    };
    report.add(Measurement::new(
        "disk",
        "raw fdatasync p50",
        "ms",
        Better::Less,
        each(|y| y.sync_p50),
    ));
    report.add(Measurement::new(
        "disk",
        "raw fdatasync p99",
        "ms",
        Better::Less,
        each(|y| y.sync_p99),
    ));
    report.add(Measurement::new(
        "cpu",
        "AES-128-GCM on one core",
        "GB/s",
        Better::More,
        each(|y| y.aes),
    ));
    if !options.no_peers {
        swarm(options, comparison, report).await;
    }
    curve(options, comparison, report).await?;
    let weft = median(&ours);
    let etcd = if theirs.is_empty() { weft } else { median(&theirs) };
    Ok(Rates { weft, etcd })
}

/// Measures Swarm mode, whose clients create configs of the same size. If it cannot run on this
/// machine, the other results still count.
async fn swarm(options: &Options, comparison: &Comparison, report: &mut Report) {
    let clients = options.clients;
    let measured = async {
        let swarm = comparison.swarm()?;
        let rounds = options.rounds.div_ceil(2);
        comparison.turns_with_swarm(&swarm, rounds, clients).await
    };
    match measured.await {
        Ok((ours, theirs)) => {
            let rates = |seen: &[LoadResult]| seen.iter().map(LoadResult::rate).collect();
            let what = format!("durable changes/s, {clients} clients, in a separate run");
            let measurement = Measurement::new("P1", what, "/s", Better::More, rates(&ours));
            report.add(measurement.compared_with(SWARM.label(), rates(&theirs)).goal(20.0, 100.0));
        }
        Err(error) => report.note(format!("P1: not compared with Swarm mode: {error:#}")),
    }
}

/// Measures with increasing numbers of clients.
async fn curve(
    options: &Options,
    comparison: &Comparison,
    report: &mut Report,
) -> anyhow::Result<()> {
    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    for &clients in &options.curve {
        let rounds = options.rounds.div_ceil(options.curve.len());
        let turns =
            comparison.turns(rounds, clients, LoadPattern::Closed(Operation::Write)).await?;
        let (cost, etcd_cost) = turns.each(LoadResult::cost);
        let (weft, etcd) = turns.each(LoadResult::rate);
        let size = to_f64(clients);
        ours.push((size, median(&weft)));
        theirs.push((size, median(&etcd)));
        let what = format!("durable changes/s, {clients} clients");
        report.add(
            Measurement::new("P1", what, "/s", Better::More, weft)
                .compared_with(ETCD.label(), etcd),
        );
        let what = format!("CPU time of all members per write, {clients} clients");
        report.add(
            Measurement::new("P1", what, "us", Better::Less, cost)
                .compared_with(ETCD.label(), etcd_cost),
        );
    }
    for (name, points) in [("Weft", ours), (ETCD.name, theirs)] {
        if let Some(slope) = growth(&points) {
            report.note(format!(
                "P1: changes/s of {name} grow with the number of clients with a log-log slope of \
                 {slope:.2} (1 is proportional)"
            ));
        }
    }
    Ok(())
}
