//! Runs a random history of steps, and checks the promises about data after each:
//! `make data TRIAL=model`.

use crate::data::generator;
use crate::data::model::State;
use crate::data::session::Session;
use crate::data::violation::Violation;
use anyhow::{Context, bail, ensure};
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Time between two lines of progress.
const PROGRESS: Duration = Duration::from_secs(30);

/// Options of a run.
#[derive(Clone, Debug)]
pub struct Options {
    /// The binary under test.
    pub weft: PathBuf,
    /// Determines the steps.
    pub seed: u64,
    /// Minimum number of steps.
    pub steps: usize,
    /// Number of services that take their steps at the same time.
    pub services: u32,
    /// Time that the cluster has to settle after a round.
    pub timeout: Duration,
    /// Replaces a service that has violated a promise, and fails only at the end.
    pub keep_going: bool,
    /// Directory for the history and the logs of a run that fails.
    pub logs: PathBuf,
}

impl Options {
    /// The command that repeats the run.
    pub fn command(&self) -> String {
        let Options { seed, steps, services, .. } = self;
        format!("make data TRIAL=model SEED={seed} STEPS={steps} SERVICES={services}")
    }
}

/// Runs the test, and returns the number of steps that it took.
///
/// # Errors
/// A promise was violated, or the cluster could not be started or observed.
pub fn run(options: &Options) -> anyhow::Result<usize> {
    let mut session = Session::start("data", &options.weft, options.services, options.timeout)?;
    if let Err(error) = play(&mut session, options) {
        session.keep(&options.logs).context("cannot keep the logs")?;
        let (logs, command) = (options.logs.display(), options.command());
        bail!("{error:#}\nthe history and the logs are in {logs}; to repeat it: {command}");
    }
    let steps = session.history.len();
    session.cluster.down()?;
    Ok(steps)
}

fn play(session: &mut Session, options: &Options) -> anyhow::Result<()> {
    let (started, mut reported) = (Instant::now(), Instant::now());
    let mut violations = 0;
    while session.history.len() < options.steps {
        let node_step = generator::node_step(options.seed, &session.model.round);
        let mut found = session.play(node_step, |service, round, seen| {
            Some(generator::step(options.seed, service, round, seen))
        })?;
        loop {
            violations += found.len();
            found.iter().try_for_each(|violation| handle(session, violation, options))?;
            found = session.settle()?;
            if found.is_empty() {
                break;
            }
        }
        if reported.elapsed() >= PROGRESS {
            reported = Instant::now();
            let (steps, rounds) = (session.history.len(), session.model.round.number);
            let seconds = started.elapsed().as_secs();
            println!("{seconds} s: {steps} steps in {rounds} rounds, {violations} violations");
        }
    }
    ensure!(violations == 0, "{violations} violations in {} steps", session.history.len());
    Ok(())
}

/// Fails with a report, or prints it and replaces the service.
fn handle(session: &mut Session, violation: &Violation, options: &Options) -> anyhow::Result<()> {
    let report = session.report(violation);
    let Some(id) = violation.service.filter(|_| options.keep_going) else { bail!(report) };
    println!("{report}\n");
    session.keep(&options.logs)?;
    if let Some(old) = session.model.replace(id).filter(|old| old.state != State::Absent) {
        // It does not exist if its creation was what failed.
        let _missing = session.cluster.weft(&format!("service rm -d {}", old.name()));
    }
    Ok(())
}
