//! Measures throughput and latency of a network path, in comparison to another one.

use crate::data_plane::{round_trips, throughput};
use crate::options::Options;
use crate::report::{Better, Goal, Measurement, Report};
use crate::stats::interleaved;
use std::net::IpAddr;
use tokio::task::block_in_place;
use weft_kernel::netns::Netns;

/// A path between two namespaces.
#[derive(Clone, Debug)]
pub(crate) struct Path {
    /// Source namespace.
    pub(crate) from: Netns,
    /// Destination namespace.
    pub(crate) to: Netns,
    /// Destination address.
    pub(crate) addr: IpAddr,
}

/// Measures both paths in alternating rounds, and reports throughput and round-trip times. The goal
/// is the ratio of the throughputs.
pub(crate) fn measure(
    metric: &'static str,
    options: &Options,
    ours: &Path,
    theirs: Option<(&str, &Path)>,
    goal: Goal,
    report: &mut Report,
) -> anyhow::Result<()> {
    let time = options.time();
    let check = |path: &Path| -> anyhow::Result<(f64, f64)> {
        let rate = throughput(&path.from, &path.to, path.addr, time)?;
        Ok((rate, round_trips(&path.from, &path.to, path.addr, time / 5)?))
    };
    let (mut own, mut other) = (Vec::new(), Vec::new());
    for our_turn in interleaved(options.rounds) {
        if our_turn {
            own.push(block_in_place(|| check(ours))?);
        } else if let Some((_, path)) = theirs {
            other.push(block_in_place(|| check(path))?);
        }
    }
    let (rates, latencies): (Vec<_>, Vec<_>) = own.into_iter().unzip();
    let (their_rates, their_latencies): (Vec<_>, Vec<_>) = other.into_iter().unzip();
    let what = "one TCP stream between tasks of two nodes";
    let mut rates = Measurement::new(metric, what, "Gbit/s", Better::More, rates);
    let what = "round trip of one byte, p50";
    let mut latencies = Measurement::new(metric, what, "us", Better::Less, latencies);
    if let Some((name, _)) = theirs {
        let Goal { first, moonshot } = goal;
        rates = rates.compared_with(name, their_rates).goal(first, moonshot);
        latencies = latencies.compared_with(name, their_latencies);
        // The same ratio, for round trips per second.
        latencies = latencies.goal(1.0 / first.min(1.0), 1.0 / moonshot.min(1.0));
    }
    report.add(rates);
    report.add(latencies);
    Ok(())
}
