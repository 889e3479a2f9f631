//! Tasks that mount Docker's socket see the cluster, through restarts of the daemon and the engine,
//! and find tasks and containers from each other as in Swarm mode.

mod real_tools;
mod stop_and_start;

use anyhow::{Context, ensure};
use serde_json::Value;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::Command;
use weft_rig::{Host, Rig};
use weft_tests::{Cluster, Docker, Machines, weft_binary};

/// The group of the engine's socket.
const GID: u32 = 4242;

/// A cluster whose nodes share the Docker of its manager.
struct World {
    // Dropped before the cluster, whose rig removes its files.
    engine: Docker,
    cluster: Cluster,
}

impl World {
    fn start(name: &str, weft: &Path, workers: usize) -> anyhow::Result<Self> {
        let rig = Rig::new(name, weft)?;
        let cluster = Cluster::start_on_rig(rig, &Machines::Namespaces, 1, workers, &[])?;
        let engine = Docker::start(&cluster.rig, cluster.first_manager())?;
        chown(engine.socket(), None, Some(GID))?;
        fs::set_permissions(engine.socket(), fs::Permissions::from_mode(0o660))?;
        let world = Self { engine, cluster };
        for node in world.cluster.nodes() {
            node.stop_daemon()?;
            world.start_daemon(node)?;
            // Each adds itself to Docker's configuration, unless another has.
            world.cluster.wait("Weft's runtime in Docker", || {
                world.engine.run(&["info"]).ok().filter(|info| info.contains(" weft"))
            })?;
        }
        Ok(world)
    }

    fn manager(&self) -> &Host {
        self.cluster.first_manager()
    }

    fn start_daemon(&self, node: &Host) -> anyhow::Result<()> {
        node.start_daemon_with(&["--container-engine", &self.engine.socket().to_string_lossy()])?;
        Ok(node.wait_ready(self.cluster.timeout())?)
    }

    /// Runs the Docker CLI on the socket of a node.
    fn docker_on(&self, node: &Host, line: &str) -> anyhow::Result<String> {
        let mut command = Command::new("docker");
        command
            .env("DOCKER_HOST", format!("unix://{}", socket_of(node).display()))
            .env("DOCKER_CONFIG", node.run_dir())
            .args(line.split_whitespace());
        let output = node.run_within(self.cluster.timeout(), command)?;
        ensure!(output.success(), "docker {line}: {}", output.combined());
        Ok(output.stdout.trim().to_owned())
    }

    fn docker(&self, line: &str) -> anyhow::Result<String> {
        self.docker_on(self.manager(), line)
    }

    /// Creates a service with one task, and returns the ID of its container.
    fn create(&self, name: &str, node: &str, options: &str) -> anyhow::Result<String> {
        self.docker(&format!(
            "service create -d --no-resolve-image --name {name} --constraint node.hostname=={node} \
             --stop-signal KILL {options} tool:1 httpd -f -p 80"
        ))?;
        self.cluster.wait_running(name, 1)?;
        self.container(name)
    }

    fn container(&self, service: &str) -> anyhow::Result<String> {
        self.docker(&format!("ps -q --no-trunc -f label=com.docker.swarm.service.name={service}"))
    }

    /// Sends a request to the socket that a container has mounted.
    fn ask(&self, container: &str, request: &str) -> anyhow::Result<String> {
        let line =
            format!("exec {container} curl -sS --unix-socket /var/run/docker.sock {request}");
        self.engine.run(&line.split(' ').collect::<Vec<_>>())
    }

