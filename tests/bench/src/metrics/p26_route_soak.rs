//! P26: counts requests through HTTP routes that fail while everything behind them changes.

use crate::data_plane::TestCluster;
use crate::http::soak;
use crate::options::Options;
use crate::report::{Better, Measurement, Report};
use tokio::task::block_in_place;

/// Measures on a dedicated cluster, until enough requests have completed.
pub(crate) fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let cluster = TestCluster::start(options, 3, 2)?;
    let seen = block_in_place(|| soak(&cluster.inner, options.requests, options.rate))?;
    let (all, changes) = (seen.succeeded + seen.failed, seen.changes);
    let what = format!("failed requests of {all} through HTTP routes, {changes} changes");
    let failed = vec![f64::from(u32::try_from(seen.failed)?)];
    report.add(Measurement::new("P26", what, "", Better::Less, failed).goal(0.0, 0.0));
    report.note(format!("P26: {} WebSockets were closed because their tasks stopped", seen.ended));
    for why in seen.reasons {
        report.note(format!("P26: {why}"));
    }
    Ok(())
}
