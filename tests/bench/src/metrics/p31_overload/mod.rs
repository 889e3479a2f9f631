//! P31: checks that overload only slows the managers down.
//!
//! Three managers and a worker are real daemons, and the other agents are [simulated](crate::fleet).
//! An operator floods the managers with writes, then with lists, then with TLS handshakes. During
//! each flood, all simulated agents reconnect at once.

mod bystanders;
mod calls;
mod flood;
mod users;

use crate::comparison::{rig, weft_binary};
use crate::fleet::{Counts, Fleet, Monitor, Observed, Verdict, Workload, pause, retried};
use crate::options::Options;
use crate::peers::{Group, TIMEOUT, Weft, cpu};
use crate::report::{Report, number};
use crate::stats::quantile_of;
use anyhow::{Context, anyhow, ensure};
use bystanders::{ATTEMPTS, Bystanders, Experience};
use calls::{Call, Calls};
use flood::{Generator, Tally};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::thread::{self, ScopedJoinHandle};
use std::time::Duration;
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use users::{Admin, Operator};
use weft_proto::wire;
use weft_rig::{Host, Rig, contract};
use weft_tests::peak_megabytes;

const MANAGERS: usize = 3;
/// Calls that are due, as a multiple of those that the managers can serve. Not all get a stream, and
/// ten times should arrive.
const OVERLOAD: f64 = 12.0;
/// Writes to each service at full load. By default they fill the store's history of 4,096
/// transactions, which would otherwise count as growth.
const WARM_UP: usize = 20;
/// How far a manager may grow beyond the peak at full load, in MB.
const MAX_GROWTH: u64 = 256;
/// Excess in MB at which a flood ends early, before the machine runs out of memory.
const RUNAWAY: u64 = 2_000;
/// Longest time that a bystander may wait, in seconds: a third of the shortest default flood.
const MAX_WAIT: f64 = 5.0;
/// Share of the earlier rate of writes that counts as recovered, given the noise of short rounds,
/// and the rounds within which it must be reached.
const RECOVERED: f64 = 0.5;
const RECOVERY_ROUNDS: usize = 3;
const POLL: Duration = Duration::from_millis(100);

/// Checks each size on a new cluster. The table is written even if a check fails.
pub(crate) async fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    ensure!(options.clients > 0, "--clients must be at least 1");
    report.note(format!(
        "P31: a write updates a service with {} labels, and a list has all tasks. {OVERLOAD} times \
         the capacity is due. Only calls that got an HTTP/2 stream count as offered, not those \
         that waited in the client",
        options.labels
    ));
    let mut verdict = Verdict::new(options);
    for &nodes in &options.fleet {
        let rig = block_in_place(|| rig(options))?;
        let mut rows = vec![format!("| ID | Measurement | {nodes} nodes |\n|---|---|---|")];
        if let Err(error) = check(options, &rig, nodes.into(), &mut rows, &mut verdict).await {
            eprintln!("{}", rig.log_tails());
            verdict.require(false, format!("{error:#}"));
        }
        report.tables.push(rows.join("\n"));
    }
    verdict.result()
}

