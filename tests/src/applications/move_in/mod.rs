//! Moves running applications from Docker Compose to Weft while a client writes, and judges the move
//! by what that client can read afterwards.

mod kills;
mod project;
mod records;

use super::run::in_parallel;
use super::site::Site;
use super::{Application, Images, Orchestrator};
use anyhow::{Context, bail, ensure};
use project::{Project, Tools, VARIANTS, Variant};
use std::fs::{self, File};
use std::path::Path;
use std::str::FromStr;
use std::time::{Duration, Instant};

/// A move may pause an application for this much longer than its restart under Compose does.
const PAUSE_MARGIN: Duration = Duration::from_secs(10);

/// What happens to a move.
#[derive(Clone, Copy, Debug)]
pub enum Scenario {
    /// Its pause is measured. Then the machine loses power.
    Reboot,
    /// The command is killed at each step, and repeated.
    Kills,
    /// The release fails after the stack has accepted writes. A second move succeeds.
    Failure,
}

impl Scenario {
    fn name(self) -> &'static str {
        match self {
            Scenario::Reboot => "reboot",
            Scenario::Kills => "kills",
            Scenario::Failure => "failure",
        }
    }
}

impl FromStr for Scenario {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let all = [Scenario::Reboot, Scenario::Kills, Scenario::Failure];
        all.into_iter().find(|it| it.name() == text).context("expected reboot, kills or failure")
    }
}

/// The programs of a move.
#[derive(Debug)]
pub struct MoveIn<'a> {
    /// The program `weft`.
    pub weft: &'a Path,
    /// The program `docker-compose`.
    pub compose: &'a Path,
    /// Directory for the output of commands, and for logs.
    pub logs: &'a Path,
}

impl MoveIn<'_> {
    /// Takes these applications, or all three, through each scenario on a new machine.
    ///
    /// # Errors
    /// A record is lost, a pause is too long, or the machine fails.
    pub fn check(&self, only: &[String], scenarios: &[Scenario]) -> anyhow::Result<()> {
        let variants = choose(only)?;
        let applications: Vec<Application> =
            variants.iter().map(|it| Application::named(it.name)).collect::<Result<_, _>>()?;
        let images = Images::build(&applications)?;
        let tools = Tools { weft: self.weft, compose: self.compose, images: &images };
        fs::create_dir_all(self.logs)?;
        let mut failed = Vec::new();
        for &scenario in scenarios {
            let (name, start) = (scenario.name(), Instant::now());
            match self.run(scenario, tools, &variants, &applications) {
                Ok(()) => println!("{name}: ok after {} s", start.elapsed().as_secs()),
                Err(error) => {
                    println!("{name}: FAILED: {error:#}");
                    failed.push(name);
                }
            }
        }
        ensure!(failed.is_empty(), "{} failed: see {}", failed.join(", "), self.logs.display());
        Ok(())
    }

    fn run(
        &self,
        scenario: Scenario,
        tools: Tools<'_>,
        variants: &[&Variant],
        applications: &[Application],
    ) -> anyhow::Result<()> {
        let log = |name: &str| self.logs.join(format!("{}-{name}.log", scenario.name()));
        let mut projects = Vec::new();
        for (&variant, application) in variants.iter().zip(applications) {
            projects.push(Project::new(
                tools,
                variant,
                application,
                File::create(log(variant.name))?,
            ));
        }
        let weft = Orchestrator::Weft(self.weft.to_owned());
        let mut site = Site::start_machines(1, &weft, tools.images, applications, None)?;
        let played = play(scenario, &mut site, &mut projects);
        for node in site.nodes() {
            fs::write(log("daemon"), node.log())?;
        }
        if played.is_err() {
            projects.iter().try_for_each(|project| project.note_state(&site))?;
        }
        played?;
        site.down()
    }
}

fn choose(only: &[String]) -> anyhow::Result<Vec<&'static Variant>> {
    let is_unknown = |name: &&String| VARIANTS.iter().all(|it| it.name != name.as_str());
    if let Some(name) = only.iter().find(is_unknown) {
        let known = Vec::from_iter(VARIANTS.iter().map(|it| it.name)).join(", ");
        bail!("{name} is not among the applications that are moved: choose from {known}");
    }
    let is_chosen = |it: &&Variant| only.is_empty() || only.iter().any(|name| name == it.name);
    Ok(VARIANTS.iter().filter(is_chosen).collect())
}

fn play(scenario: Scenario, site: &mut Site, projects: &mut [Project<'_>]) -> anyhow::Result<()> {
    each(projects, "the start under Compose", |project| project.start_under_compose(site))?;
    let mut too_slow = Vec::new();
    match scenario {
        Scenario::Reboot => {
            // One at a time, so that none lengthens the pause of another.
            for project in projects.iter_mut() {
                let name = project.name();
                if !moves_in_time(project, site).context(name)? {
                    too_slow.push(name);
                }
            }
            site.cut_power()?;
            each(projects, "after the reboot", |project| {
                project.check(site)?;
                project.check_compose_is_stopped(site)
            })?;
        }
        Scenario::Kills => each(projects, "the move with kills", |project| {
            let count = project.move_in_with_kills(site)?;
            println!("{}: the move was killed {count} times", project.name());
            Ok(())
        })?,
        Scenario::Failure => {
            each(projects, "the failing move", |project| project.fail_to_move_in(site))?;
            each(projects, "the second move", |project| project.move_in(site).map(drop))?;
        }
    }
    each(projects, "the removal of the old project", |project| project.clean_up(site))?;
    for project in projects.iter() {
        println!("{}: all {} records are there", project.name(), project.records.count());
    }
    ensure!(too_slow.is_empty(), "the move pauses {} for too long", too_slow.join(", "));
    Ok(())
}

fn moves_in_time(project: &mut Project<'_>, site: &Site) -> anyhow::Result<bool> {
    let own = project.restart_under_compose(site).context("the restart under Compose")?;
    let pause = project.move_in(site).context("the move")?;
    println!("{}: the move pauses it for {pause:.1?}, its restart for {own:.1?}", project.name());
    Ok(pause <= own + PAUSE_MARGIN)
}

/// Takes a step with all projects at once.
fn each<'a>(
    projects: &mut [Project<'a>],
    title: &str,
    step: impl Fn(&mut Project<'a>) -> anyhow::Result<()> + Sync,
) -> anyhow::Result<()> {
    in_parallel(projects, |project| {
        let name = project.name();
        step(project).with_context(|| format!("{name}: {title}"))
    })?;
    Ok(())
}
