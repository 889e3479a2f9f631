//! The volumes of containers move between the engines of two nodes.

use super::commands::{list, now, retry, run, volume, wait_for_spare, wait_running_on, words};
use anyhow::ensure;
use serde_json::Value;
use weft_rig::Host;
use weft_tests::{Cluster, Docker};

/// Records its start in the volume that the image declares, and in a named one.
const PROGRAM: &str = "#!/bin/sh\ntrap exit TERM\necho began >> /declared/lives\n\
    echo began >> /named/lives\nwhile :; do sleep 0.1; done\n";
const IMAGE: [&str; 3] = ["CMD [\"/bin/app\"]", "VOLUME /declared", "ENV PATH=/bin"];

/// A node with its own Docker.
pub(super) struct Machine<'a> {
    cluster: &'a Cluster,
    node: &'a Host,
    pub(super) docker: Docker,
}

impl<'a> Machine<'a> {
    pub(super) fn start(cluster: &'a Cluster, node: &'a Host) -> anyhow::Result<Self> {
        Self::with_engine(cluster, node, Docker::start(&cluster.rig, node)?)
    }

    pub(super) fn with_engine(
        cluster: &'a Cluster,
        node: &'a Host,
        docker: Docker,
    ) -> anyhow::Result<Self> {
        docker.import("app:1", &[("bin/app", PROGRAM)], &IMAGE)?;
        node.stop_daemon()?;
        node.start_daemon_with(&["--container-engine", &docker.socket().display().to_string()])?;
        node.wait_ready(cluster.timeout())?;
        cluster.wait("the node to use its engine", || {
            let shown = cluster.query_json(&["node", "inspect", node.name()]).ok()?;
            let runtimes = shown[0]["description"]["runtimes"].as_array()?;
            runtimes.iter().any(|one| one == "container").then_some(())
        })?;
        Ok(Machine { cluster, node, docker })
    }

    /// Waits until the task runs here, and checks how many starts both volumes have recorded.
    fn check(&self, lives: usize) -> anyhow::Result<()> {
        wait_running_on(self.cluster, "app", self.node)?;
        let container = self.docker.run(&["ps", "-q", "--filter", "name=app"])?;
        let text = self.cluster.wait("the task to record its start", || {
            let read = |path| self.docker.run(&["exec", container.trim(), "cat", path]).ok();
            let named = read("/named/lives").filter(|text| text.lines().count() >= lives)?;
            Some([named, read("/declared/lives")?])
        })?;
        ensure!(text.iter().all(|text| text.lines().count() == lives), "not {lives}: {text:?}");
        Ok(())
    }
}

#[test]
fn containers_keep_their_volumes_through_moves_pauses_and_a_drain() -> anyhow::Result<()> {
    let cluster = Cluster::start("vdocker", 1, 1)?;
    // The service starts on the worker, since the manager has no engine yet.
    let worker = Machine::start(&cluster, &cluster.workers[0])?;
    let create = "service create --name app --image app:1 --pull never \
        --mount source=named,target=/named --health-interval 200ms --health-retries 1 --health-cmd";
    cluster.first_manager().weft_ok(&[words(create), vec!["ls /named"]].concat())?;
    worker.check(1)?;
    let manager = Machine::start(&cluster, cluster.first_manager())?;
    cluster.wait("the node to report both volumes", || {
        let has_copy = |row: &&Value| row["copies"][0]["hostname"] == "n2";
        (list(&cluster, "volume ls --all").ok()?.iter().filter(has_copy).count() == 2).then_some(())
    })?;

    retry(&cluster, "volume move named n1 --dry-run")?;
    worker.check(1)?;
    assert_eq!(manager.docker.run(&["volume", "ls", "-q"])?.trim(), "");

    run(&cluster, "volume move named n1")?;
    manager.check(2)?;
    assert_eq!(worker.docker.run(&["ps", "-q"])?.trim(), "");
    wait_for_spare(&cluster, "named", "retired", worker.node, 0)?;
    // The source's daemon restarts, and takes the job up before it has reached its engine.
    worker.node.stop_daemon()?;
    run(&cluster, "volume move named n2 --detach")?;
    manager.node.stop_daemon()?;
    let paused = manager.docker.pause()?;
    for Machine { node, docker, .. } in [&manager, &worker] {
        node.start_daemon_with(&["--container-engine", &docker.socket().display().to_string()])?;
        node.wait_ready(cluster.timeout())?;
    }
    std::thread::sleep(std::time::Duration::from_secs(5));
    drop(paused);
    worker.check(3)?;

    // One failed health check would replace the task, which would record another start.
    run(&cluster, "volume update named --label-add weft.standby=1s")?;
    let mut at = now();
    for _ in 0..3 {
        at = wait_for_spare(&cluster, "named", "standby", manager.node, at)?;
    }
    worker.check(3)?;
    assert_eq!(volume(&cluster, "named")?["problems"], serde_json::json!([]));

    run(&cluster, "node drain n2 --move-volumes --wait")?;
    manager.check(4)?;
    cluster.down()
}
