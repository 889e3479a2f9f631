//! Runs the faults of a seed, and the checks during and after each.

use crate::history::Recorder;
use crate::load::{Load, LoadOptions};
use crate::rng::SeededRng;
use crate::run::{check_history, check_logs, read_everything};
use crate::sick::checks::{self, NEW, TIED, WEB};
use crate::sick::faults::Fault;
use crate::sick::patroni::Patroni;
use crate::sick::plan::{Sickness, Step, Victim, steps};
use crate::sick::redis;
use crate::sick::site::{MANAGERS, NODES, Site, eventually, weft};
use anyhow::{Context, ensure};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, thread};
use tokio::runtime::Runtime;
use weft_rig::Host;

/// A light load on the managers, whose history must be linearizable.
const LOAD: LoadOptions = LoadOptions { clients: 1, keys: 4, pause: 1000, reads: 50 };

/// Parameters of a run.
#[derive(Clone, Debug)]
pub struct Options {
    /// Random seed.
    pub seed: u64,
    /// Kinds of faults.
    pub sicknesses: Vec<Sickness>,
    /// Number of faults, unless `limit` ends the run earlier.
    pub faults: usize,
    /// Time limit for injecting faults.
    pub limit: Option<Duration>,
    /// Also runs PostgreSQL under Patroni, and Redis Cluster.
    pub databases: bool,
    /// Goes on after a violation, if the cluster recovers.
    pub keep_going: bool,
}

/// Runs the test, and prints a line for each fault.
///
/// # Errors
/// A check failed. The message says where the logs are.
pub fn run(options: &Options) -> anyhow::Result<()> {
    let binary = weft_tests::weft_binary()?;
    let target = weft_tests::built("weft")?.ancestors().nth(2).map(PathBuf::from);
    let logs = target.context("no target directory")?.join(format!("chaos/sick-{}", options.seed));
    let mut site = Site::start(&binary, options.databases)?;
    if let Err(error) = deploy_and_run(&mut site, options, &logs) {
        site.keep_logs(&logs)?;
        return Err(error.context(format!(
            "seed {}; the logs are in {}",
            options.seed,
            logs.display()
        )));
    }
    site.cluster.down()
}

fn deploy_and_run(site: &mut Site, options: &Options, logs: &Path) -> anyhow::Result<()> {
    for service in [WEB, TIED] {
        service.create(site.manager_except(&[])?)?;
        eventually(|| Ok(()), || service.is_served(site, &[]))?;
    }
    let patroni =
        options.databases.then(|| redis::deploy(site).and_then(|()| Patroni::deploy(site)));
    let patroni = patroni.transpose()?;
    site.take_snapshots()?;

    let (runtime, recorder) = (Runtime::new()?, Recorder::default());
    let sockets = Vec::from_iter(site.cluster.managers.iter().map(Host::socket));
    let load =
        runtime.block_on(Load::start(&sockets, LOAD, &SeededRng::new(options.seed), &recorder))?;
    thread::scope(|scope| {
        let writer = patroni.as_ref().map(|it| scope.spawn(|| it.write()));
        let result = Trial { site, patroni: patroni.as_ref(), logs }.run(options);
        patroni.iter().for_each(Patroni::stop);
        writer.map_or(Ok(()), |it| it.join().ok().context("the writer panicked")?).and(result)
    })?;
    runtime.block_on(load.stop());
    runtime.block_on(read_everything(&sockets, LOAD.keys, &recorder))?;
    check_history(&recorder.operations())?;
    println!(
        "the history of {} calls to the managers is linearizable",
        recorder.operations().len()
    );
    check_logs(&Vec::from_iter(site.cluster.nodes().cloned()))
}

struct Trial<'a> {
    site: &'a mut Site,
    patroni: Option<&'a Patroni>,
    logs: &'a Path,
}