async fn check(
    options: &Options,
    rig: &Rig,
    nodes: usize,
    rows: &mut Vec<String>,
    verdict: &mut Verdict,
) -> anyhow::Result<()> {
    let weft = block_in_place(|| Weft::start(rig, MANAGERS))?;
    let hosts: Vec<&Host> = (0..MANAGERS).map(|n| weft.manager(n)).collect::<Result<_, _>>()?;
    let fleet = block_in_place(|| Fleet::new(rig, &hosts, nodes))?;
    let host = |name: &str| block_in_place(|| rig.host(name));
    let (worker, office, binary) = (host("worker")?, host("modest")?, weft_binary(options)?);
    block_in_place(|| {
        worker.start_daemon()?;
        worker.wait_ready(TIMEOUT)?;
        weft.join(&worker, "worker")
    })?;
    let control = weft.control(0).await?;
    pause(&control, &hosts).await?;
    pause(&control, &[&worker]).await?;
    let bystanders = Bystanders {
        managers: hosts.iter().copied().cloned().collect(),
        nodes: MANAGERS + 1 + nodes,
        admin: block_in_place(|| Admin::create(hosts[0], office.clone(), binary))?,
        operator: Operator::create(&control, office, fleet.managers()).await?,
        created: Mutex::default(),
    };
    let generator = Generator {
        user: Operator::create(&control, host("greedy")?, fleet.managers()).await?,
        calls: Calls::create(&control, options.clients, options.labels).await?,
        clients: options.clients,
    };
    let mut trial = Trial {
        weft: &weft,
        fleet: &fleet,
        generator: &generator,
        bystanders: &bystanders,
        workload: Workload { nodes, tasks_per_node: options.tasks_per_node.into() },
        monitor: Monitor::start(&weft).await?,
        counts: Counts::default(),
        assigned: 0,
        max_memory: 0,
        limit: Duration::from_secs(options.ceiling * nodes.div_ceil(1_000) as u64),
        phase: "",
        rows,
        verdict,
    };
    trial.phases(options.time()).await.with_context(|| trial.phase)
}

/// What was seen from outside during a flood.
struct Course {
    seconds: f64,
    disconnected: Instant,
    /// Peak of the largest manager, in MB.
    memory: u64,
    /// CPU time of this process.
    cpu: Duration,
}

/// One cluster under test.
struct Trial<'a> {
    weft: &'a Weft,
    fleet: &'a Fleet,
    generator: &'a Generator,
    bystanders: &'a Bystanders,
    workload: Workload,
    monitor: Monitor<'a>,
    /// The counts, and the tasks assigned, before this phase.
    counts: Counts,
    assigned: usize,
    /// In MB.
    max_memory: u64,
    /// Time limit of each step.
    limit: Duration,
    phase: &'static str,
    rows: &'a mut Vec<String>,
    verdict: &'a mut Verdict,
}

