//! P28: measures what thousands of nodes cost three managers.
//!
//! The managers are real daemons, and the agents are [simulated](crate::fleet). The managers' own
//! nodes run no tasks, but are part of the routing mesh, which their CPU time includes.

use crate::comparison::rig;
use crate::fleet::{Fleet, Observed, PROBE_PORTS, Workload};
use crate::load::{Client, Operation};
use crate::options::Options;
use crate::peers::{Group, Weft, cpu, memory};
use crate::report::{Report, number};
use crate::stats::quantile_of;
use anyhow::{Context, ensure};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Channel;
use weft_proto::wire;
use weft_proto::wire::control_client::ControlClient;
use weft_rig::{Host, contract};

const MANAGERS: usize = 3;
/// Maximum number of rounds of each change.
const MAX_ROUNDS: usize = 5;
/// Time after an event for the work that it leaves behind: more than a heartbeat period, unless
/// rounds are shorter.
const SETTLE: Duration = Duration::from_millis(1_500);
/// Poll period for the state of the agents, and the same for each of them.
const POLL: Duration = Duration::from_millis(1);
const POLL_EACH: Duration = Duration::from_micros(1);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// Timeout of a write during an election, before it is repeated.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);

/// The figures of one size, in the order of the table.
type Figures = Vec<(String, String)>;

/// Measures each size on a new cluster. The table is written even if a size fails.
pub(crate) async fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let mut columns = Vec::new();
    let mut result = Ok(());
    for &nodes in &options.fleet {
        let mut figures = Figures::new();
        result = measure(options, nodes.into(), &mut figures, report).await;
        columns.push((nodes, figures));
        if result.is_err() {
            break;
        }
    }
    report.tables.push(table(&columns));
    report.note(
        "P28: CPU time is that of all managers together. After the measurement at rest, CPU time \
         and bytes are those beyond the cost at rest. Bytes are those of gRPC messages to agents. \
         Changes are medians",
    );
    result
}

fn table(columns: &[(u16, Figures)]) -> String {
    let sizes: String = columns.iter().map(|(nodes, _)| format!(" {nodes} nodes |")).collect();
    let mut lines =
        vec![format!("| ID | Measurement |{sizes}"), "|---".repeat(columns.len() + 2) + "|"];
    let rows = columns.first().map_or(&[][..], |(_, figures)| figures);
    for (row, (what, _)) in rows.iter().enumerate() {
        let cell = |(_, figures): &(u16, Figures)| {
            format!(" {} |", figures.get(row).map_or("not measured", |(_, value)| value))
        };
        lines.push(format!("| P28 | {what} |{}", columns.iter().map(cell).collect::<String>()));
    }
    lines.join("\n")
}

async fn measure(
    options: &Options,
    nodes: usize,
    figures: &mut Figures,
    report: &mut Report,
) -> anyhow::Result<()> {
    let rig = block_in_place(|| rig(options))?;
    let weft = block_in_place(|| Weft::start(&rig, MANAGERS))?;
    let hosts: Vec<&Host> = (0..MANAGERS).map(|n| weft.manager(n)).collect::<Result<_, _>>()?;
    let fleet = block_in_place(|| Fleet::new(&rig, &hosts, nodes))?;
    let workload = Workload { nodes };
    let addresses = fleet.addresses();
    report.note(format!("P28: {nodes} agents (source addresses: {addresses}) with {workload}"));
    let mut trial = Trial {
        control: weft.control(0).await?,
        pids: weft.pids()?,
        limit: Duration::from_secs(options.ceiling * nodes.div_ceil(1_000) as u64),
        settle: SETTLE.min(options.time()),
        at_rest: Usage::default(),
        weft: &weft,
        hosts,
        fleet: &fleet,
        nodes,
        figures,
    };
    let measured = async {
        trial.join().await?;
        let probe = trial.deploy(workload).await?;
        trial.rest(options.time() * 2).await?;
        trial.changes(probe, options.rounds.min(MAX_ROUNDS)).await?;
        trial.rotate_keys().await?;
        trial.reconnect().await?;
        trial.kill_leader().await
    };
    measured.await.with_context(|| format!("with {nodes} nodes\n{}", rig.log_tails()))
}

