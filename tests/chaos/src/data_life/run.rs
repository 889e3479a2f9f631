//! Takes the steps of a seed, and reports the promises that they violate.

use crate::data_life::model::Violation;
use crate::data_life::observation::{VOLUMES, service_of};
use crate::data_life::session::Session;
use crate::data_life::step::{Situation, Step, draw};
use anyhow::{Context, bail, ensure};
use std::fs;
use std::path::PathBuf;

/// Number of lines of the journal that an error quotes.
const QUOTED: usize = 60;
/// Number of steps between two lines of progress.
pub(super) const PROGRESS: usize = 20;

/// Options of a run.
#[derive(Clone, Debug)]
pub struct Options {
    /// The binary under test.
    pub weft: PathBuf,
    /// Determines the steps, as far as the cluster places tasks and copies in the same way.
    pub seed: u64,
    /// Number of steps.
    pub steps: usize,
    /// Prints every violation, and fails only at the end.
    pub keep_going: bool,
    /// Directory for the journal and the logs of a run that fails.
    pub logs: PathBuf,
}

impl Options {
    /// The command that repeats the run.
    pub fn command(&self) -> String {
        format!("make data TRIAL=life SEED={} STEPS={}", self.seed, self.steps)
    }
}

/// Runs the test.
///
/// # Errors
/// A promise was violated, or the cluster could not be started or observed.
pub fn run(options: &Options) -> anyhow::Result<()> {
    let mut session = Session::start(&options.weft, options.seed)?;
    if let Err(error) = play(&mut session, options) {
        keep(&session, options).context("cannot keep the logs")?;
        let journal = session.journal[session.journal.len().saturating_sub(QUOTED)..].join("\n");
        let (logs, command) = (options.logs.display(), options.command());
        bail!(
            "{journal}\n{error:#}\nthe journal and the logs are in {logs}; to repeat it: {command}"
        );
    }
    Ok(session.machines.rig.down()?)
}

fn keep(session: &Session, options: &Options) -> anyhow::Result<()> {
    fs::create_dir_all(&options.logs)?;
    fs::write(options.logs.join("journal"), session.journal.join("\n"))?;
    session.machines.keep_logs(&options.logs)
}

fn play(session: &mut Session, options: &Options) -> anyhow::Result<()> {
    session.set_up()?;
    let (mut count, mut volume) = (0, VOLUMES[0]);
    for number in 1..=options.steps {
        // A fault needs several steps on the same data.
        if session.rng.percent(40) {
            volume = VOLUMES[session.rng.index(VOLUMES.len())];
        }
        let situation = Situation {
            volume,
            machine_is_off: session.machines.off.is_some(),
            task_waits: session.waiting_service().is_some(),
        };
        let step = draw(&mut session.rng, situation);
        session.journal.push(format!("step {number}: {step:?}"));
        let taken = take(session, step).and_then(|()| session.settle());
        let taken = taken.and_then(|()| go_on_writing(session));
        let found: Vec<Violation> = std::mem::take(&mut session.violations);
        for violation in &found {
            session.journal.push(violation.to_string());
            println!("step {number}, {step:?}: {violation}");
        }
        taken.with_context(|| format!("step {number}, {step:?}"))?;
        if !found.is_empty() {
            ensure!(options.keep_going, "step {number} has violated a promise");
            count += found.len();
            keep(session, options)?;
        }
        if number % PROGRESS == 0 {
            println!("{number} steps, {count} violations");
        }
    }
    ensure!(count == 0, "{count} violations in {} steps", options.steps);
    Ok(())
}

/// Programs write all the time, and above all when they find their volume empty.
fn go_on_writing(session: &mut Session) -> anyhow::Result<()> {
    let mut volumes = Vec::new();
    for volume in VOLUMES {
        let task = session.model.seen.task_with(volume);
        let is_empty = task.is_some_and(|task| task.volumes[volume].is_empty());
        volumes.extend(session.rng.percent(if is_empty { 80 } else { 30 }).then_some(volume));
    }
    session.write(&volumes)
}

fn take(session: &mut Session, step: Step) -> anyhow::Result<()> {
    let line = match step {
        Step::Promote(volume) => format!("volume promote {volume}"),
        Step::Move(volume) => format!("volume move {volume} {}", session.any_node()),
        Step::Restore(volume) => format!("volume restore {volume}"),
        Step::RestoreWithSiblings(volume) => {
            format!("volume restore {}", service_of(volume).1.join(" "))
        }
        Step::MakeDefault(target) => format!("backup target update {target} --default"),
        Step::ForgetMissing(target) => format!("backup target update {target} --forget-missing"),
        Step::Write(volume) => return session.write(&[volume]),
        Step::Backup(volume) => return session.back_up(volume),
        Step::BackUpState => return session.back_up_state(),
        Step::ChangeLabel(volume) => return session.change_label(volume),
        Step::UpdateStandby(volume) => return session.update_standby(volume),
        Step::RestoreEarlier(volume) => return session.restore_earlier(volume),
        Step::RestoreAsCopy(volume) => return session.restore_as_copy(volume),
        Step::Recreate(service) => return session.recreate(service),
        Step::UseEmpty(volume) => return session.use_empty(volume),
        Step::RemoveFormerBackup(volume) => return session.remove_former_backup(volume),
        Step::Verify(volume) => return session.verify(volume),
        Step::Reattach(target) => return session.reattach(target),
        Step::RefusedBackup(volume) => return session.back_up_in_vain(volume),
        Step::Unmount(target, volume) => return session.do_without(target, volume),
        Step::LoseSnapshots(volume) => return session.lose_snapshots(volume),
        Step::PowerCut(volume) => return session.cut_power(volume),
        Step::PowerOn => return session.power_on(),
        Step::RemoveNode => return session.remove_node(),
        Step::FollowAdvice => return session.follow_advice(),
        Step::Recover(recovery) => return session.recover(recovery),
        Step::Rehearse => return session.rehearse(),
    };
    session.insist(&line);
    Ok(())
}
