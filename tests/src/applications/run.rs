//! Takes applications through the steps.

use super::client::Client;
use super::faults::{Fault, RECOVERY_TIMEOUT};
use super::outcome::Step;
use super::site::Site;
use super::{Application, Images, Orchestrator, Outcome};
use anyhow::anyhow;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::num::NonZeroUsize;
use std::path::Path;
use std::sync::Mutex;
use std::thread::ScopedJoinHandle;
use std::time::{Duration, Instant};
use std::{fs, thread};

/// How applications are run.
#[derive(Debug)]
pub struct Run<'a> {
    /// Their images.
    pub images: &'a Images,
    /// How many run at a time. They share a set of machines, unless `cpus` is set.
    pub together: NonZeroUsize,
    /// Processor time for all containers of one application. The run then ends after the release.
    pub cpus: Option<f64>,
    /// How long each may take to work after a step.
    pub timeout: Duration,
    /// Whether to end after the release, which Weft then monitors for only a second.
    pub quick: bool,
    /// Directory for the output of deployments, and for logs.
    pub logs: &'a Path,
}

impl Run<'_> {
    /// Returns the outcome of each application.
    ///
    /// # Errors
    /// The machines fail. The failure of an application is an outcome.
    pub fn outcomes(
        &self,
        orchestrator: &Orchestrator,
        applications: &[Application],
    ) -> anyhow::Result<Vec<Outcome>> {
        fs::create_dir_all(self.logs)?;
        let (size, sites) = match self.cpus {
            Some(_) => (1, self.together.get()),
            None => (self.together.get(), 1),
        };
        let groups = Vec::from_iter(applications.chunks(size));
        Ok(in_turns(&groups, sites, |group| self.run_group(orchestrator, group))?.concat())
    }

    /// Returns the steps that are taken.
    pub(super) fn steps(&self) -> &'static [Step] {
        if self.quick || self.cpus.is_some() { &[Step::Deploy, Step::Release] } else { &Step::ALL }
    }

    /// Checks whether shared networks get their faults, which come after all other steps.
    pub(super) fn has_faults(&self) -> bool {
        self.steps() == Step::ALL
    }

    fn run_group(
        &self,
        orchestrator: &Orchestrator,
        group: &[Application],
    ) -> anyhow::Result<Vec<Outcome>> {
        let mut site = Site::start(orchestrator, self.images, group, self.cpus)?;
        if let Some(manager) = site.nodes().first().filter(|_| self.quick) {
            manager.weft_ok(&["cluster", "update", "--release-monitor", "1s"])?;
        }
        let taken = self.take_steps(&mut site, group);
        for node in site.nodes() {
            let file = format!("daemon-{}-with-{}.log", node.name(), group[0].name);
            fs::write(self.logs.join(file), node.log())?;
        }
        let outcomes = taken?;
        site.down()?;
        Ok(outcomes)
    }

    fn take_steps(&self, site: &mut Site, group: &[Application]) -> anyhow::Result<Vec<Outcome>> {
        let mut outcomes = vec![Outcome::default(); group.len()];
        for &step in self.steps() {
            match step {
                Step::Deploy | Step::Release | Step::Faults => {}
                Step::RestartDaemons => site.restart_daemons()?,
                Step::RestartEngines => site.restart_engines()?,
                Step::PowerCut => site.cut_power()?,
            }
            let working = group.iter().zip(&mut outcomes).filter(|(_, outcome)| outcome.passed());
            in_parallel(working, |(application, outcome)| {
                let (images, timeout) = (self.images, self.timeout);
                let client = Client { site, images, application, timeout };
                self.record((step, step.name()), &client, outcome, |outcome, log| {
                    take(step, &client, outcome, log)
                })
            })?;
        }
        if self.has_faults() && !site.nodes().is_empty() {
            self.cause_faults(site, group, &mut outcomes)?;
        }
        Ok(outcomes)
    }

    fn cause_faults(
        &self,
        site: &Site,
        group: &[Application],
        outcomes: &mut [Outcome],
    ) -> anyhow::Result<()> {
        let mut keys = Vec::from(Step::ALL.map(Step::name));
        for fault in Fault::ALL {
            keys.push(fault.name());
            let working: Vec<_> = group
                .iter()
                .zip(&mut *outcomes)
                .filter(|(_, outcome)| outcome.passed())
                .filter_map(|(it, outcome)| {
                    Some((it, it.settings.shared_network.as_ref()?, outcome))
                })
                .collect();
            if working.is_empty() {
                break;
            }
            let cause = || {
                in_parallel(working, |(application, shared, outcome)| {
                    let client = Client {
                        site,
                        images: self.images,
                        application,
                        timeout: RECOVERY_TIMEOUT,
                    };
                    let step = (Step::Faults, fault.name());
                    self.record(step, &client, outcome, |outcome, mut log| {
                        writeln!(log, "{}", fault.cause(&client, shared)?)?;
                        client.check_records(&keys)?;
                        outcome.survived_faults = true;
                        Ok(())
                    })
                })
            };
            if fault == Fault::KillOwnerWithoutQuorum {
                site.without_quorum(cause)?;
            } else {
                cause()?;
            }
        }
        Ok(())
    }

    /// Takes a step and logs it. An application that fails is removed, so it cannot slow the others.
    fn record(
        &self,
        (step, title): (Step, &str),
        client: &Client,
        outcome: &mut Outcome,
        take: impl FnOnce(&mut Outcome, &File) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let (side, name) = (client.site.orchestrator.name(), &client.application.name);
        let path = self.logs.join(format!("{name}-{side}.log"));
        let log = if step == Step::Deploy {
            File::create(&path)?
        } else {
            File::options().append(true).open(&path)?
        };
        let (title, start) = (format!("{side}: {name}: {title}"), Instant::now());
        writeln!(&log, "== {title}")?;
        match take(outcome, &log) {
            Ok(()) => eprintln!("{title}: ok after {} s", start.elapsed().as_secs()),
            Err(error) => {
                writeln!(&log, "{error:#}\n\n{}", client.site.remove(client.application))?;
                eprintln!("{title}: FAILED, see {}", path.display());
                outcome.failure = Some((step, format!("{error:#}")));
            }
        }
        Ok(())
    }
}

