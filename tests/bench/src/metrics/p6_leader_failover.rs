//! P6: measures the failover time: from killing the leader to the next committed write.
//!
//! From the signal on, clients of both other members send a write every few milliseconds, and retry
//! after a second without a response, since etcd's members drop requests while there is no leader.
//! The first response ends the round.

use crate::comparison::Comparison;
use crate::load::{Client, Operation};
use crate::options::Options;
use crate::peers::Group;
use crate::peers::program::ETCD;
use crate::report::{Better, Measurement, Report};
use crate::stats::{interleaved, quantile_of};
use anyhow::Context;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

/// Number of clients of each surviving member.
const CLIENTS: usize = 32;
/// Timeout of a request before it is retried; the clients' requests are spread over this time.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Delay before a retry after an error.
const RETRY_DELAY: Duration = Duration::from_millis(10);
/// Time limit for the failover.
const LIMIT: Duration = Duration::from_secs(60);

/// Kills leaders of both sides in alternating rounds.
pub(crate) async fn run(
    options: &Options,
    comparison: &Comparison,
    report: &mut Report,
) -> anyhow::Result<()> {
    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    for our_turn in interleaved(options.kills()) {
        if our_turn {
            ours.push(round(&comparison.weft).await.context("failover of Weft")?);
        } else if let Some(etcd) = &comparison.etcd {
            theirs.push(round(etcd).await.context("failover of etcd")?);
        }
    }
    let measurement =
        Measurement::new("P6", "leader killed, to next commit", "ms", Better::Less, ours.clone());
    report.add(measurement.compared_with(ETCD.label(), theirs.clone()));
    for (name, q, first, moonshot) in
        [("p50", 0.5, 1000.0, 300.0), ("p99", 0.99, 1000.0, 600.0), ("max", 1.0, 1000.0, 600.0)]
    {
        let value = |latencies: &[f64]| vec![quantile_of(latencies, q)];
        let what = format!("failover, {name} of {}", ours.len());
        let measurement = Measurement::new("P6", what, "ms", Better::Less, value(&ours));
        report.add(measurement.goal(first, moonshot));
    }
    Ok(())
}

/// Kills the leader once; returns the time to the next commit in milliseconds.
async fn round<G: Group>(group: &G) -> anyhow::Result<f64> {
    let leader = group.leader().await?;
    let clients = group.survivors(leader, CLIENTS).await?;
    group.kill(leader)?;
    let start = Instant::now();
    let mut asking = JoinSet::new();
    let step = TIMEOUT / u32::try_from(clients.len())?;
    for (number, client) in (0u32..).zip(clients) {
        asking.spawn(until_written(client, step * number));
    }
    let first = timeout(LIMIT, asking.join_next()).await;
    let wait = start.elapsed();
    first.context("no write succeeded after the kill")?;
    asking.shutdown().await;
    group.restart(leader).await?;
    Ok(wait.as_secs_f64() * 1e3)
}

async fn until_written<C: Client>(mut client: C, wait: Duration) {
    sleep(wait).await;
    while !matches!(timeout(TIMEOUT, client.call(Operation::Write)).await, Ok(Ok(()))) {
        sleep(RETRY_DELAY).await;
    }
}
