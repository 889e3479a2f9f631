//! No fault in any phase of a job loses an acknowledged write, or leaves a torn copy.

use super::rounds::{Fault, Job, Role, Round, Trial};
use anyhow::{Context, ensure};
use std::hash::{DefaultHasher, Hash, Hasher};
use weft_tests::Cluster;

/// How often a job is run to see it in a phase.
const ATTEMPTS: usize = 3;

const JOBS: [Job; 5] = [Job::Move, Job::Standby, Job::Promote, Job::Backup, Job::Restore];
const FAULTS: [Fault; 8] = [
    Fault::Cancel,
    Fault::KillDaemon(Role::Source),
    Fault::KillDaemon(Role::Target),
    Fault::KillDaemon(Role::Leader),
    Fault::PowerCut(Role::Source),
    Fault::PowerCut(Role::Target),
    Fault::Outage(Role::Source),
    Fault::Outage(Role::Target),
];

/// Plays the rounds one after the other on the same data, and prints a line for each.
fn play(name: &str, managers: usize, rounds: &[Round]) -> anyhow::Result<()> {
    let cluster = Cluster::start(name, managers, 2)?;
    let mut trial = Trial::start(&cluster)?;
    let mut missed = 0;
    for (number, round) in (1..).zip(rounds) {
        let Round { job, phase, fault } = round;
        let title = format!("round {number} of {}: {job:?}, {phase}, {fault:?}", rounds.len());
        let outcome = (0..ATTEMPTS).find_map(|_| trial.play(*round).transpose()).transpose();
        let outcome = outcome.with_context(|| format!("{title}\n{}", cluster.rig.log_tails()))?;
        println!("{title}: {}", outcome.as_deref().unwrap_or("NO FAULT: the phase was not seen"));
        missed += usize::from(outcome.is_none());
    }
    ensure!(missed * 2 <= rounds.len(), "{missed} rounds had no fault");
    drop(trial);
    cluster.down()
}

#[test]
fn jobs_that_are_hit_by_faults_lose_no_write_and_tear_no_copy() -> anyhow::Result<()> {
    let rounds = [
        (Job::Move, "stopping", Fault::PowerCut(Role::Source)),
        (Job::Standby, "copying", Fault::KillDaemon(Role::Target)),
        (Job::Promote, "switching", Fault::Cancel),
        (Job::Backup, "copying", Fault::KillDaemon(Role::Leader)),
    ];
    play("vfaults", 1, &rounds.map(|(job, phase, fault)| Round { job, phase, fault }))
}

#[expect(clippy::disallowed_methods, reason = "tests have no command line of their own")]
fn setting(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|text| !text.is_empty())
}

fn number_from_env(name: &str) -> anyhow::Result<Option<usize>> {
    setting(name)
        .map(|text| text.parse().with_context(|| format!("{name} is not a number")))
        .transpose()
}

/// With `WEFT_MACHINES=guests`, a power cut loses what was not synced.
#[test]
#[ignore = "takes long: SEED shuffles the rounds; ROUNDS and ONLY=Move,PowerCut choose some"]
fn every_fault_in_every_phase() -> anyhow::Result<()> {
    let mut rounds = Vec::new();
    for job in JOBS {
        for &phase in job.phases() {
            rounds.extend(FAULTS.map(|fault| Round { job, phase, fault }));
        }
    }
    if let Some(seed) = number_from_env("SEED")? {
        rounds.sort_by_cached_key(|round| {
            let mut hasher = DefaultHasher::new();
            (seed, round).hash(&mut hasher);
            hasher.finish()
        });
    }
    let only = setting("ONLY").unwrap_or_default();
    rounds.retain(|round| only.split(',').all(|word| format!("{round:?}").contains(word)));
    rounds.truncate(number_from_env("ROUNDS")?.unwrap_or(usize::MAX));
    // Five guests are too many for a small machine.
    let managers = if setting("WEFT_MACHINES").as_deref() == Some("guests") { 1 } else { 3 };
    play("vphases", managers, &rounds)
}
