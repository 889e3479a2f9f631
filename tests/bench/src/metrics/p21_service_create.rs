//! P21: measures what a person waits for: the first answer of a new service with a published port, at
//! a node without a task, and the return of `service create` and `service scale`.
//!
//! Compared with the same commands of Swarm mode, whose tasks have a name and no published port, since
//! that would need IPVS.

use crate::comparison::{SWARM, rig};
use crate::data_plane::TestCluster;
use crate::options::Options;
use crate::peers::{Swarm, SwarmService};
use crate::report::{Better, Measurement, Report};
use anyhow::Context;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::thread;
use std::time::{Duration, Instant};
use tokio::task::block_in_place;
use weft_tests::CEILING;

const SERVICE: &str = "new";
const PORT: u16 = 8021;
/// A node that gets no task.
const ELSEWHERE: &str = "n1";
const REPLICAS: [&str; 2] = ["3", "10"];
/// Timeout of a connection, and pause after a refused one.
const CONNECT: Duration = Duration::from_millis(100);
const AGAIN: Duration = Duration::from_millis(5);

/// Milliseconds until `create` and `scale` returned.
#[derive(Debug, Default)]
struct Returned {
    create: Vec<f64>,
    scale: Vec<f64>,
}

/// Measures a swarm; empty without one.
async fn swarm(options: &Options) -> anyhow::Result<Returned> {
    let rig = block_in_place(|| rig(options))?;
    let swarm = Swarm::start(&rig, 3, 0).await?;
    let mut returned = Returned::default();
    block_in_place(|| {
        let crew = SwarmService::start(swarm, &rig.layout().state)?;
        let [few, many] = REPLICAS;
        for _ in 0..options.rounds {
            returned.create.push(timed(|| crew.create(SERVICE, few))?);
            returned.scale.push(timed(|| crew.scale(SERVICE, many))?);
            crew.remove(SERVICE)?;
        }
        Ok(returned)
    })
}

/// Measures a swarm first, then a cluster of three managers and two workers.
pub(crate) async fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let theirs = match options.no_peers {
        true => Returned::default(),
        false => swarm(options).await.unwrap_or_else(|error| {
            report.note(format!("P21: not compared with Swarm mode: {error:#}"));
            Returned::default()
        }),
    };
    let cluster = TestCluster::start(options, 3, 2)?;
    let (mut answers, mut ours) = (Vec::new(), Returned::default());
    block_in_place(|| {
        (0..options.rounds).try_for_each(|_| round(&cluster, &mut answers, &mut ours))
    })?;
    let what = "`service create`, to the first answer at a node without a task";
    let finding = Measurement::new("P21", what, "ms", Better::Less, answers);
    report.add(finding.goal(300.0, 200.0));
    for (what, ours, theirs) in [
        ("`service create`, to its return", ours.create, theirs.create),
        ("`service scale` from 3 to 10, to its return", ours.scale, theirs.scale),
    ] {
        let finding = Measurement::new("P21", what, "ms", Better::Less, ours);
        report.add(match theirs.is_empty() {
            true => finding.goal(1000.0, 600.0),
            // One second beside Swarm mode's 1.4, then 0.6.
            false => finding.beside(SWARM, theirs).goal(0.7, 0.4),
        });
    }
    Ok(())
}

fn round(
    cluster: &TestCluster,
    answers: &mut Vec<f64>,
    returned: &mut Returned,
) -> anyhow::Result<()> {
    let founder = cluster.founder();
    let (client, node) = (&cluster.inner.client, cluster.inner.node(ELSEWHERE)?);
    let at = SocketAddr::from((node.addr(), PORT));
    let publish = format!("{PORT}:8000");
    let elsewhere = format!("node.hostname!={ELSEWHERE}");
    let [few, many] = REPLICAS;
    let create = ["service", "create", "--name", SERVICE, "--replicas", few];
    let placed = ["--publish", &publish, "--constraint", &elsewhere];
    let words = [&create[..], &placed, &["--", "weft", "whoami"]].concat();
    let (answered, created) = thread::scope(|scope| {
        let first = scope.spawn(|| client.netns().run(|| timed(|| first_answer(at)))?);
        let created = timed(|| Ok(founder.weft_ok(&words).map(drop)?));
        (first.join().ok().context("the client panicked"), created)
    });
    returned.create.push(created?);
    answers.push(answered??);
    let scale = format!("{SERVICE}={many}");
    let scaled = timed(|| Ok(founder.weft_ok(&["service", "scale", &scale]).map(drop)?))?;
    returned.scale.push(scaled);
    founder.weft_ok(&["service", "rm", SERVICE])?;
    Ok(())
}

/// Milliseconds that this takes.
pub(crate) fn timed(work: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<f64> {
    let start = Instant::now();
    work()?;
    Ok(start.elapsed().as_secs_f64() * 1e3)
}

/// Returns when there was an answer to an HTTP request.
pub(crate) fn first_answer(at: SocketAddr) -> anyhow::Result<()> {
    let start = Instant::now();
    let ask = || {
        let mut stream = TcpStream::connect_timeout(&at, CONNECT)?;
        stream.set_read_timeout(Some(CONNECT))?;
        stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
        stream.read_exact(&mut [0])
    };
    while ask().is_err() {
        anyhow::ensure!(start.elapsed() < CEILING, "{at} does not answer");
        thread::sleep(AGAIN);
    }
    Ok(())
}
