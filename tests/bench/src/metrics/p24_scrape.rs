//! P24: measures how long Prometheus waits for the metrics of a node, with 1,000 tasks in the cluster and a
//! fifth of them on that node.

use crate::data_plane::TestCluster;
use crate::options::Options;
use crate::report::{Better, Measurement, Report};
use anyhow::Context;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::thread;
use std::time::{Duration, Instant};
use tokio::task::block_in_place;
use weft_proto::defaults::HEALTH_PORT;
use weft_rig::Host;

/// Number of tasks, normally and in the smoke test.
const TASKS: usize = 1_000;
const FEW_TASKS: usize = 10;
/// A node caches its page for a second.
const PAGE_AGE: Duration = Duration::from_millis(1_100);

/// Measures a manager and a worker of a cluster of five nodes.
pub(crate) fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let cluster = TestCluster::start(options, 3, 2)?;
    let tasks = if options.quick { FEW_TASKS } else { TASKS };
    block_in_place(|| {
        let replicas = tasks.to_string();
        let create = ["service", "create", "--name", "many", "--replicas"];
        let args = [&create[..], &[replicas.as_str(), "--", "sleep", "1d"]].concat();
        cluster.first_manager().weft_ok(&args)?;
        let client = cluster.inner.client.addr().to_string();
        cluster.first_manager().weft_ok(&["cluster", "update", "--metrics-client-add", &client])?;
        for (role, node) in [("manager", "n1"), ("worker", "n5")] {
            let node = cluster.inner.node(node)?;
            let times: anyhow::Result<Vec<f64>> =
                (0..options.rounds).map(|_| scrape(&cluster.inner.client, node)).collect();
            let what = format!("metrics of a {role}, {tasks} tasks in the cluster");
            let measurement = Measurement::new("P24", what, "ms", Better::Less, times?);
            report.add(measurement.goal(50.0, 20.0));
        }
        Ok(())
    })
}

/// Milliseconds until the whole page has arrived at the client.
fn scrape(client: &Host, node: &Host) -> anyhow::Result<f64> {
    thread::sleep(PAGE_AGE);
    let at = SocketAddr::from((node.addr(), HEALTH_PORT));
    let read = move || {
        let started = Instant::now();
        let mut stream = TcpStream::connect(at)?;
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
        let mut page = String::new();
        stream.read_to_string(&mut page)?;
        Ok::<_, std::io::Error>((started.elapsed(), page))
    };
    let (took, page) = client.netns().run(read)?.context("cannot read metrics")?;
    anyhow::ensure!(page.contains("\nweft_node_info{"), "{page}");
    Ok(took.as_secs_f64() * 1e3)
}
