//! Images without a registry: built and pushed on a workstation, stored by managers, and pulled by
//! the engines of nodes.

mod breaks;
mod from_registry;
mod large_base;
mod pipelines;

use anyhow::{Context, ensure};
use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use weft_rig::Host;
use weft_tests::{Cluster, Docker, Workstation};

const COMPOSE: &str = r#"
services:
  web:
    build: {context: ., args: [GREETING=hello]}
    ports: [{target: 80, published: 8080, mode: host}]
    stop_signal: SIGKILL
    deploy: {mode: global, update_config: {parallelism: 0, monitor: 100ms}}
"#;

const DOCKERFILE: &str = r#"FROM scratch
ARG GREETING
ENV GREETING=$GREETING
COPY busybox /bin/busybox
COPY index.html /www/
HEALTHCHECK --interval=1s CMD ["/bin/busybox", "test", "-e", "/www/index.html"]
CMD ["/bin/busybox", "httpd", "-f", "-h", "/www"]
"#;

type StartEngine = fn(&weft_rig::Rig, &Host) -> anyhow::Result<Docker>;

/// Starts an engine on a node, and makes its daemon use it.
fn add_engine(cluster: &Cluster, node: &Host, start: StartEngine) -> anyhow::Result<Docker> {
    let engine = start(&cluster.rig, node)?;
    node.stop_daemon()?;
    node.start_daemon_with(&["--container-engine", &engine.socket().display().to_string()])?;
    node.wait_ready(cluster.timeout())?;
    cluster.wait("a node that runs containers", || {
        let found =
            cluster.query_json(&["node", "inspect", node.name(), "--format", "json"]).ok()?;
        found.to_string().contains("\"container\"").then_some(())
    })?;
    Ok(engine)
}

/// A workstation with an engine, and a folder with a Dockerfile.
struct Laptop<'a> {
    station: Workstation<'a>,
}

impl<'a> Laptop<'a> {
    fn new(host: &'a Host, cluster: &Cluster, engine: &Docker) -> anyhow::Result<Self> {
        let station = Workstation::new(host)?;
        station.add_user(cluster, "ada", &["--role", "operator"])?;
        let program = if engine.is_podman() { "podman --remote --url" } else { "docker -H" };
        let script =
            format!("#!/bin/sh\nexec {program} unix://{} \"$@\"\n", engine.socket().display());
        fs::write(station.path("engine"), script)?;
        fs::set_permissions(station.path("engine"), fs::Permissions::from_mode(0o755))?;
        fs::copy("/bin/busybox", station.path("busybox"))?;
        fs::write(station.path("compose.yaml"), COMPOSE)?;
        fs::write(station.path("Dockerfile"), DOCKERFILE)?;
        Ok(Laptop { station })
    }

    /// Deploys the folder with this page. Returns the exit code and all output.
    fn deploy(&self, page: &str) -> anyhow::Result<(i32, String)> {
        if fs::read_to_string(self.station.path("index.html")).ok().as_deref() != Some(page) {
            fs::write(self.station.path("index.html"), page)?;
        }
        let engine = self.station.path("engine").display().to_string();
        let (code, out, err) =
            self.station.weft("ada", &["stack", "deploy", "shop", "--engine", &engine])?;
        Ok((code, out + &err))
    }

    fn deploy_ok(&self, page: &str, expected: &str) -> anyhow::Result<()> {
        let (code, output) = self.deploy(page)?;
        ensure!(code == 0 && output.contains(expected), "expected {expected:?}: {output}");
        Ok(())
    }
}

fn wait_for_page(cluster: &Cluster, node: &Host, page: &str) -> anyhow::Result<()> {
    let shows = || cluster.get(node, 8080).ok().filter(|found| found == page).map(drop);
    let tasks = || cluster.query_json(&["service", "ps", "shop_web", "--format", "json"]);
    cluster.wait(page, shows).with_context(|| format!("{:?}", tasks().map(|it| it.to_string())))
}

fn images(cluster: &Cluster) -> anyhow::Result<Vec<Value>> {
    let listed = cluster.query_json(&["image", "ls", "--format", "json"])?;
    Ok(listed.as_array().context("no list")?.clone())
}

fn a_folder_runs_on_every_node(
    name: &str,
    builder: StartEngine,
    later: StartEngine,
) -> anyhow::Result<()> {
    let mut cluster = Cluster::start(name, 3, 1)?.with_short_releases()?;
    let (client, first) = (cluster.client.clone(), cluster.workers[0].clone());
    let engine = add_engine(&cluster, &first, builder)?;
    let mut builder = builder(&cluster.rig, &client)?;
    let laptop = Laptop::new(&client, &cluster, &builder)?;

    laptop.deploy_ok("one", "2 of 2 layers were new")?;
    wait_for_page(&cluster, &first, "one")?;
    let container = engine.run(&["ps", "-q"])?;
    let inspected = engine.run(&["inspect", container.trim()])?;
    ensure!(inspected.contains("GREETING=hello"), "{inspected}");
    let names = engine.run(&["images"])?;
    ensure!(names.contains("weft.internal/shop_web") && !names.contains("127.0.0.1"), "{names}");

    laptop.deploy_ok("one", "stack shop is up to date")?;
    assert_eq!(engine.run(&["ps", "-q"])?, container);
    laptop.deploy_ok("two", "1 of 2 layers were new")?;
    wait_for_page(&cluster, &first, "two")?;

    fs::write(laptop.station.path("Dockerfile"), "FROM scratch\nCOPY missing /\n")?;
    let (code, output) = laptop.deploy("three")?;
    ensure!(code == 1 && output.contains("nothing was deployed"), "{output}");
    assert_eq!(images(&cluster)?.len(), 2);

    // The builder is gone, and so is the manager that received the layers.
    builder.kill()?;
    cluster.first_manager().kill_daemon()?;
    let manager = cluster.managers[1].clone();
    cluster.wait("a leader", || manager.weft_ok(&["node", "ls"]).ok())?;
    let second = cluster.join("n5", "worker", &manager)?;
    let _engine = add_engine(&cluster, &second, later)?;
    wait_for_page(&cluster, &second, "two")?;
    manager.weft_ok(&["service", "rollback", "shop_web"])?;
    for node in [&first, &second] {
        wait_for_page(&cluster, node, "one")?;
    }
    let audit = manager.weft_ok(&["audit"])?;
    ensure!(audit.matches("pushed image shop_web:latest for stack shop").count() == 2, "{audit}");
    cluster.down()
}

#[test]
fn what_docker_builds_runs_on_docker_and_podman_without_a_registry() -> anyhow::Result<()> {
    a_folder_runs_on_every_node("built", Docker::start, Docker::start_podman)
}

#[test]
fn what_podman_builds_runs_on_podman_and_docker_without_a_registry() -> anyhow::Result<()> {
    a_folder_runs_on_every_node("pbuilt", Docker::start_podman, Docker::start)
}
