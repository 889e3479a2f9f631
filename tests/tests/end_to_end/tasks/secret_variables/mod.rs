//! Secret variables reach programs, and nobody else. The steps are the scripts of this directory.

mod laptop;
mod upgrade;

use crate::data::disasters::page::Section;
use crate::tasks::run::use_engine;
use anyhow::{Context, ensure};
use laptop::Laptop;
use weft_rig::{Host, Rig};
use weft_tests::applications::Images;
use weft_tests::{Cluster, Docker};

/// Debian's builds, with entrypoints like those of the official images.
const POSTGRES: (&str, &str) = ("postgres", "apps.test/postgres:1");
const REDIS: (&str, &str) = ("redis", "apps.test/redis:1");

/// The steps after the first deployment. The search comes last, since it covers the others' output.
const STEPS: [&str; 6] =
    ["exact_values", "changes", "mistakes", "single_service", "new_password", "search"];

type StartEngine = fn(&Rig, &Host) -> anyhow::Result<Docker>;

/// Starts a manager, and a worker that runs these images, so that values have to travel.
fn start_cluster(
    name: &str,
    start_engine: StartEngine,
    images: &[(&str, &str)],
) -> anyhow::Result<(Cluster, Docker)> {
    let cluster = Cluster::start(name, 1, 1)?.with_short_releases()?;
    let worker = cluster.node("n2")?;
    let engine = start_engine(&cluster.rig, worker)?;
    let built = Images::from_recipes(images.iter().map(|(recipe, _)| *recipe))?;
    built.load(images.iter().copied(), &engine)?;
    worker.stop_daemon()?;
    use_engine(&cluster, worker, &engine)?;
    cluster.wait("the worker to use its engine", || {
        let shown = cluster.query_json(&["node", "inspect", "n2"]).ok()?;
        let runtimes = shown[0]["description"]["runtimes"].as_array()?;
        runtimes.iter().any(|runtime| runtime == "container").then_some(())
    })?;
    Ok((cluster, engine))
}

fn passwords_reach_only_the_programs(name: &str, start_engine: StartEngine) -> anyhow::Result<()> {
    let guide = Section::read("secrets.md", "Changing a database's password")?;
    let [block] = guide.blocks()?;
    let procedure = block.strip_prefix("sh\n").context("the procedure is no script")?;

    let (cluster, engine) = start_cluster(name, start_engine, &[POSTGRES, REDIS])?;
    let laptop = Laptop::new(&cluster, &engine)?;
    laptop.add_user("sam", "--role operator --stack blog --allow image=apps.test/redis")?;
    laptop.tell("procedure.sh", procedure)?;
    laptop.run("deploy")?;
    // A failed step does not hide whether the later ones hold.
    let failures = STEPS.iter().filter_map(|step| laptop.run(step).err());
    let failures: Vec<String> = failures.map(|error| format!("{error:#}")).collect();
    ensure!(failures.is_empty(), "{}", failures.join("\n\n"));
    drop(engine);
    cluster.down()
}

#[test]
fn passwords_from_an_encrypted_file_reach_only_the_programs_on_docker() -> anyhow::Result<()> {
    passwords_reach_only_the_programs("vars", Docker::start)
}

#[test]
fn passwords_from_an_encrypted_file_reach_only_the_programs_on_podman() -> anyhow::Result<()> {
    passwords_reach_only_the_programs("pvars", Docker::start_podman)
}

#[test]
fn a_viewer_gets_no_plain_values_or_arguments_through_any_interface() -> anyhow::Result<()> {
    let (cluster, engine) = start_cluster("viewer", Docker::start, &[REDIS])?;
    let laptop = Laptop::new(&cluster, &engine)?;
    laptop.add_user("vera", "--role viewer")?;
    laptop.run("viewer")?;
    drop(engine);
    cluster.down()
}
