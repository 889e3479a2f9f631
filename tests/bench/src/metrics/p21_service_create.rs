//! P21: measures the delays that users see: the first response of a new service with a published
//! port, on a node without a task, and the duration of `service create` and `service scale`. The
//! tasks are processes.

use crate::data_plane::TestCluster;
use crate::options::Options;
use crate::report::{Better, Measurement, Report};
use anyhow::Context;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::thread;
use std::time::{Duration, Instant};
use tokio::task::block_in_place;
use weft_tests::TIMEOUT;

const SERVICE: &str = "new";
const PORT: u16 = 8021;
/// A node that gets no task.
const ELSEWHERE: &str = "n1";
const REPLICAS: [&str; 2] = ["3", "10"];
/// Timeout of a connection, and pause after a refused one.
const CONNECT: Duration = Duration::from_millis(100);
const RETRY_DELAY: Duration = Duration::from_millis(5);

/// Milliseconds until `create` and `scale` returned.
#[derive(Debug, Default)]
struct Returned {
    create: Vec<f64>,
    scale: Vec<f64>,
}

/// Measures a cluster of three managers and two workers.
pub(crate) fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let cluster = TestCluster::start(options, 3, 2)?;
    let (mut responses, mut ours) = (Vec::new(), Returned::default());
    block_in_place(|| {
        (0..options.rounds).try_for_each(|_| round(&cluster, &mut responses, &mut ours))
    })?;
    let what = "`service create`, to the first response on a node without a task";
    let measurement = Measurement::new("P21", what, "ms", Better::Less, responses);
    report.add(measurement.goal(300.0, 200.0));
    for (what, ours) in [
        ("`service create`, until it returns", ours.create),
        ("`service scale` from 3 to 10, until it returns", ours.scale),
    ] {
        report.add(Measurement::new("P21", what, "ms", Better::Less, ours).goal(1000.0, 600.0));
    }
    Ok(())
}

fn round(
    cluster: &TestCluster,
    responses: &mut Vec<f64>,
    returned: &mut Returned,
) -> anyhow::Result<()> {
    let first_manager = cluster.first_manager();
    let (client, node) = (&cluster.inner.client, cluster.inner.node(ELSEWHERE)?);
    let at = SocketAddr::from((node.addr(), PORT));
    let publish = format!("{PORT}:8000");
    let elsewhere = format!("node.hostname!={ELSEWHERE}");
    let [few, many] = REPLICAS;
    let create = ["service", "create", "--name", SERVICE, "--replicas", few];
    let placed = ["--publish", &publish, "--constraint", &elsewhere];
    let args = [&create[..], &placed, &["--", "weft", "whoami"]].concat();
    let (answered, created) = thread::scope(|scope| {
        let first = scope.spawn(|| client.netns().run(|| timed(|| first_response(at)))?);
        let created = timed(|| Ok(first_manager.weft_ok(&args).map(drop)?));
        (first.join().ok().context("the client panicked"), created)
    });
    returned.create.push(created?);
    responses.push(answered??);
    let scale = format!("{SERVICE}={many}");
    let scaled = timed(|| Ok(first_manager.weft_ok(&["service", "scale", &scale]).map(drop)?))?;
    returned.scale.push(scaled);
    first_manager.weft_ok(&["service", "rm", SERVICE])?;
    Ok(())
}

/// Returns the duration of `work` in milliseconds.
pub(crate) fn timed(work: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<f64> {
    let start = Instant::now();
    work()?;
    Ok(start.elapsed().as_secs_f64() * 1e3)
}

/// Returns once an HTTP request has had a response.
pub(crate) fn first_response(at: SocketAddr) -> anyhow::Result<()> {
    let start = Instant::now();
    let ask = || {
        let mut stream = TcpStream::connect_timeout(&at, CONNECT)?;
        stream.set_read_timeout(Some(CONNECT))?;
        stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
        stream.read_exact(&mut [0])
    };
    while ask().is_err() {
        anyhow::ensure!(start.elapsed() < TIMEOUT, "{at} does not respond");
        thread::sleep(RETRY_DELAY);
    }
    Ok(())
}