impl Trial<'_> {
    fn run(&mut self, options: &Options) -> anyhow::Result<()> {
        self.wait_for_recovery()?;
        let (start, mut violations) = (Instant::now(), 0);
        let has_time = |_: &Step| options.limit.is_none_or(|limit| start.elapsed() < limit);
        let steps = steps(options.seed, &options.sicknesses).take(options.faults);
        for (number, step) in (1..).zip(steps.take_while(has_time)) {
            print!("{number:>3} at {:>4} s: ", start.elapsed().as_secs());
            if let Err(violation) = self.step(step, number)? {
                println!("    VIOLATION: {violation:#}");
                violations += 1;
                ensure!(options.keep_going, "fault {number}: {violation:#}");
            }
        }
        ensure!(violations == 0, "{violations} faults had violations");
        Ok(())
    }

    /// Injects one fault and heals it. The inner error is a violation, after which the cluster recovered.
    fn step(&mut self, mut step: Step, number: u32) -> anyhow::Result<anyhow::Result<()>> {
        let victim = match step.victim {
            Victim::Leader => self.site.index_of(self.site.cluster.leader()?.name())?,
            Victim::Primary if self.patroni.is_some() => Patroni::primary(self.site)?,
            Victim::Primary | Victim::Random => step.rng.index(NODES),
        };
        let before = self.site.containers()?;
        let fault = Fault::inject(self.site, step.sickness, victim, &mut step.rng)?;
        let (site, sick, start) = (&*self.site, fault.sick.clone(), Instant::now());
        let now = chrono::Utc::now().format("%T");
        println!(
            "{} of n{} ({:?}) {} [{now}]",
            step.sickness,
            victim + 1,
            step.victim,
            fault.detail
        );
        let served = if sick.len() < NODES { self.endure(&step, victim, &sick) } else { Ok(()) };
        if served.is_err() {
            self.save_status(&sick, &format!("{number}-during"))?;
        }
        let lasted = start.elapsed();
        fault.heal(site, victim)?;
        let recovered = self.recover(&step, victim, &before);
        if recovered.is_err() {
            self.save_status(&sick, &format!("{number}-after"))?;
        }
        let databases =
            recovered.with_context(|| format!("fault {number} (during it: {served:?})"))?;
        let back = start.elapsed() - lasted;
        println!(
            "    for {} s; all was well {} s later{databases}",
            lasted.as_secs(),
            back.as_secs()
        );
        let after = site.containers()?;
        Ok(served
            .and_then(|()| checks::nothing_was_stopped((&before, &after), step.sickness, &sick)))
    }

    /// Checks that the healthy nodes serve, and take a deployment, while a fault lasts.
    fn endure(&self, step: &Step, victim: usize, sick: &[usize]) -> anyhow::Result<()> {
        let (site, start) = (&*self.site, Instant::now());
        let unharmed = || checks::nothing_is_worse(site, step.sickness, sick);
        eventually(unharmed, || NEW.create(site.manager_except(sick)?))?;
        eventually(unharmed, || {
            ensure!(start.elapsed() >= step.time, "the fault lasts");
            let tied = step.sickness.spares_tasks().then_some(TIED);
            [WEB, NEW].into_iter().chain(tied).try_for_each(|it| it.is_served(site, sick))?;
            step.sickness.condition().map_or(Ok(()), |it| checks::is_shown(site, victim, it))
        })
    }

    /// Waits until everything is as before a fault. Returns a remark on the databases.
    fn recover(
        &self,
        step: &Step,
        victim: usize,
        before: &checks::Containers,
    ) -> anyhow::Result<String> {
        let site = &*self.site;
        let supervise = || site.nodes.iter().try_for_each(|it| it.supervise().map(drop));
        if step.sickness == Sickness::OldState && victim < MANAGERS {
            eventually(supervise, || checks::is_shown(site, victim, "manager-unreachable"))?;
            // Its log is gone for good. This is the remedy that `weft node ls` gives.
            for verb in ["demote", "promote"] {
                let line = format!("node {verb} {}", site.nodes[victim].name());
                eventually(supervise, || weft(site.manager_except(&[victim])?, &line))?;
            }
        }
        if step.sickness == Sickness::FailingStarts {
            // Only a start shows that it is mended.
            let (manager, node) = (site.manager_except(&[])?, site.nodes[victim].name());
            let on_it = format!("--constraint-add node.hostname=={node}");
            weft(manager, &format!("service update -d --replicas 1 {on_it} {}", NEW.name))?;
        }
        eventually(supervise, || checks::all_are_healthy(site))?;
        eventually(supervise, || {
            let manager = site.manager_except(&[])?;
            if weft(manager, &format!("service inspect {}", NEW.name)).is_ok() {
                weft(manager, &format!("service rm -d {}", NEW.name))?;
            }
            checks::same_slots(before, &site.containers()?)
        })?;
        let databases = self.wait_for_recovery()?;
        if step.sickness == Sickness::Blackout {
            // A copy whose certificate has expired and was renewed needs a token, by design.
            site.take_snapshots()?;
        }
        Ok(databases)
    }

    fn wait_for_recovery(&self) -> anyhow::Result<String> {
        for service in [WEB, TIED] {
            eventually(|| Ok(()), || service.is_served(self.site, &[]))?;
        }
        let Some(patroni) = self.patroni else { return Ok(String::new()) };
        let rows = patroni.rows();
        eventually(|| Ok(()), || redis::has_recovered(self.site))?;
        let timeline = eventually(|| Ok(()), || patroni.has_recovered(rows))?;
        let (rows, lost) = (patroni.rows(), eventually(|| Ok(()), || patroni.lost_rows())?);
        ensure!(lost == 0, "{lost} of {rows} acknowledged rows are lost");
        Ok(format!("; all {rows} acknowledged rows, after {} failovers", timeline - 1))
    }

    fn save_status(&self, sick: &[usize], name: &str) -> anyhow::Result<()> {
        let manager = self.site.manager_except(sick).unwrap_or(&self.site.nodes[0].host);
        let services = [WEB.name, NEW.name, TIED.name, "redis", "pg_etcd", "pg_db", "pg_primary"];
        let lines =
            ["node ls".to_owned()].into_iter().chain(services.map(|it| format!("service ps {it}")));
        let show =
            |line: String| weft(manager, &line).unwrap_or_else(|error| format!("{error:#}\n"));
        fs::create_dir_all(self.logs)?;
        Ok(fs::write(self.logs.join(format!("{name}.txt")), String::from_iter(lines.map(show)))?)
    }
}
