//! Checks the data of a stack of containers through releases that change its mounts and images,
//! rollbacks, reused names, restores of older states, and nodes that leave.
//!
//! Its database must keep its records and its version unless the user has forced something else, and
//! the services that share volumes must see each other's files.

mod machines;
mod stack;
mod steps;
mod user;

use crate::data_life::Options;
use crate::data_life::releases::user::User;
use crate::rng::SeededRng;
use anyhow::ensure;
use std::fs;

/// Runs the test. With `keep_going`, a new cluster takes the steps after a violation.
///
/// # Errors
/// A promise was violated, or the cluster could not be started.
pub fn run(options: &Options) -> anyhow::Result<()> {
    let (mut rng, mut violations) = (SeededRng::new(options.seed), 0);
    let mut numbers = 1..=options.steps;
    while !numbers.is_empty() && (violations == 0 || options.keep_going) {
        let mut user = User::start(&options.weft, &mut rng)?;
        for number in numbers.by_ref() {
            let step = user.draw();
            user.journal.push(format!("step {number}: {step:?}"));
            let taken = user.take(step);
            for text in
                user.violations.drain(..).chain(taken.as_ref().err().map(|it| format!("{it:#}")))
            {
                let logs = options.logs.join(format!("step-{number}"));
                println!("step {number}, {step:?}: {text}\n    see {}", logs.display());
                violations += 1;
                fs::create_dir_all(&logs)?;
                fs::write(logs.join("journal"), user.journal.join("\n"))?;
                for host in user.machines.rig.hosts() {
                    fs::write(logs.join(format!("{}.log", host.name())), host.log())?;
                }
            }
            if number % super::run::PROGRESS == 0 {
                println!("{number} steps of releases, {violations} violations");
            }
            if taken.is_err() || violations > 0 && !options.keep_going {
                break;
            }
        }
        user.machines.down()?;
    }
    ensure!(violations == 0, "{violations} violations; to repeat them: {}", options.command());
    Ok(())
}
