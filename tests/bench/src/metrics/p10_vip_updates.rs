//! P10: measures the time to update one virtual IP among many, in comparison to reloading the whole
//! ruleset with `nft -f`.

use crate::data_plane::{TempNetns, VipClient, run as run_in};
use crate::options::Options;
use crate::report::{Better, Measurement, Report};
use crate::stats::{Spread, growth, median, quantile_of};
use std::fs;
use std::time::{Duration, Instant};
use tokio::task::block_in_place;
use tokio::time::sleep;
use weft_proto::object::VipBackend;

/// Number of updates per reload, since they are short.
const UPDATES: usize = 10;

/// Pause between two updates. The kernel needs some 10 ms to free removed elements, and delays the
/// next update until then.
const PAUSE: Duration = Duration::from_millis(50);
/// Milliseconds.
const MOONSHOT: f64 = 2.0;

/// Measures one size after the other.
pub(crate) async fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    let server = TempNetns::new(dir.path().join("server"))?;
    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    for (number, services) in (1..).zip(&options.services) {
        let mut caller =
            VipClient::new(dir.path(), &server, number, *services, VipBackend::Nftables).await?;
        // The same rules in another namespace, as printed by `nft`.
        let other = TempNetns::new(dir.path().join("other"))?;
        let path = dir.path().join("rules");
        let rules = run_in(caller.netns(), &["nft", "list", "ruleset"])?;
        fs::write(&path, format!("flush ruleset\n{rules}"))?;
        let file = path.display().to_string();
        let reload = || -> anyhow::Result<f64> {
            let start = Instant::now();
            run_in(other.netns(), &["nft", "-f", &file])?;
            Ok(start.elapsed().as_secs_f64() * 1e3)
        };
        let (mut all, mut each, mut reloads) = (Vec::new(), Vec::new(), Vec::new());
        for _ in 0..options.rounds {
            let latencies = updates(&mut caller).await?;
            each.push(median(&latencies));
            all.extend(latencies);
            if !options.no_peers {
                reloads.push(block_in_place(reload)?);
            }
        }
        let size = f64::from(*services);
        ours.push((size, median(&all)));
        theirs.push((size, median(&reloads)));
        let what = format!("endpoint update, {services} services");
        let measurement = Measurement::new("P10", what, "ms", Better::Less, each);
        report.add(measurement.compared_with("nft -f", reloads.clone()));
        let what = format!("endpoint update, p99 of {}", all.len());
        let p99 = vec![quantile_of(&all, 0.99)];
        let measurement = Measurement::new("P10", what, "ms", Better::Less, p99);
        // First goal: fifty times as fast as the reload; then 2 ms.
        let fiftieth = Spread::of(&reloads).map_or(MOONSHOT, |reload| reload.median / 50.0);
        report.add(measurement.goal(fiftieth.max(MOONSHOT), MOONSHOT));
    }
    for (name, points) in [("an update", ours), ("`nft -f`", theirs)] {
        if let Some(slope) = growth(&points) {
            report.note(format!(
                "P10: the time of {name} grows with the number of services with a log-log slope \
                 of {slope:.2} (1 is proportional)"
            ));
        }
    }
    Ok(())
}

/// Drains a task and brings it back, several times. Returns the milliseconds of each update.
pub(super) async fn updates(caller: &mut VipClient) -> anyhow::Result<Vec<f64>> {
    let mut latencies = Vec::new();
    for update in 0..UPDATES {
        caller.see(update % 2 == 0);
        sleep(PAUSE).await;
        let start = Instant::now();
        caller.program().await?;
        latencies.push(start.elapsed().as_secs_f64() * 1e3);
    }
    Ok(latencies)
}
