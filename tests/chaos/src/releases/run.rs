//! Runs all stacks side by side, and reports the violations.

use crate::data::docker_cluster::in_parallel;
use crate::releases::judge::{Violation, judge};
use crate::releases::plan::Step;
use crate::releases::site::Site;
use crate::releases::stack::Stack;
use crate::rng::SeededRng;
use anyhow::ensure;
use chrono::Utc;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Barrier;
use std::time::Instant;

/// Options of a run.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Determines the steps of each stack, but not their timing.
    pub seed: u64,
    /// Number of steps of all stacks together, after their first deployments.
    pub steps: usize,
    /// Number of stacks.
    pub stacks: usize,
}

#[derive(Debug, Default)]
struct Totals {
    requests: usize,
    migrations: usize,
    /// Number of steps with each violation.
    violations: BTreeMap<Violation, usize>,
}

/// Takes all steps, and prints each.
///
/// # Errors
/// A check has failed, or the cluster does not respond.
pub fn run(options: &Options) -> anyhow::Result<()> {
    let Options { seed, steps, stacks } = *options;
    println!("make releases SEED={seed} STEPS={steps} STACKS={stacks}");
    let site = Site::start(&weft_tests::weft_binary()?)?;
    let (totals, deployed) = (Mutex::new(Totals::default()), Barrier::new(stacks));
    let results = in_parallel(&Vec::from_iter(0..stacks), |&index| {
        let mut rng = SeededRng::new(seed).fork(index as u64);
        let stack = Stack::new(&site, index, rng.fork(1))
            .and_then(|mut stack| play(&site, &mut stack, 0, Step::GOOD, &totals).map(|()| stack));
        deployed.wait();
        let mut stack = stack?;
        for number in (index + 1..=steps).step_by(stacks) {
            let (planned, goes_back) = (Step::choose(&mut rng), rng.percent(50));
            let repair = if goes_back && stack.record.paused { Step::Rollback } else { Step::GOOD };
            let step = if stack.is_sound() { planned } else { repair };
            play(&site, &mut stack, number, step, &totals)?;
        }
        Ok(())
    });
    let Totals { requests, migrations, violations } = totals.into_inner();
    println!("{requests} requests, {migrations} migrations, steps with violations: {violations:?}");
    let result = results.into_iter().collect::<anyhow::Result<()>>();
    if result.is_err() || !violations.is_empty() {
        let logs = std::env::temp_dir().join(format!("weft-releases-{seed}"));
        site.nodes.keep_logs(&logs)?;
        println!("the daemons' logs are in {}", logs.display());
    }
    result?;
    ensure!(violations.is_empty(), "seed {seed} has violations");
    site.nodes.down()
}

fn play(
    site: &Site,
    stack: &mut Stack,
    number: usize,
    step: Step,
    totals: &Mutex<Totals>,
) -> anyhow::Result<()> {
    let (start, title) = (Instant::now(), format!("step {number}, {}", stack.name));
    let step = stack.take(step).inspect_err(|error| {
        println!("ERROR in {title}: {step:?}: {error:#}\n{}", stack.transcript);
    })?;
    let Stack { name, record, transcript, .. } = &*stack;
    let end = record.whole().map_or("mixed".to_owned(), |version| format!("v{version}"));
    let paused = if record.paused { ", paused" } else { "" };
    let killed = if record.leader_killed { ", leader killed" } else { "" };
    let (now, seconds) = (Utc::now().format("%T"), start.elapsed().as_secs());
    let line = format!("{now} {title}: {step:?} -> {end}{paused}{killed} ({seconds} s)");
    let violations = judge(record);
    if violations.is_empty() {
        println!("{line}");
    } else {
        let [history, tasks] = ["history", "ps"]
            .map(|command| site.nodes.weft(&format!("stack {command} {name}")).unwrap_or_default());
        println!(
            "\nVIOLATION {violations:?} {line}\ndeployed {:?}\nexpected one of {:?}, saw {:?}\n\
             {transcript}{history}{tasks}",
            record.releases, record.expected, record.end
        );
    }
    let mut totals = totals.lock();
    totals.requests += record.requests();
    totals.migrations += record.migrations().count();
    for violation in violations {
        *totals.violations.entry(violation).or_default() += 1;
    }
    Ok(())
}
