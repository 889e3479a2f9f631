//! P8: measures what a published port costs each node, and how long it takes to reach the last.
//!
//! The nodes are real daemons in namespaces. A port of a service is published, which changes how
//! every node handles connections, and starts no task. Time runs from the API response, when the
//! change is committed, until a manager knows that no node is behind. So it includes the nodes'
//! reports.
//!
//! CPU time is that of all processes of the workers, less what they use at rest. Managers are left
//! out: they also serve the change, and the polling.

use crate::data_plane::TestCluster;
use crate::options::Options;
use crate::peers::{TIMEOUT, connect, cpu_with_children, service_spec};
use crate::report::{Better, Measurement, Report};
use crate::stats::{quantile_of, to_f64};
use anyhow::{Context, ensure};
use std::time::Duration;
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep};
use tonic::transport::Channel;
use weft_proto::wire;
use weft_proto::wire::control_client::ControlClient;

const SERVICE: &str = "changed";
const MANAGERS: usize = 3;
/// Changes per round, since they are short.
const CHANGES: usize = 10;
/// Wait after each change, in which the nodes save it: they do so after 100 ms.
const AFTERMATH: Duration = Duration::from_millis(200);
/// Duration of the measurement at rest.
const REST: Duration = Duration::from_secs(2);
/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
const PORT: wire::Port = wire::Port {
    protocol: wire::Protocol::Tcp as i32,
    target: 8000,
    published: 8000,
    address: String::new(),
};

/// A cluster of one build, and its results.
struct Side {
    name: String,
    cluster: TestCluster,
    control: ControlClient<Channel>,
    /// Milliseconds until the last node had the port, for each change.
    latencies: Vec<f64>,
    /// Milliseconds of CPU time per worker for publishing the port, for each round.
    publishing: Vec<f64>,
    /// The same for removing it.
    removing: Vec<f64>,
}

/// Measures on a dedicated cluster for each build.
pub(crate) async fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    ensure!(options.agents > MANAGERS, "--agents must be more than the {MANAGERS} managers");
    let mut sides = vec![Side::start(String::new(), options).await?];
    for (name, options) in options.other_builds() {
        sides.push(Side::start(name, &options).await?);
    }
    for round in 0..options.rounds {
        let mut turns: Vec<_> = sides.iter_mut().collect();
        if round % 2 == 1 {
            turns.reverse();
        }
        for side in turns {
            side.round(if options.quick { 1 } else { CHANGES }).await?;
        }
    }
    let (ours, others) = sides.split_first().context("no cluster")?;
    let mut add = |what: &str, of: fn(&Side) -> &[f64], goal: Option<(f64, f64)>| {
        let measured = Measurement::new("P8", what, "ms", Better::Less, of(ours).to_vec());
        for other in others {
            let compared = measured.clone().compared_with(&other.name, of(other).to_vec());
            report.add(match goal {
                Some((first, moonshot)) => compared.goal(first, moonshot),
                None => compared,
            });
        }
        if others.is_empty() {
            report.add(measured);
        }
    };
    add("CPU time per node for publishing a port", |side| &side.publishing, Some((0.2, 0.05)));
    add("CPU time per node for removing it", |side| &side.removing, None);
    let what = format!("publishing a port, until the last of {} nodes has it", options.agents);
    add(&what, |side| &side.latencies, None);
    let p99 = vec![quantile_of(&ours.latencies, 0.99)];
    let measurement = Measurement::new("P8", "publishing a port, p99", "ms", Better::Less, p99);
    report.add(measurement.goal(200.0, 50.0));
    Ok(())
}