fn take(step: Step, client: &Client, outcome: &mut Outcome, mut log: &File) -> anyhow::Result<()> {
    let Client { site, application, .. } = client;
    match step {
        Step::Deploy => {
            let output = site.install(application)?;
            writeln!(log, "{output}")?;
            let difference = application.settings.difference.as_ref();
            outcome.difference_named = difference.is_some_and(|text| output.contains(text));
            client.check(step)
        }
        Step::Release => thread::scope(|scope| {
            let release = scope.spawn(move || {
                writeln!(log, "{}", site.deploy_with(application, &application.release())?)?;
                client.check(step)
            });
            outcome.downtime = client.downtime(|| release.is_finished());
            writeln!(log, "requests failed for {:.1?}", outcome.downtime)?;
            join(release)
        }),
        Step::RestartDaemons => client.check(step),
        Step::Faults => Ok(()),
        Step::RestartEngines | Step::PowerCut => {
            site.start_joiners(application)?;
            client.check(step)
        }
    }
}

/// Works on so many items `at_once`, and returns the results in their order.
pub(super) fn in_turns<I: Sync, T: Send>(
    items: &[I],
    at_once: usize,
    work: impl Fn(&I) -> anyhow::Result<T> + Sync,
) -> anyhow::Result<Vec<T>> {
    let waiting = Mutex::new(items.iter().enumerate());
    let done = in_parallel(0..at_once, |_| {
        std::iter::from_fn(|| waiting.lock().ok()?.next())
            .map(|(at, item)| Ok((at, work(item)?)))
            .collect::<anyhow::Result<Vec<_>>>()
    })?;
    Ok(done.into_iter().flatten().collect::<BTreeMap<_, _>>().into_values().collect())
}

/// Works on all items at once, and returns the results in their order.
pub(super) fn in_parallel<I: Send, T: Send>(
    items: impl IntoIterator<Item = I>,
    work: impl Fn(I) -> anyhow::Result<T> + Sync,
) -> anyhow::Result<Vec<T>> {
    thread::scope(|scope| {
        let threads: Vec<_> = items.into_iter().map(|item| scope.spawn(|| work(item))).collect();
        threads.into_iter().map(join).collect()
    })
}

pub(super) fn join<T>(thread: ScopedJoinHandle<anyhow::Result<T>>) -> anyhow::Result<T> {
    thread.join().unwrap_or_else(|_| Err(anyhow!("a thread panicked")))
}
