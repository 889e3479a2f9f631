//! Standalone containers on attachable networks, started with the Docker CLI on a worker that has no
//! task on them.

use anyhow::{Context, ensure};
use std::process::Command;
use weft_rig::{Host, Output};
use weft_tests::{Cluster, Docker, get_from};

/// Responds with the client's address.
const PAGE: &str = "#!/bin/sh\necho\necho client=$REMOTE_ADDR\n";
const SITE: [&str; 2] = ["CMD [\"httpd\",\"-f\",\"-h\",\"/www\"]", "ENV PATH=/bin"];
/// The service `web`, on the manager.
const WEB: &str = "http://web:8000/";
/// Go template for a container's address on `net`.
const ADDRESS: &str = "{{.NetworkSettings.Networks.net.IPAddress}}";

struct World {
    cluster: Cluster,
    worker: Host,
    engine: Docker,
}

impl World {
    fn start() -> anyhow::Result<World> {
        let cluster = Cluster::start("attach", 1, 1)?;
        let worker = cluster.workers[0].clone();
        let engine = Docker::start(&cluster.rig, &worker)?;
        engine.import("site:1", &[("www/cgi-bin/page", PAGE)], &SITE)?;
        let world = World { cluster, worker, engine };
        world.worker.stop_daemon()?;
        world.start_daemon()?;
        for line in [
            "network create --attachable --ipv6=false --subnet 10.78.1.0/24 net",
            "network create --attachable --subnet 10.78.2.0/24 second",
            "network create closed",
            "service create --name web --network net --constraint node.hostname==n1 -- weft whoami",
        ] {
            world.cluster.first_manager().weft_ok(&line.split(' ').collect::<Vec<_>>())?;
        }
        let has_runtime = || world.engine.run(&["info", "-f", "{{.Runtimes.weft.Path}}"]).ok();
        world.cluster.wait("the runtime", || has_runtime().filter(|path| path.contains('/')))?;
        Ok(world)
    }

    fn start_daemon(&self) -> anyhow::Result<()> {
        let socket = self.engine.socket().display().to_string();
        self.worker.start_daemon_with(&["--container-engine", &socket])?;
        Ok(self.worker.wait_ready(self.cluster.timeout())?)
    }

    /// Runs `docker` on the socket of the worker's daemon.
    fn try_docker(&self, line: &str) -> anyhow::Result<Output> {
        let socket = self.worker.run_dir().join("docker.sock");
        let mut command = Command::new("docker");
        command
            .env("DOCKER_HOST", format!("unix://{}", socket.display()))
            .env("DOCKER_CONFIG", self.worker.run_dir())
            .args(line.split(' '));
        Ok(self.worker.run_within(self.cluster.timeout(), command)?)
    }

    fn docker(&self, line: &str) -> anyhow::Result<String> {
        let output = self.try_docker(line)?;
        ensure!(output.success(), "docker {line}: {}", output.combined());
        Ok(output.stdout.trim().to_owned())
    }

    fn refusal(&self, line: &str) -> anyhow::Result<String> {
        let output = self.try_docker(line)?;
        ensure!(!output.success(), "docker {line} succeeded");
        Ok(output.stderr)
    }

    /// Requests the page of a container from the task of `web`.
    fn task_gets(&self, name: &str) -> Option<String> {
        let url = format!("http://{name}/cgi-bin/page");
        self.cluster.in_task_ok("web.1", &["curl", "-fsS", "-m", "5", &url]).ok()
    }

    fn remove_network(&self, name: &str) -> anyhow::Result<Output> {
        Ok(self.cluster.first_manager().weft(&["network", "rm", name])?)
    }
}

#[test]
fn standalone_containers_join_attachable_networks() -> anyhow::Result<()> {
    let world = World::start()?;
    the_first_request_of_a_container_reaches_a_service(&world)?;
    a_container_is_known_by_its_names_and_keeps_its_local_network(&world)?;
    a_running_container_reaches_a_subnet_that_is_added(&world)?;
    containers_stay_connected_and_are_freed_while_the_daemon_is_down(&world)?;
    a_disconnected_container_gets_the_resolver_of_its_engine_back(&world)?;
    world.docker("rm -f app side")?;
    world.cluster.wait("no stand-ins", || {
        let stand_ins = world.engine.run(&["network", "ls", "-qf", "label=weft.stand-in"]).ok()?;
        stand_ins.is_empty().then_some(())
    })?;
    world.cluster.down()
}

