//! Tools stop the container of a task and start it again, as volume backups do.

use super::World;
use anyhow::{Context, ensure};
use std::fs;
use weft_tests::weft_binary;

/// Appends a row to its volume ten times a second, and exits with 0 when it is stopped.
const WRITER: &str = "trap 'exit 0' TERM\ntrap : HUP\n\
                      while :; do echo row >> /data/rows; sleep 0.1; done\n";

/// What `restart: unless-stopped` and `restart: on-failure` become.
const STOPPED: [&str; 2] = ["any", "on-failure"];

impl World {
    /// Creates a service that is named after its restart condition, and returns its container.
    fn create_writer(&self, condition: &str) -> anyhow::Result<String> {
        self.docker(&format!(
            "service create -d --no-resolve-image --name {condition} --restart-condition {condition} \
             --restart-delay 100ms --mount type=volume,src={condition},dst=/data writer:1 sh /write"
        ))?;
        self.wait_for_rows(condition, 1)?;
        self.cluster.wait_running(condition, 1)?;
        self.container(condition)
    }

    fn rows(&self, service: &str) -> usize {
        let file = self.engine.volumes_dir().join(service).join("_data/rows");
        fs::read_to_string(file).unwrap_or_default().lines().count()
    }

    fn wait_for_rows(&self, service: &str, more: usize) -> anyhow::Result<()> {
        let wanted = self.rows(service) + more;
        let what = format!("{more} more rows of {service}");
        self.cluster.wait(&what, || (self.rows(service) >= wanted).then_some(()))
    }

    /// Waits until `weft service ps` names a stop as the reason for the state of a task, or no longer does.
    fn wait_until_shown_as_stopped(&self, service: &str, is_stopped: bool) -> anyhow::Result<()> {
        self.cluster.wait(&format!("the tasks of {service} to be shown as they are"), || {
            let tasks = self.manager().weft_ok(&["service", "ps", service]).ok()?;
            (tasks.contains("docker start") == is_stopped).then_some(())
        })
    }

    fn wait_for_replacement(&self, service: &str, old: &str) -> anyhow::Result<String> {
        let new = self.cluster.wait(&format!("another container of {service}"), || {
            self.container(service).ok().filter(|new| !new.is_empty() && new != old)
        })?;
        self.wait_for_rows(service, 1)?;
        self.cluster.wait_running(service, 1)?;
        Ok(new)
    }
}

fn nothing_writes_between_stop_and_start(world: &World, ids: &[String]) -> anyhow::Result<()> {
    world.docker(&format!("stop {}", ids.join(" ")))?;
    let copied = STOPPED.map(|service| world.rows(service));
    for service in STOPPED {
        world.wait_until_shown_as_stopped(service, true)?;
    }
    world.manager().kill_daemon()?;
    world.start_daemon(world.manager())?;
    // The service that keeps running is the clock: a replacement would have started by now.
    world.wait_for_rows("none", 50)?;
    for service in STOPPED {
        assert_eq!(world.container(service)?, "", "{service} runs");
    }
    assert_eq!(STOPPED.map(|service| world.rows(service)), copied);

    for (service, id) in STOPPED.into_iter().zip(ids) {
        world.docker(&format!("start {id}"))?;
        assert_eq!(world.container(service)?, *id);
        world.wait_for_rows(service, 1)?;
        world.wait_until_shown_as_stopped(service, false)?;
    }
    Ok(())
}

fn a_restart_and_a_signal_keep_the_container(world: &World, id: &str) -> anyhow::Result<()> {
    let run = || world.docker(&format!("inspect -f {{{{.State.StartedAt}}}} {id}"));
    let first = run()?;
    world.docker(&format!("kill -s HUP {id}"))?;
    world.wait_for_rows("none", 5)?;
    assert_eq!(run()?, first);
    world.docker(&format!("restart {id}"))?;
    assert_ne!(run()?, first);
    assert_eq!(world.container("none")?, id);
    world.wait_for_rows("none", 1)
}

fn the_engines_own_stop_leads_to_a_new_task(world: &World) -> anyhow::Result<()> {
    for service in ["on-failure", "none"] {
        let old = world.container(service)?;
        world.engine.run(&["stop", &old])?;
        ensure!(world.engine.run(&["start", &old]).is_err(), "it was started again");
        world.wait_for_replacement(service, &old).context(service)?;
    }
    Ok(())
}

/// This is how docker-volume-backup starts what it has stopped, if it runs on a manager.
fn an_update_ends_the_hold(world: &World, id: &str) -> anyhow::Result<()> {
    world.docker(&format!("stop {id}"))?;
    world.wait_until_shown_as_stopped("any", true)?;
    world.docker("service update -d --force any")?;
    world.wait_for_replacement("any", id).map(drop)
}

#[test]
fn a_service_is_down_between_docker_stop_and_docker_start_and_up_afterwards() -> anyhow::Result<()>
{
    let world = World::start("stops", &weft_binary()?, 0)?;
    world.engine.import("writer:1", &[("write", WRITER)], &["ENV PATH=/bin"])?;
    let clock = world.create_writer("none")?;
    let ids = [world.create_writer(STOPPED[0])?, world.create_writer(STOPPED[1])?];
    nothing_writes_between_stop_and_start(&world, &ids)?;
    a_restart_and_a_signal_keep_the_container(&world, &clock)?;
    the_engines_own_stop_leads_to_a_new_task(&world)?;
    an_update_ends_the_hold(&world, &ids[0])?;
    world.cluster.down()
}