impl Trial<'_> {
    async fn phases(&mut self, round: Duration) -> anyhow::Result<()> {
        let generator = self.generator;
        let capacity = |call, time, least| block_in_place(|| generator.capacity(call, time, least));
        self.begin("Setup");
        self.populate().await?;

        self.begin("Full load");
        let lists = capacity(Call::List, round / 2, 1)?;
        self.figure("Lists per second", &number(lists));
        let writes = capacity(Call::Write, round * 2, generator.clients * WARM_UP)?;
        self.figure("Writes per second", &number(writes));
        let memory = self.peak_memory()?;
        self.max_memory = memory + MAX_GROWTH;
        self.figure("Peak memory of a manager", &format!("{memory} MB"));
        self.check_harm().await?;

        self.begin("Flood of writes");
        self.flood(Some((Call::Write, writes)), round * 6).await?;
        self.begin("Flood of lists");
        self.flood(Some((Call::List, lists)), round * 3).await?;
        self.begin("Flood of handshakes");
        self.flood(None, round * 3).await?;

        self.begin("Afterwards");
        // Before further writes could hide a loss.
        self.check_writes().await?;
        let mut share = 0.0;
        for _ in 0..RECOVERY_ROUNDS {
            share = capacity(Call::Write, round, 1)? / writes;
            if share >= RECOVERED {
                break;
            }
        }
        let failure = self.figure("Rate of writes, to that before", &number(share));
        self.verdict.require_if_quiet(share >= RECOVERED, failure);
        self.check_harm().await
    }

    async fn populate(&mut self) -> anyhow::Result<()> {
        let first = self.weft.manager(0)?;
        let token = block_in_place(|| first.weft_ok(&contract::join_token("worker")))?;
        let joined = self.fleet.join(token.trim(), 0..self.workload.nodes);
        let ready = self.monitor.until_ready(self.bystanders.nodes, self.limit);
        tokio::try_join!(joined, ready)?;
        eprintln!("P31: all nodes are ready; deploying {}", self.workload);
        self.workload.deploy(&self.weft.control(0).await?).await?;
        self.assigned = self.workload.tasks();
        self.until("running tasks", self.assigned, |agent| agent.running).await?;
        self.check_harm().await
    }

    /// Floods with a call, of which the managers can serve so many per second, or with handshakes.
    async fn flood(&mut self, load: Option<(Call, f64)>, time: Duration) -> anyhow::Result<()> {
        let (generator, bystanders) = (self.generator, self.bystanders);
        let stop = &CancellationToken::new();
        let (course, tally, experiences) = block_in_place(|| {
            thread::scope(|scope| {
                let flood = scope.spawn(move || match load {
                    Some((call, capacity)) => generator.offer(call, capacity * OVERLOAD, stop),
                    None => generator.handshakes(stop),
                });
                let others = ATTEMPTS
                    .map(|(_, attempt)| scope.spawn(move || bystanders.repeat(attempt, stop)));
                let course = self.accompany(time);
                stop.cancel();
                (course, joined(flood), others.map(joined))
            })
        });
        let (course, tally) = (course?, tally??);
        if let Some((_, capacity)) = load {
            let multiple = number(tally.sent as f64 / course.seconds / capacity);
            self.figure("Offered, as a multiple of the capacity", &multiple);
        }
        self.check_flood(&course, &tally);
        for ((who, _), experience) in ATTEMPTS.into_iter().zip(experiences) {
            self.check_bystander(who, &experience?);
        }
        let back = |agent: Observed| agent.session?.1.checked_duration_since(course.disconnected);
        self.until("new sessions", self.workload.nodes, |it| usize::from(back(it).is_some()))
            .await?;
        let last = self.fleet.observed().filter_map(back).max().unwrap_or_default();
        self.figure("Until all agents are back", &format!("{last:.1?}"));
        self.check_harm().await
    }

    /// Watches the managers' memory for the time of a flood, and disconnects the agents once its
    /// queues have filled.
    fn accompany(&self, time: Duration) -> anyhow::Result<Course> {
        let pid = i32::try_from(std::process::id())?;
        let (start, before, mut memory) = (Instant::now(), cpu(pid)?, 0_u64);
        let mut watch_until = |end: Duration| {
            while start.elapsed() < end && memory < self.max_memory + RUNAWAY {
                thread::sleep(POLL);
                memory = memory.max(self.peak_memory()?);
            }
            anyhow::Ok(())
        };
        watch_until(time / 6)?;
        let disconnected = Instant::now();
        self.fleet.disconnect();
        watch_until(time)?;
        let seconds = start.elapsed().as_secs_f64();
        Ok(Course { seconds, disconnected, memory, cpu: cpu(pid)? - before })
    }

    fn check_flood(&mut self, course: &Course, tally: &Tally) {
        let times = format!("{:.1}s / {:.1?}", course.seconds, course.cpu);
        self.figure("Duration / CPU time of generator and simulator", &times);
        let rates = [tally.sent, tally.served, tally.refused, tally.conflicts, tally.failed]
            .map(|count| number(count as f64 / course.seconds));
        let what = "Offered / served / refused / in conflict / failed, per second";
        let failure = self.figure(what, &rates.join(" / "));
        self.verdict.require_if_quiet(tally.served > 0, failure);
        if let Some(error) = &tally.transient {
            self.verdict.require_if_quiet(false, format!("{}: {error}", self.phase));
        }
        if let Some(error) = &tally.permanent {
            self.verdict.require(false, format!("{}: {error}", self.phase));
        }
        let memory = format!("{} MB / {} MB", course.memory, self.max_memory);
        let failure = self.figure("Peak memory of a manager / its limit", &memory);
        self.verdict.require(course.memory <= self.max_memory, failure);
    }

    fn check_bystander(&mut self, who: &str, seen: &Experience) {
        let [median, longest] = [0.5, 1.0].map(|q| quantile_of(&seen.seconds, q));
        let (failed, all) = (seen.errors.len(), seen.seconds.len());
        let value = format!("{median:.2}s / {longest:.2}s / {failed} of {all}");
        let failure = self.figure(&format!("{who}: median / longest / failed"), &value);
        self.verdict.require_if_quiet(longest <= MAX_WAIT, failure);
        if let Some(error) = seen.errors.first() {
            self.verdict.require(false, format!("{}: {who}: {error}", self.phase));
        }
    }

    async fn check_harm(&mut self) -> anyhow::Result<()> {
        let now = self.monitor.counts().await?;
        let assigned: usize = self.fleet.observed().map(|agent| agent.assigned).sum();
        let (down, moved) = (now.down - self.counts.down, assigned.saturating_sub(self.assigned));
        let elections = now.terms.saturating_sub(self.counts.terms);
        (self.counts, self.assigned) = (now, assigned);
        let failure = self.figure("Elections", &elections.to_string());
        self.verdict.require_if_quiet(elections == 0, failure);
        let what = "Nodes declared down / tasks rescheduled";
        let failure = self.figure(what, &format!("{down} / {moved}"));
        self.verdict.require(down + moved == 0, failure);
        Ok(())
    }

    /// Looks for the acknowledged writes on each manager.
    async fn check_writes(&mut self) -> anyhow::Result<()> {
        let mut lost = 0;
        for member in 0..MANAGERS {
            let control = self.weft.control(member).await?;
            let list =
                async || control.clone().list_services(wire::ListServicesRequest::default()).await;
            let listings = retried(list).await?.into_inner().services;
            let stored: BTreeMap<String, u64> = listings
                .into_iter()
                .filter_map(|listing| listing.service)
                .filter_map(|service| Some((service.spec?.name, service.meta?.version)))
                .collect();
            let created = self.bystanders.created.lock().clone();
            lost += created.iter().filter(|name| !stored.contains_key(*name)).count();
            lost += self.generator.calls.lost(&stored);
        }
        let failure = self.figure("Acknowledged writes that a manager lacks", &lost.to_string());
        self.verdict.require(lost == 0, failure);
        Ok(())
    }

    /// Returns the peak of the largest manager since the last call, in MB.
    fn peak_memory(&self) -> anyhow::Result<u64> {
        self.weft.pids()?.into_iter().try_fold(0, |most, pid| Ok(peak_megabytes(pid)?.max(most)))
    }

    /// Waits until a sum over the agents has reached `all`.
    async fn until(
        &self,
        what: &str,
        all: usize,
        of: impl Fn(Observed) -> usize,
    ) -> anyhow::Result<()> {
        let start = Instant::now();
        loop {
            let done: usize = self.fleet.observed().map(&of).sum();
            if done >= all {
                return Ok(());
            }
            ensure!(start.elapsed() < self.limit, "{what}: {done} of {all} after {:?}", self.limit);
            sleep(POLL).await;
        }
    }

    fn begin(&mut self, phase: &'static str) {
        eprintln!("P31: {phase}");
        self.phase = phase;
        self.rows.push(format!("| P31 | **{phase}** | |"));
    }

    /// Records and prints a figure, and returns it as the text of a failure.
    fn figure(&mut self, what: &str, value: &str) -> String {
        self.rows.push(format!("| P31 | {what} | {value} |"));
        let line = format!("{}: {what}: {value}", self.phase);
        eprintln!("P31: {line}");
        line
    }
}

fn joined<T>(thread: ScopedJoinHandle<'_, T>) -> anyhow::Result<T> {
    thread.join().map_err(|_| anyhow!("a thread has panicked"))
}