impl Side {
    async fn start(name: String, options: &Options) -> anyhow::Result<Side> {
        let cluster = TestCluster::start(options, MANAGERS, options.agents - MANAGERS)?;
        let create = ["service", "create", "--name", SERVICE, "--replicas", "2"];
        let args = [&create[..], &["--", "weft", "whoami"]].concat();
        block_in_place(|| cluster.first_manager().weft_ok(&args))?;
        let control = ControlClient::new(connect(&cluster.first_manager().socket()).await?);
        let [latencies, publishing, removing] = Default::default();
        let mut side = Side { name, cluster, control, latencies, publishing, removing };
        // The first change also pays for what is done once.
        side.change(vec![PORT]).await?;
        side.change(Vec::new()).await?;
        Ok(side)
    }

    /// Publishes and removes the port `changes` times.
    async fn round(&mut self, changes: usize) -> anyhow::Result<()> {
        let workers = &self.cluster.inner.workers;
        let (count, mut pids) = (workers.len(), Vec::new());
        for worker in workers {
            pids.extend(block_in_place(|| worker.processes())?.iter().map(|process| process.pid));
        }
        let at_rest = Usage::of(&pids);
        sleep(REST).await;
        let mut before = Usage::of(&pids);
        let rate_at_rest = before.since(&at_rest, 0.0) / (before.at - at_rest.at).as_secs_f64();
        let mut spent = [0.0; 2];
        for _ in 0..changes {
            for (ports, spent) in [vec![PORT], Vec::new()].into_iter().zip(&mut spent) {
                let publishes = !ports.is_empty();
                let latency = self.change(ports).await?;
                self.latencies.extend(publishes.then_some(latency.as_secs_f64() * 1e3));
                let after = Usage::of(&pids);
                *spent += after.since(&before, rate_at_rest);
                before = after;
            }
        }
        let [publishing, removing] = spent.map(|spent| spent * 1e3 / to_f64(changes * count));
        self.publishing.push(publishing);
        self.removing.push(removing);
        Ok(())
    }

    /// Sets the ports, and waits for the work that follows. Returns how long it took from the commit
    /// until all nodes had them.
    async fn change(&mut self, ports: Vec<wire::Port>) -> anyhow::Result<Duration> {
        publish(&mut self.control, ports).await?;
        let committed = Instant::now();
        while !is_everywhere(&mut self.control).await? {
            ensure!(committed.elapsed() < TIMEOUT, "a node does not apply the change");
            sleep(POLL_INTERVAL).await;
        }
        let latency = committed.elapsed();
        sleep(AFTERMATH).await;
        Ok(latency)
    }
}

/// The CPU time that some processes had used at one moment.
struct Usage {
    at: Instant,
    cpu: Duration,
}

impl Usage {
    fn of(pids: &[i32]) -> Usage {
        // The time of a child that has exited since is part of its parent's.
        let cpu = pids.iter().filter_map(|pid| cpu_with_children(*pid).ok()).sum();
        Usage { at: Instant::now(), cpu }
    }

    /// Returns the seconds used since `earlier`, beyond `rate_at_rest` in seconds per second.
    fn since(&self, earlier: &Usage, rate_at_rest: f64) -> f64 {
        let used = self.cpu.saturating_sub(earlier.cpu).as_secs_f64();
        used - rate_at_rest * (self.at - earlier.at).as_secs_f64()
    }
}

async fn publish(
    control: &mut ControlClient<Channel>,
    ports: Vec<wire::Port>,
) -> anyhow::Result<()> {
    let spec = service_spec(control, SERVICE).await?;
    let request = wire::UpdateServiceRequest {
        target: SERVICE.to_owned(),
        spec: Some(wire::ServiceSpec { ports, ..spec }),
        ..wire::UpdateServiceRequest::default()
    };
    control.update_service(request).await?;
    Ok(())
}

async fn is_everywhere(control: &mut ControlClient<Channel>) -> anyhow::Result<bool> {
    let request = wire::GetProgrammedRequest {
        service: SERVICE.to_owned(),
        ..wire::GetProgrammedRequest::default()
    };
    let response = control.get_programmed(request).await?.into_inner();
    Ok(response.behind_node_ids.is_empty())
}
