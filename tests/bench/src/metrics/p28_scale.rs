//! P28: measures what thousands of nodes cost three managers.
//!
//! The managers are real daemons, and the agents are [simulated](crate::fleet). The managers' own
//! nodes run no tasks, but are part of the routing mesh, which their CPU time includes.

use crate::comparison::rig;
use crate::fleet::{
    Counts, Fleet, Monitor, Observed, PROBE_PORTS, Verdict, Workload, pause, request_id, retried,
};
use crate::load::{Client, LoadResult, Operation, paced};
use crate::options::Options;
use crate::peers::{Group, Weft, cpu, memory};
use crate::report::{Report, number};
use crate::stats::quantile_of;
use anyhow::{Context, ensure};
use std::time::Duration;
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Channel;
use weft_proto::wire;
use weft_proto::wire::control_client::ControlClient;
use weft_rig::{Host, contract};
use weft_tests::peak_megabytes;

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
/// Writes per second whose latency is measured, and their clients on each manager.
const WRITE_RATE: f64 = 50.0;
const WRITERS: usize = 8;
/// Time within which 99% of the writes at rest must succeed, in ms: Kubernetes' objective.
const MAX_LATENCY: f64 = 1_000.0;

/// The figures of one size, in the order of the table.
type Figures = Vec<(String, String)>;

/// Measures each size on a new cluster. The table is written even if a size fails.
pub(crate) async fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let mut columns = Vec::new();
    let (mut result, mut verdict) = (Ok(()), Verdict::new(options));
    for &nodes in &options.fleet {
        let mut figures = Figures::new();
        result = measure(options, nodes.into(), &mut figures, &mut verdict, report).await;
        columns.push((nodes, figures));
        if result.is_err() {
            break;
        }
    }
    report.tables.push(table(&columns));
    report.note(
        "P28: CPU time is that of all managers together. After the measurement at rest, CPU time \
         and bytes are those beyond the cost at rest. Bytes are those of gRPC messages to agents. \
         Changes are medians. The cost of the leader's death includes that of the timed writes",
    );
    result.and(verdict.result())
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
    verdict: &mut Verdict,
    report: &mut Report,
) -> anyhow::Result<()> {
    let rig = block_in_place(|| rig(options))?;
    let weft = block_in_place(|| Weft::start(&rig, MANAGERS))?;
    let hosts: Vec<&Host> = (0..MANAGERS).map(|n| weft.manager(n)).collect::<Result<_, _>>()?;
    let fleet = block_in_place(|| Fleet::new(&rig, &hosts, nodes))?;
    let workload = Workload { nodes, tasks_per_node: options.tasks_per_node.into() };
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
        ingress: options.ingress_nodes.map(usize::from),
        counts: Counts::default(),
        assigned: 0,
        harm: Harm::default(),
        peak_memory: 0,
        figures,
        verdict,
    };
    if let Some(count) = trial.ingress {
        report.note(format!("P28: {count} ingress nodes, the managers first"));
    }
    let (mut monitor, time) = (Monitor::start(&weft).await?, options.time() * 2);
    let measured = async {
        trial.join(&mut monitor).await?;
        trial.check_harm(&mut monitor, Expected::Nothing).await?;
        let probe = trial.deploy(workload).await?;
        trial.check_harm(&mut monitor, Expected::Tasks(workload.tasks())).await?;
        trial.rest(time).await?;
        trial.use_at_rest(time).await?;
        let rounds = options.rounds.min(MAX_ROUNDS);
        trial.changes(probe, rounds).await?;
        trial.check_harm(&mut monitor, Expected::Updates).await?;
        trial.rotate_keys().await?;
        trial.check_harm(&mut monitor, Expected::Nothing).await?;
        trial.reconnect().await?;
        let leader = weft.leader().await?;
        monitor.ask((leader + 1) % MANAGERS);
        trial.check_harm(&mut monitor, Expected::Nothing).await?;
        monitor.ignore(weft.manager(leader)?);
        trial.kill_leader(leader, time).await?;
        trial.check_harm(&mut monitor, Expected::NewLeader).await
    };
    let measured = measured.await;
    if let Err(error) = &measured {
        eprintln!("P28: {error:#}");
        report.note(format!("P28: until the failure: {:?}", monitor.counts().await));
    } else {
        trial.conclude();
    }
    measured.with_context(|| format!("with {nodes} nodes\n{}", rig.log_tails()))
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
#[derive(Clone, Copy, Default)]
struct Harm {
    down: usize,
    moved: usize,
    elections: usize,
}