fn the_first_request_of_a_container_reaches_a_service(world: &World) -> anyhow::Result<()> {
    let page = world.docker(&format!("run --rm --network net site:1 wget -qO- {WEB}"))?;
    assert!(page.contains("10.78.1."), "{page}");
    for (options, reason) in [
        ("--network closed", "network closed not manually attachable"),
        ("--network net --ip 10.78.1.99", "omit --ip"),
    ] {
        let refusal = world.refusal(&format!("run --rm {options} site:1 id"))?;
        assert!(refusal.contains(reason), "{refusal}");
    }
    Ok(())
}

fn a_running_container_reaches_a_subnet_that_is_added(world: &World) -> anyhow::Result<()> {
    for line in [
        "network update --subnet-add 10.78.8.0/23 net",
        "service create --name far --network name=net,ip=10.78.9.9 --constraint node.hostname==n1 \
         -- weft whoami",
    ] {
        world.cluster.first_manager().weft_ok(&line.split(' ').collect::<Vec<_>>())?;
    }
    let get = || world.docker("exec app wget -qO- http://far:8000/").ok();
    world.cluster.wait("the added subnet", get)?;
    let subnets = world.docker("network inspect -f {{.IPAM.Config}} net")?;
    assert!(subnets.contains("10.78.1.0/24") && subnets.contains("10.78.8.0/23"), "{subnets}");
    world.cluster.first_manager().weft_ok(&["service", "rm", "far"])?;
    Ok(())
}

fn a_container_is_known_by_its_names_and_keeps_its_local_network(
    world: &World,
) -> anyhow::Result<()> {
    world.docker("network create project")?;
    world.docker("run -d --name side --network project site:1")?;
    world.docker("create --name app --network net --network-alias api -p 8090:80 site:1")?;
    world.docker("network connect project app")?;
    world.docker("start app")?;
    for name in ["app", "api"] {
        let page = world.cluster.wait(name, || world.task_gets(name))?;
        assert!(page.contains("10.78.1."), "{page}");
    }
    world.docker("exec app wget -qO- http://side/cgi-bin/page")?;
    get_from(&world.cluster.client, &format!("http://{}:8090/cgi-bin/page", world.worker.addr()))?;

    let address = world.docker(&format!("inspect -f {ADDRESS} app"))?;
    assert!(address.starts_with("10.78.1."), "{address}");
    assert!(world.docker("exec app cat /etc/hosts")?.contains(&address));
    assert!(world.docker("network inspect net")?.contains(&format!("{address}/24")));
    assert!(!world.docker("network ls")?.contains(" net "), "the stand-in is listed");

    world.docker("network connect second app")?;
    let refusal = world.remove_network("second")?.stderr;
    assert!(refusal.contains("container app on n2"), "{refusal}");
    assert_eq!(world.docker(&format!("inspect -f {ADDRESS} app"))?, address);
    world.docker("network disconnect second app")?;
    Ok(())
}

fn containers_stay_connected_and_are_freed_while_the_daemon_is_down(
    world: &World,
) -> anyhow::Result<()> {
    world.docker("run -d --name gone --network second site:1")?;
    let address = world.docker(&format!("inspect -f {ADDRESS} app"))?;
    world.worker.kill_daemon()?;
    world.engine.run(&["rm", "-f", "gone"])?;
    for url in [WEB, "http://side/cgi-bin/page"] {
        let get = || world.engine.run(&["exec", "app", "wget", "-qO-", url]).ok();
        world.cluster.wait(url, get)?;
    }
    world.start_daemon()?;
    world
        .cluster
        .wait("a free network", || world.remove_network("second").ok().filter(Output::success))?;
    assert_eq!(world.docker(&format!("inspect -f {ADDRESS} app"))?, address);

    world.engine.run(&["restart", "-t", "0", "app"])?;
    world.docker(&format!("exec app wget -qO- {WEB}")).context("after a restart by the engine")?;
    Ok(())
}

fn a_disconnected_container_gets_the_resolver_of_its_engine_back(
    world: &World,
) -> anyhow::Result<()> {
    world.docker("network connect --alias late net side")?;
    world.docker(&format!("exec side wget -qO- {WEB}"))?;
    world.cluster.wait("the alias", || world.task_gets("late"))?;
    world.docker("network disconnect net side")?;
    world.docker("exec side wget -qO- http://app/cgi-bin/page")?;
    world.cluster.wait("no alias", || world.task_gets("late").is_none().then_some(()))
}