/// Resources used so far, between two times, or per second.
#[derive(Clone, Copy, Debug, Default)]
struct Usage {
    /// CPU time in seconds.
    managers: f64,
    simulator: f64,
    bytes: f64,
}

impl Usage {
    fn zip(self, other: Usage, combine: impl Fn(f64, f64) -> f64) -> Usage {
        Usage {
            managers: combine(self.managers, other.managers),
            simulator: combine(self.simulator, other.simulator),
            bytes: combine(self.bytes, other.bytes),
        }
    }
}

/// Counts what must not happen.
struct Harm {
    /// When each node got its present state.
    since: BTreeMap<String, i64>,
    assigned: usize,
    elections: usize,
}

/// One cluster under test.
struct Trial<'a> {
    weft: &'a Weft,
    hosts: Vec<&'a Host>,
    /// The daemons that run.
    pids: Vec<i32>,
    control: ControlClient<Channel>,
    fleet: &'a Fleet,
    nodes: usize,
    /// Time limit of each step.
    limit: Duration,
    settle: Duration,
    /// Usage per second.
    at_rest: Usage,
    figures: &'a mut Figures,
}

impl Trial<'_> {
    async fn join(&mut self) -> anyhow::Result<()> {
        for host in &self.hosts {
            // Not drained: agents would leave such a manager.
            let request = wire::UpdateNodeRequest {
                target: host.name().to_owned(),
                availability: Some(wire::Availability::Pause.into()),
                ..wire::UpdateNodeRequest::default()
            };
            self.control.update_node(request).await?;
        }
        let first = self.weft.manager(0)?;
        let token = block_in_place(|| first.weft_ok(&contract::join_token("worker")))?;
        let start = self.start()?;
        let connected = self.until_all("joining", |agent| agent.session.is_some());
        tokio::try_join!(self.fleet.join(token.trim()), connected)?;
        let done = self.finish(start).await?;
        self.event("All nodes join", &[done]);
        // The scheduler would prefer those that are ready first.
        while self.nodes().await?.iter().any(|node| state(node) != wire::NodeState::Ready) {
            ensure!(start.0.elapsed() < self.limit, "some nodes are not ready");
            sleep(self.settle).await;
        }
        Ok(())
    }

    async fn deploy(&mut self, workload: Workload) -> anyhow::Result<wire::ServiceSpec> {
        let start = self.start()?;
        let running = self.until("running tasks", || (self.sum(|it| it.running), workload.tasks()));
        let (probe, ()) = tokio::try_join!(workload.deploy(&self.control), running)?;
        let done = self.finish(start).await?;
        self.event("All services are created, until their tasks run", &[done]);
        Ok(probe)
    }

    async fn rest(&mut self, time: Duration) -> anyhow::Result<()> {
        let (at, before) = self.start()?;
        sleep(time).await;
        let seconds = at.elapsed().as_secs_f64();
        self.at_rest = self.usage()?.zip(before, |now, before| (now - before) / seconds);
        let Usage { managers, simulator, bytes } = self.at_rest;
        self.figure("**At rest:** CPU time per second", duration(managers));
        self.figure("Bytes per second", size(bytes));
        self.figure("CPU time of the simulator per second", duration(simulator));
        self.memory()
    }

    fn memory(&mut self) -> anyhow::Result<()> {
        let mut largest = 0;
        for pid in &self.pids {
            largest = largest.max(memory(*pid)?.resident);
        }
        self.figure("Memory of the largest manager", size(largest as f64));
        Ok(())
    }

    async fn changes(&mut self, mut probe: wire::ServiceSpec, rounds: usize) -> anyhow::Result<()> {
        let mut done = Vec::new();
        for _ in 0..rounds {
            let mode = probe.replicated.get_or_insert_default();
            mode.replicas += 1;
            let (slot, start) = (mode.replicas, self.start()?);
            self.update(&probe).await?;
            let count = |least| self.sum(|agent| usize::from(agent.probe_slot >= least));
            self.until("new endpoint", || (count(slot), count(1))).await?;
            done.push(self.finish(start).await?);
        }
        self.event("One more replica, until all nodes of its network have it as ready", &done);
        done.clear();
        for published in (PROBE_PORTS..).take(rounds) {
            let protocol = wire::Protocol::Tcp.into();
            probe.ports =
                vec![wire::Port { protocol, target: 80, published, ..Default::default() }];
            let start = self.start()?;
            self.update(&probe).await?;
            self.until_all("new port", |agent| agent.probe_port == published).await?;
            done.push(self.finish(start).await?);
        }
        self.event("One port is published, until all nodes have it", &done);
        Ok(())
    }

    async fn update(&mut self, spec: &wire::ServiceSpec) -> anyhow::Result<()> {
        let request = wire::UpdateServiceRequest {
            target: spec.name.clone(),
            spec: Some(spec.clone()),
            ..wire::UpdateServiceRequest::default()
        };
        self.control.update_service(request).await?;
        Ok(())
    }

    async fn rotate_keys(&mut self) -> anyhow::Result<()> {
        let (harm, start) = (self.harm().await?, self.start()?);
        let request = wire::UpdateKeysRequest { rotate: true, ..Default::default() };
        let epoch = self.control.update_keys(request).await?.into_inner().epoch;
        self.until_all("new key", |agent| agent.epoch >= epoch).await?;
        let done = self.finish(start).await?;
        self.event("Key rotation, until the key is active on all nodes", &[done]);
        self.harm_since(harm).await
    }

    async fn reconnect(&mut self) -> anyhow::Result<()> {
        let (harm, failures) = (self.harm().await?, self.sum(|agent| agent.failures));
        let start = self.start()?;
        self.fleet.disconnect();
        let is_back = |agent: &Observed| agent.session.is_some_and(|(_, at)| at > start.0);
        self.until_all("new sessions", is_back).await?;
        let done = self.finish(start).await?;
        self.event("All agents return at once, until each has its snapshot", &[done]);
        let failures = self.sum(|agent| agent.failures) - failures;
        self.figure("Attempts that failed", failures.to_string());
        self.memory()?;
        self.harm_since(harm).await
    }

    async fn kill_leader(&mut self) -> anyhow::Result<()> {
        let leader = self.weft.leader().await?;
        let mut writer = self.weft.survivors(leader, 1).await?.pop().context("no survivor")?;
        self.control = self.weft.control((leader + 1) % MANAGERS).await?;
        let (dead, harm) = (self.weft.manager(leader)?, self.harm().await?);
        self.pids.remove(leader);
        // The others take over its agents.
        let start = self.start()?;
        self.weft.kill(leader)?;
        let written = async {
            while !matches!(timeout(WRITE_TIMEOUT, writer.call(Operation::Write)).await, Ok(Ok(())))
            {
                ensure!(start.0.elapsed() < self.limit, "no write succeeded after the kill");
                sleep(POLL).await;
            }
            Ok(start.0.elapsed())
        };
        let moved = |agent: &Observed| agent.session.is_some_and(|(to, _)| to.ip() != dead.addr());
        let connected = async {
            self.until_all("new sessions", moved).await?;
            Ok(start.0.elapsed())
        };
        let (written, connected) = tokio::try_join!(written, connected)?;
        let (_, usage) = self.finish(start).await?;
        self.event("The leader is killed, until all agents have sessions", &[(connected, usage)]);
        self.figure("Until the next write", duration(written.as_secs_f64()));
        self.harm_since(harm).await
    }

    async fn nodes(&mut self) -> anyhow::Result<Vec<wire::Node>> {
        Ok(self.control.list_nodes(wire::ListNodesRequest::default()).await?.into_inner().nodes)
    }

    async fn harm(&mut self) -> anyhow::Result<Harm> {
        let workers = self.nodes().await?.into_iter().filter(|node| node.manager.is_none());
        let elected = |host: &&Host| host.log().matches("this manager is now the leader").count();
        Ok(Harm {
            since: workers
                .map(|node| (node.id, node.status.unwrap_or_default().since_ms))
                .collect(),
            assigned: self.sum(|agent| agent.assigned),
            elections: self.hosts.iter().map(elected).sum(),
        })
    }

    async fn harm_since(&mut self, before: Harm) -> anyhow::Result<()> {
        let now = self.harm().await?;
        let down = now.since.iter().filter(|(id, at)| before.since.get(*id) != Some(at)).count();
        let (moved, elections) = (now.assigned - before.assigned, now.elections - before.elections);
        let what = "Nodes declared down / tasks rescheduled / leaders elected";
        self.figure(what, format!("{down} / {moved} / {elections}"));
        Ok(())
    }

    fn sum(&self, of: impl Fn(&Observed) -> usize) -> usize {
        self.fleet.observed().map(|agent| of(&agent)).sum()
    }

    async fn until_all(&self, what: &str, has: impl Fn(&Observed) -> bool) -> anyhow::Result<()> {
        self.until(what, || (self.sum(|agent| usize::from(has(agent))), self.nodes)).await
    }

    /// Waits until the first number has reached the second, and shows both from time to time.
    async fn until(&self, what: &str, progress: impl Fn() -> (usize, usize)) -> anyhow::Result<()> {
        let (start, mut shown) = (Instant::now(), Instant::now());
        let poll = POLL.max(POLL_EACH * u32::try_from(self.nodes)?);
        loop {
            let (done, all) = progress();
            if done >= all {
                return Ok(());
            }
            ensure!(start.elapsed() < self.limit, "{what}: {done} of {all} after {:?}", self.limit);
            if shown.elapsed() >= PROGRESS_INTERVAL {
                eprintln!("P28: {what}: {done} of {all}");
                shown = Instant::now();
            }
            // Precise to a percent, at little cost in long waits.
            sleep(poll.max(start.elapsed() / 100)).await;
        }
    }

    fn usage(&self) -> anyhow::Result<Usage> {
        let managers: Duration = self.pids.iter().map(|pid| cpu(*pid)).sum::<Result<_, _>>()?;
        Ok(Usage {
            managers: managers.as_secs_f64(),
            simulator: cpu(i32::try_from(std::process::id())?)?.as_secs_f64(),
            bytes: self.sum(|agent| agent.bytes) as f64,
        })
    }

    fn start(&self) -> anyhow::Result<(Instant, Usage)> {
        let usage = self.usage()?;
        Ok((Instant::now(), usage))
    }

    /// Returns the duration of an event that has just ended, and its cost beyond that at rest.
    async fn finish(&self, (at, before): (Instant, Usage)) -> anyhow::Result<(Duration, Usage)> {
        let took = at.elapsed();
        sleep(self.settle).await;
        let (used, seconds) = (self.usage()?.zip(before, |a, b| a - b), at.elapsed().as_secs_f64());
        Ok((took, used.zip(self.at_rest, |used, rate| (used - rate * seconds).max(0.0))))
    }

    fn event(&mut self, what: &str, rounds: &[(Duration, Usage)]) {
        let median = |of: fn(&(Duration, Usage)) -> f64| {
            quantile_of(&rounds.iter().map(of).collect::<Vec<_>>(), 0.5)
        };
        self.figure(&format!("**{what}**"), duration(median(|it| it.0.as_secs_f64())));
        let cost = format!(
            "{} / {} / {}",
            duration(median(|it| it.1.managers)),
            size(median(|it| it.1.bytes)),
            duration(median(|it| it.1.simulator))
        );
        self.figure("CPU time / bytes / CPU time of the simulator", cost);
    }

    fn figure(&mut self, what: &str, value: String) {
        eprintln!("P28: {} nodes: {}: {value}", self.nodes, what.replace("**", ""));
        self.figures.push((what.to_owned(), value));
    }
}

fn state(node: &wire::Node) -> wire::NodeState {
    node.status.as_ref().map(wire::NodeStatus::state).unwrap_or_default()
}

fn duration(seconds: f64) -> String {
    if seconds < 1.0 {
        format!("{:.0} ms", seconds * 1e3)
    } else {
        format!("{} s", number(seconds))
    }
}

fn size(bytes: f64) -> String {
    let units = [(1e9, "GB"), (1e6, "MB")];
    let (scale, unit) = units.into_iter().find(|(scale, _)| bytes >= *scale).unwrap_or((1e3, "kB"));
    format!("{} {unit}", number(bytes / scale))
}