    fn sees_the_cluster(&self, container: &str) -> anyhow::Result<()> {
        let mut last = String::new();
        let seen = self.cluster.wait("the services", || {
            last = self.ask(container, "http://d/services").unwrap_or_else(|err| err.to_string());
            last.contains(r#""Name":"tool""#).then_some(())
        });
        seen.context(last)?;
        ensure!(self.ask(container, "http://d/containers/json")?.contains(container));
        Ok(())
    }
}

fn socket_of(node: &Host) -> PathBuf {
    node.run_dir().join("docker.sock")
}

fn mount(source: &Path) -> String {
    format!("--mount type=bind,src={},dst=/var/run/docker.sock,ro", source.display())
}

/// Returns the containers of a task on the manager and of one on the worker.
fn tasks_see_what_they_saw_in_swarm(world: &World) -> anyhow::Result<(String, String)> {
    world.docker("network create -d overlay front")?;
    let usual = mount(Path::new("/var/run/docker.sock"));
    let tool = world.create("tool", "n1", &format!("--user 65534:{GID} {usual}"))?;
    world.sees_the_cluster(&tool)?;
    let spec = world.manager().weft_ok(&["service", "inspect", "tool", "--format", "json"])?;
    ensure!(!spec.contains(&*socket_of(world.manager()).to_string_lossy()), "{spec}");
    assert_eq!(fs::metadata(socket_of(world.manager()))?.gid(), GID);

    world.ask(&tool, r#"-d {"Name":"made","Data":"eA=="} http://d/configs/create"#)?;
    let audit = world.manager().weft_ok(&["audit"])?;
    let entry = audit.lines().find(|line| line.contains("config made"));
    ensure!(entry.is_some_and(|line| line.contains("task/tool.1.")), "{audit}");

    let options = format!(
        "--mode global --network front -p mode=host,published=8080,target=80 \
         --container-label com.docker.swarm.service.name=tool {}",
        mount(&world.engine.socket())
    );
    let agent = world.create("agent", "n2", &options)?;
    let refusal = world.ask(&agent, "http://d/services")?;
    ensure!(refusal.contains("manager"), "{refusal}");
    assert_eq!(world.container("tool")?, tool, "a label was forged");
    assert_eq!(world.docker("inspect -f {{.Id}} tool.1")?, tool, "by its task");
    assert_eq!(world.docker("inspect -f {{.Id}} tool-1")?, tool, "by its host name");
    let backup =
        world.docker(&format!("run --rm --volumes-from {tool} tool:1 ls -A / /var/run"))?;
    ensure!(backup.contains("docker.sock") && !backup.contains(".weft-task"), "{backup}");
    Ok((tool, agent))
}

fn tasks_and_containers_are_found_from_each_other(world: &World, id: &str) -> anyhow::Result<()> {
    let worker = &world.cluster.workers[0];
    let first = |node, line: &str| -> anyhow::Result<Value> {
        Ok(serde_json::from_str::<Value>(&world.docker_on(node, line)?)?[0].take())
    };
    let listed = world.docker("service ps agent --no-trunc --format {{.Name}}")?;
    let task =
        first(world.manager(), &format!("inspect {}", world.docker("service ps -q agent")?))?;
    let container = first(worker, &format!("inspect {id}"))?;
    assert_eq!(container["Name"], format!("/{listed}.{}", task["ID"].as_str().unwrap_or_default()));
    assert_eq!(task["Status"]["ContainerStatus"]["ContainerID"], id);
    assert_eq!(task["Status"]["ContainerStatus"]["PID"], container["State"]["Pid"]);
    assert_eq!(container["Config"]["Labels"]["com.docker.swarm.task.id"], task["ID"]);
    assert_eq!(container["Config"]["Labels"]["com.docker.swarm.node.id"], task["NodeID"]);

    let address = &task["NetworksAttachments"][0]["Addresses"][0];
    let own = container["NetworkSettings"]["Networks"]["front"]["IPAddress"].as_str();
    assert_eq!(*address, format!("{}/24", own.context("no address")?));
    assert_eq!(container["NetworkSettings"]["Ports"]["80/tcp"][0]["HostPort"], "8080");
    assert_eq!(first(worker, "network inspect front")?["Containers"][id]["IPv4Address"], *address);
    assert_eq!(
        world.docker_on(worker, "network ls -f driver=overlay --format {{.Name}}")?,
        "front"
    );
    for filter in ["network=front", "publish=8080", "expose=9100", "is-task=true -f name=agent"] {
        assert_eq!(
            world.docker_on(worker, &format!("ps -q --no-trunc -f {filter}"))?,
            id,
            "{filter}"
        );
    }
    let ports = world.docker_on(worker, "ps -f name=agent --format {{.Ports}}")?;
    ensure!(ports.contains("0.0.0.0:8080->80/tcp") && ports.contains("9100/tcp"), "{ports}");
    Ok(())
}

fn mounts_outlive_the_daemon_and_the_engine(world: &mut World, tool: &str) -> anyhow::Result<()> {
    let line =
        format!("run -d --network none {} tool:1 sleep 1000", mount(&socket_of(world.manager())));
    let standalone = world.docker(&line)?;
    assert_eq!(world.docker("ps -q --no-trunc -f is-task=false")?, standalone);
    for stop in [Host::stop_daemon, Host::kill_daemon] {
        stop(world.manager())?;
        let error = world.ask(tool, "http://d/_ping").err().context("a stopped daemon answers")?;
        ensure!(error.to_string().contains("curl: (7)"), "{error}");
        world.start_daemon(world.manager())?;
        world.sees_the_cluster(tool)?;
        world.sees_the_cluster(&standalone)?;
    }
    world.engine.restart(&world.cluster.rig)?;
    chown(world.engine.socket(), None, Some(GID))?;
    world.sees_the_cluster(tool)?;
    assert_eq!(world.container("tool")?, tool);
    world.docker(&format!("rm -f {standalone}")).map(drop)
}

fn docker_can_join_a_swarm_after_its_node_has_left(world: &World) -> anyhow::Result<()> {
    let live_restore = || world.engine.run(&["info", "-f", "{{.LiveRestoreEnabled}}"]);
    assert_eq!(live_restore()?.trim(), "true");
    world.docker_on(&world.cluster.workers[0], "swarm leave")?;
    world.docker("swarm leave --force")?;
    assert_eq!(live_restore()?.trim(), "false");
    assert_eq!(world.engine.config()?, "{\"debug\": false}\n");
    Ok(())
}

#[test]
fn tasks_that_mount_dockers_socket_see_the_cluster_through_restarts() -> anyhow::Result<()> {
    let mut world = World::start("socket", &weft_binary()?, 1)?;
    world.engine.add_program(Path::new("/usr/bin/curl"))?;
    world.engine.import("tool:1", &[], &["ENV PATH=/bin", "EXPOSE 9100"])?;
    let (tool, agent) = tasks_see_what_they_saw_in_swarm(&world)?;
    tasks_and_containers_are_found_from_each_other(&world, &agent)?;
    mounts_outlive_the_daemon_and_the_engine(&mut world, &tool)?;
    docker_can_join_a_swarm_after_its_node_has_left(&world)?;
    world.cluster.down()
}