/// What a phase causes on purpose.
#[derive(Clone, Copy)]
enum Expected {
    Nothing,
    Tasks(usize),
    /// Tasks may be added and replaced.
    Updates,
    NewLeader,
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
    /// Number of ingress nodes, unless all are.
    ingress: Option<usize>,
    /// The counts, and the tasks assigned, before this phase.
    counts: Counts,
    assigned: usize,
    /// Of all phases so far.
    harm: Harm,
    /// Of the largest manager, in MB.
    peak_memory: u64,
    figures: &'a mut Figures,
    verdict: &'a mut Verdict,
}

impl Trial<'_> {
    async fn join(&mut self, monitor: &mut Monitor<'_>) -> anyhow::Result<()> {
        pause(&self.control, &self.hosts).await?;
        let first = self.weft.manager(0)?;
        let token = block_in_place(|| first.weft_ok(&contract::join_token("worker")))?;
        let start = self.start()?;
        let early = self.simulated_ingress().unwrap_or(0);
        self.fleet.join(token.trim(), 0..early).await?;
        if let Some(count) = self.ingress {
            block_in_place(|| self.choose_ingress(count))?;
        }
        let connected = async {
            self.until_all("joining", |agent| agent.session.is_some()).await?;
            self.finish(start).await
        };
        let joined = self.fleet.join(token.trim(), early..self.nodes);
        // The scheduler would prefer those that are ready first.
        let ready = monitor.until_ready(MANAGERS + self.nodes, self.limit);
        let (done, (), ()) = tokio::try_join!(connected, joined, ready)?;
        self.event("All nodes join", &[done]);
        Ok(())
    }

    /// Returns how many of the first agents are labeled as ingress nodes, unless all nodes are such.
    fn simulated_ingress(&self) -> Option<usize> {
        self.ingress.map(|count| count.saturating_sub(MANAGERS).min(self.nodes))
    }

    fn choose_ingress(&self, count: usize) -> anyhow::Result<()> {
        let first = self.weft.manager(0)?;
        let managers = self.hosts.iter().map(|host| host.name().to_owned());
        for name in managers.chain((0..self.nodes).map(Fleet::hostname)).take(count) {
            first.weft_ok(&[
                "node",
                "update",
                "--label-add",
                "weft.ingress=true",
                name.as_str(),
            ])?;
        }
        first.weft_ok(&["cluster", "update", "--ingress-nodes", "labeled"])?;
        Ok(())
    }

    async fn deploy(&mut self, workload: Workload) -> anyhow::Result<wire::ServiceSpec> {
        let (start, before) = (self.start()?, self.sum(|agent| agent.messages));
        let running = self.until("running tasks", || (self.sum(|it| it.running), workload.tasks()));
        let (probe, ()) = tokio::try_join!(workload.deploy(&self.control), running)?;
        let done = self.finish(start).await?;
        self.event("All services are created, until their tasks run", &[done]);
        let each = (self.sum(|agent| agent.messages) - before) as f64 / workload.tasks() as f64;
        self.figure("Messages to agents for each task", number(each));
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

    async fn use_at_rest(&mut self, time: Duration) -> anyhow::Result<()> {
        let mut writers = self.weft.clients(WRITERS * MANAGERS).await?;
        let writes = paced(&mut writers, Operation::Write, WRITE_RATE, time).await;
        self.latency("Writes at rest", &writes);
        let slow = writes.errors + writes.latencies.iter().filter(|ms| **ms > MAX_LATENCY).count();
        let all = writes.errors + writes.latencies.len();
        let failure = format!("{} nodes: {slow} of {all} writes were slow or failed", self.nodes);
        self.verdict.require_if_quiet(slow * 100 <= all, failure);
        for command in [&["node", "ls"][..], &["top"]] {
            let (first, start) = (self.weft.manager(0)?, Instant::now());
            block_in_place(|| first.weft_ok(command))?;
            self.figure(
                &format!("`weft {}`", command.join(" ")),
                duration(start.elapsed().as_secs_f64()),
            );
        }
        sleep(self.settle).await;
        Ok(())
    }

    fn latency(&mut self, what: &str, writes: &LoadResult) {
        let [p50, p99] = [0.5, 0.99].map(|q| number(writes.latency(q)));
        let what = format!("{what}, {WRITE_RATE} per second: p50 / p99 / failed");
        self.figure(&what, format!("{p50} ms / {p99} ms / {}", writes.errors));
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
        let ingress = self.simulated_ingress().unwrap_or(self.nodes);
        for published in (PROBE_PORTS..).take(rounds) {
            let protocol = wire::Protocol::Tcp.into();
            probe.ports =
                vec![wire::Port { protocol, target: 80, published, ..Default::default() }];
            let start = self.start()?;
            self.update(&probe).await?;
            let has_port = |agent: &Observed| agent.probe_port == published;
            let count = || self.fleet.observed().take(ingress).filter(has_port).count();
            self.until("new port", || (count(), ingress)).await?;
            done.push(self.finish(start).await?);
        }
        let until = match self.simulated_ingress() {
            None => "all nodes have it",
            Some(0) => "the write is acknowledged",
            Some(_) => "the simulated ingress nodes have it",
        };
        self.event(&format!("One port is published, until {until}"), &done);
        Ok(())
    }

    async fn update(&mut self, spec: &wire::ServiceSpec) -> anyhow::Result<()> {
        let request = wire::UpdateServiceRequest {
            target: spec.name.clone(),
            spec: Some(spec.clone()),
            request_id: request_id(),
            ..wire::UpdateServiceRequest::default()
        };
        retried(async || self.control.clone().update_service(request.clone()).await).await?;
        Ok(())
    }

    async fn rotate_keys(&mut self) -> anyhow::Result<()> {
        let start = self.start()?;
        let request = wire::UpdateKeysRequest { rotate: true, ..Default::default() };
        let epoch = self.control.update_keys(request).await?.into_inner().epoch;
        self.until_all("new key", |agent| agent.epoch >= epoch).await?;
        let done = self.finish(start).await?;
        self.event("Key rotation, until the key is active on all nodes", &[done]);
        Ok(())
    }

    async fn reconnect(&mut self) -> anyhow::Result<()> {
        let failures = self.sum(|agent| agent.failures);
        let start = self.start()?;
        self.fleet.disconnect();
        let is_back = |agent: &Observed| agent.session.is_some_and(|(_, at)| at > start.0);
        self.until_all("new sessions", is_back).await?;
        let done = self.finish(start).await?;
        self.event("All agents return at once, until each has its assignments", &[done]);
        let failures = self.sum(|agent| agent.failures) - failures;
        self.figure("Attempts that failed", failures.to_string());
        self.memory()
    }

    async fn kill_leader(&mut self, leader: usize, time: Duration) -> anyhow::Result<()> {
        let mut writers = self.weft.survivors(leader, WRITERS).await?;
        let mut writer = writers.pop().context("no survivor")?;
        let dead = self.weft.manager(leader)?;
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
        let writes =
            async { anyhow::Ok(paced(&mut writers, Operation::Write, WRITE_RATE, time).await) };
        let (written, connected, writes) = tokio::try_join!(written, connected, writes)?;
        let (_, usage) = self.finish(start).await?;
        self.event("The leader is killed, until all agents have sessions", &[(connected, usage)]);
        self.figure("Until the next write", duration(written.as_secs_f64()));
        self.latency(&format!("Writes in the {time:?} from the kill"), &writes);
        Ok(())
    }

    /// Accounts for all that has happened since the last call.
    async fn check_harm(
        &mut self,
        monitor: &mut Monitor<'_>,
        expected: Expected,
    ) -> anyhow::Result<()> {
        let (now, assigned) = (monitor.counts().await?, self.sum(|agent| agent.assigned));
        let (down, added) = (now.down - self.counts.down, assigned - self.assigned);
        let terms = now.terms.saturating_sub(self.counts.terms);
        let (moved, elections) = match expected {
            Expected::Nothing => (added, terms),
            Expected::Tasks(tasks) => (added.saturating_sub(tasks), terms),
            Expected::Updates => (0, terms),
            // Split votes may take several terms to elect the one successor.
            Expected::NewLeader => (added, now.leaders.saturating_sub(self.counts.leaders + 1)),
        };
        (self.counts, self.assigned) = (now, assigned);
        self.harm.down += down;
        self.harm.moved += moved;
        self.harm.elections += elections;
        for pid in &self.pids {
            self.peak_memory = self.peak_memory.max(peak_megabytes(*pid)?);
        }
        let what = "Nodes declared down / tasks rescheduled / Raft terms";
        self.figure(what, format!("{down} / {moved} / {terms}"));
        Ok(())
    }

    fn conclude(&mut self) {
        let (Harm { down, moved, elections }, nodes) = (self.harm, self.nodes);
        self.figure(
            "**In all phases:** peak memory of a manager",
            format!("{} MB", self.peak_memory),
        );
        let what = "Nodes declared down / tasks rescheduled / needless elections";
        self.figure(what, format!("{down} / {moved} / {elections}"));
        let failure = format!("{nodes} nodes: {down} declared down, {moved} tasks rescheduled");
        self.verdict.require(down + moved == 0, failure);
        let failure = format!("{nodes} nodes: {elections} needless elections");
        self.verdict.require_if_quiet(elections == 0, failure);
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
