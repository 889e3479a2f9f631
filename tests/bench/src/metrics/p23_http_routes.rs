//! P23: measures how long it takes after a label change until every node serves the route, among
//! thousands of others.
//!
//! Time runs from the API response, when the change is committed, until the last node has served a
//! request for the new name.

use crate::data_plane::TestCluster;
use crate::options::Options;
use crate::peers::{connect, service_spec};
use crate::report::{Better, Measurement, Report};
use crate::stats::quantile_of;
use anyhow::Context;
use futures::{StreamExt, TryStreamExt};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::thread;
use std::time::{Duration, Instant};
use tokio::task::block_in_place;
use tonic::transport::Channel;
use weft_proto::wire;
use weft_proto::wire::control_client::ControlClient;
use weft_rig::Netns;
use weft_tests::TIMEOUT;

const SERVICE: &str = "changed";
/// Changes per round, since they are short.
const CHANGES: usize = 10;
/// Services that are created at the same time.
const CONCURRENCY: usize = 16;
/// Timeout of a request, and pause after one that did not match the new route.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_millis(1);

/// Measures on a dedicated cluster.
pub(crate) async fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let cluster = TestCluster::start(options, 3, 2)?;
    let create = ["service", "create", "--name", SERVICE, "--label"];
    let labels = ["weft.http.host=first", "--label", "weft.http.port=8000"];
    let args = [&create[..], &labels, &["--", "weft", "whoami"]].concat();
    block_in_place(|| cluster.first_manager().weft_ok(&args))?;
    let control = ControlClient::new(connect(&cluster.first_manager().socket()).await?);
    let spec = service_spec(&mut control.clone(), SERVICE).await?;
    futures::stream::iter(0..options.routes)
        .map(|number| fill(control.clone(), &spec, number))
        .buffer_unordered(CONCURRENCY)
        .try_collect::<()>()
        .await?;
    let nodes: Vec<SocketAddr> =
        cluster.inner.nodes().map(|node| (node.addr(), 80).into()).collect();
    let client = cluster.inner.client.netns();
    // Wait until all nodes have the last of the other routes.
    let last = format!("host{}", options.routes.saturating_sub(1));
    block_in_place(|| until_served(client, &nodes, &last, Status::Routed))?;
    let mut latencies = Vec::new();
    for change in 0..options.rounds * CHANGES {
        let host = format!("changed{change}");
        let request = wire::UpdateServiceRequest {
            target: SERVICE.to_owned(),
            spec: Some(named(&spec, SERVICE.to_owned(), &host)),
            ..wire::UpdateServiceRequest::default()
        };
        control.clone().update_service(request).await?;
        let committed = Instant::now();
        block_in_place(|| until_served(client, &nodes, &host, Status::Served))?;
        latencies.push(committed.elapsed().as_secs_f64() * 1e3);
    }
    let p99 = vec![quantile_of(&latencies, 0.99)];
    let (routes, nodes) = (options.routes, nodes.len());
    let what = format!("label change, until the last of {nodes} nodes serves it, {routes} routes");
    let measurement = Measurement::new("P23", what, "ms", Better::Less, latencies);
    report.add(measurement.goal(50.0, 20.0));
    let measurement = Measurement::new("P23", "label change, p99", "ms", Better::Less, p99);
    report.add(measurement.goal(100.0, 50.0));
    Ok(())
}

/// Creates a service with a route and without tasks.
async fn fill(
    mut control: ControlClient<Channel>,
    spec: &wire::ServiceSpec,
    number: usize,
) -> anyhow::Result<()> {
    let spec = wire::ServiceSpec {
        replicated: Some(wire::ReplicatedMode { replicas: 0 }),
        ..named(spec, format!("other{number}"), &format!("host{number}"))
    };
    let request =
        wire::CreateServiceRequest { spec: Some(spec), ..wire::CreateServiceRequest::default() };
    control.create_service(request).await?;
    Ok(())
}

fn named(spec: &wire::ServiceSpec, name: String, host: &str) -> wire::ServiceSpec {
    let mut spec = wire::ServiceSpec { name, ..spec.clone() };
    for label in &mut spec.labels {
        if label.key == "weft.http.host" {
            label.value = host.to_owned();
        }
    }
    spec
}

/// How far a host name has propagated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Status {
    /// It has a route; there may be no task behind it.
    Routed,
    /// A task responds.
    Served,
}

/// Returns when all nodes serve a host name.
fn until_served(
    client: &Netns,
    nodes: &[SocketAddr],
    host: &str,
    status: Status,
) -> anyhow::Result<()> {
    let started = Instant::now();
    let wait = |node: SocketAddr| {
        while !response_status(node, host).is_ok_and(|code| match status {
            Status::Routed => code != 404,
            Status::Served => code == 200,
        }) {
            anyhow::ensure!(started.elapsed() < TIMEOUT, "{node} does not serve {host}");
            thread::sleep(RETRY_DELAY);
        }
        Ok(())
    };
    thread::scope(|scope| {
        let latencies: Vec<_> =
            nodes.iter().map(|node| scope.spawn(|| client.run(|| wait(*node))?)).collect();
        latencies.into_iter().try_for_each(|one| one.join().ok().context("a client panicked")?)
    })
}

/// Sends a request, and returns the status of the response.
fn response_status(node: SocketAddr, host: &str) -> anyhow::Result<u16> {
    let mut stream = TcpStream::connect_timeout(&node, REQUEST_TIMEOUT)?;
    stream.set_read_timeout(Some(REQUEST_TIMEOUT))?;
    let request = format!("GET / HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes())?;
    let mut head = [0; 12];
    stream.read_exact(&mut head)?;
    let head = std::str::from_utf8(&head)?;
    let code = head.split(' ').nth(1).context("no status")?;
    Ok(code.parse()?)
}
