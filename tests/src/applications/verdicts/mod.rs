//! Deploys the good and bad releases of `tests/verdicts`, and judges Weft's verdicts as a visitor would.

mod disturbance;
mod meanwhile;
mod remote;
mod scheduled_job;
mod stack;
mod table;
mod trial;
mod visits;

pub use disturbance::Disturbance;

use super::run::{in_parallel, in_turns};
use super::site::{MANAGERS, Site};
use super::{Application, Images, Orchestrator};
use anyhow::ensure;
use disturbance::Disturbed;
use stack::{PORTS, Stack};
use std::fs;
use std::path::{Path, PathBuf};
use table::{Kind, Table};
use trial::Trial;

/// The first port of the first trial. The disturbances publish lower ones.
const FIRST_PORT: u16 = 10_000;

/// Tries the releases whose stacks have one of these names in theirs, or all, beside the
/// disturbances. Prints each outcome.
///
/// # Errors
/// A verdict is wrong, or the machines fail.
pub fn check_verdicts(
    weft: PathBuf,
    only: &[String],
    disturbances: &[Disturbance],
    together: usize,
    logs: &Path,
) -> anyhow::Result<()> {
    let table = Table::read()?;
    let applications = [Application::named("django")?];
    let machines = MANAGERS + usize::from(disturbances.contains(&Disturbance::NodeDown));
    let images = Images::build(&applications)?;
    let site =
        Site::start_machines(machines, &Orchestrator::Weft(weft), &images, &applications, None)?;
    let mut trials = all_trials(&table, &site)?;
    let is_chosen = |stack: &str| only.is_empty() || only.iter().any(|it| stack.contains(it));
    trials.retain(|trial| is_chosen(&trial.stack.name));
    ensure!(!trials.is_empty(), "no release has one of {only:?} in its name");

    fs::create_dir_all(logs)?;
    let disturbed = Disturbed::cause(&site, disturbances)?;
    let wrong = run(&trials, &site, together, logs)?;
    for kind in table.releases.keys() {
        let all = trials.iter().filter(|it| it.kind == *kind).count();
        println!(
            "{kind:?}: {} of {all} are right",
            all - wrong.iter().filter(|it| *it == kind).count()
        );
    }
    for node in site.nodes() {
        fs::write(logs.join(format!("daemon-{}.log", node.name())), node.log())?;
    }
    let lasted = disturbed.check(&site);
    site.down()?;
    ensure!(wrong.is_empty(), "{} are wrong: see {}", wrong.len(), logs.display());
    lasted
}

fn all_trials<'a>(table: &'a Table, site: &'a Site) -> anyhow::Result<Vec<Trial<'a>>> {
    let mut trials = Vec::new();
    for (&kind, releases) in &table.releases {
        for (name, release) in releases {
            for (has_visitors, suffix) in [(true, "busy"), (false, "quiet")] {
                if has_visitors && release.only_quiet {
                    continue;
                }
                let port = FIRST_PORT + PORTS * u16::try_from(trials.len())?;
                let stack = Stack { site, name: format!("{name}-{suffix}"), port };
                trials.push(Trial { stack, kind, release, has_visitors, table });
            }
        }
    }
    Ok(trials)
}

/// Returns the kinds of the trials whose verdicts are wrong.
fn run(trials: &[Trial], site: &Site, together: usize, logs: &Path) -> anyhow::Result<Vec<Kind>> {
    let (with_node_down, others): (Vec<_>, Vec<_>) =
        trials.iter().partition(|it| it.release.node_down);
    let mut wrong = in_turns(&others, together, |trial| trial.finish(&trial.begin(), logs))?;
    if !with_node_down.is_empty() {
        let begun = in_parallel(with_node_down, |trial| Ok((trial, trial.begin())))?;
        site.switch_off_last()?;
        wrong.extend(in_parallel(&begun, |(trial, begun)| trial.finish(begun, logs))?);
    }
    Ok(wrong.into_iter().flatten().collect())
}
