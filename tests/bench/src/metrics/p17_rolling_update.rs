//! P17: counts failed requests during rolling updates, scaling and draining.
//!
//! Clients outside use the published port of every node, and others in a task use the virtual IP;
//! half of them open a connection for each request, half use persistent ones. Servers start to
//! listen after half a second, so connections that are routed to them too early are refused. Also
//! measures the request rate, with and without changes.

use crate::data_plane::TestCluster;
use crate::options::Options;
use crate::report::{Better, Measurement, Report};
use anyhow::Context;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::task::block_in_place;
use tokio::time::Instant;
use weft_rig::Netns;
use weft_tests::{Load, LoadOptions, ROLLING_UPDATE_STEPS, SLOW_TO_LISTEN, TIMEOUT};

const PORT: u16 = 8000;
/// Duration of the measurement without changes.
const BASELINE_TIME: Duration = Duration::from_secs(5);
/// Clients of each kind in the task, for about as many requests as from outside.
const INSIDE: usize = 5;

/// Measures on a cluster of five nodes, until enough requests have completed.
pub(crate) fn run(
    options: &Options,
    cluster: &TestCluster,
    report: &mut Report,
) -> anyhow::Result<()> {
    block_in_place(|| measure(options, cluster, report))
}

fn measure(options: &Options, cluster: &TestCluster, report: &mut Report) -> anyhow::Result<()> {
    let first_manager = cluster.first_manager();
    first_manager.weft_ok(&["network", "create", "rolled"])?;
    let published = ["--replicas", "3", "--publish", "8000:8000"];
    cluster.serve("target", "rolled", &published, &SLOW_TO_LISTEN, 3)?;
    let elsewhere = ["--constraint", "node.hostname==n5"];
    cluster.serve("caller", "rolled", &elsewhere, &["sleep", "infinity"], 1)?;
    let vip = cluster.address("caller.1", "target")?;
    let caller = cluster.tasks("caller")?;
    let caller = caller.first().context("the caller does not run")?;
    let nodes: Vec<SocketAddr> =
        cluster.inner.nodes().map(|node| (node.addr(), PORT).into()).collect();
    let manners = LoadOptions::default();
    let mesh = Load::start(cluster.inner.client.netns(), &nodes, manners)?;
    let inside = [SocketAddr::from((vip, PORT)); INSIDE];
    let inside = Load::start(&Netns::at(&caller.path), &inside, manners)?;

    std::thread::sleep(BASELINE_TIME);
    let rested = [&mesh, &inside].map(Load::succeeded);
    let (start, mut changes) = (Instant::now(), 0);
    let limit = Duration::from_secs(options.ceiling);
    let rolled = ROLLING_UPDATE_STEPS.iter().cycle().try_for_each(|change| {
        let enough = mesh.succeeded() + inside.succeeded() >= options.requests;
        if enough && changes >= ROLLING_UPDATE_STEPS.len() || start.elapsed() >= limit {
            return Err(None);
        }
        changes += 1;
        first_manager.weft_ok_within(4 * TIMEOUT, change).map(drop).map_err(Some)
    });
    let changing = start.elapsed();
    let both = [(mesh, "published ports"), (inside, "a virtual IP")];
    for ((load, what), rested) in both.into_iter().zip(rested) {
        let load = load.stop()?;
        let rate = |succeeded: usize, time: Duration| -> anyhow::Result<Vec<f64>> {
            Ok(vec![f64::from(u32::try_from(succeeded)?) / time.as_secs_f64()])
        };
        let meanwhile = rate(load.succeeded - rested, changing)?;
        let succeeded = format!("requests/s through {what} during changes");
        let succeeded = Measurement::new("P17", succeeded, "/s", Better::More, meanwhile);
        report.add(succeeded.compared_with("without changes", rate(rested, BASELINE_TIME)?));
        let (failed, all) = (load.failed.len(), load.succeeded + load.failed.len());
        let what = format!("failed requests of {all} through {what}, {changes} changes");
        let failed = vec![f64::from(u32::try_from(failed)?)];
        report.add(Measurement::new("P17", what, "", Better::Less, failed).goal(0.0, 0.0));
        for why in load.failed.iter().take(3) {
            report.note(format!("P17: {why}"));
        }
    }
    match rolled {
        Err(Some(error)) => Err(error).context("a change"),
        Err(None) | Ok(()) => Ok(()),
    }
}
