//! Runs Docker's Swarm mode tutorial on Weft, with the Docker CLI on the nodes' sockets.

use anyhow::{Context, ensure};
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Command;
use weft_rig::{Host, Rig};
use weft_tests::{Docker, TIMEOUT, get_from, weft_binary};

/// Possible paths of the Docker CLI. Debian's is the older version.
const CLIENTS: [&str; 2] = ["/usr/bin/docker", "/usr/local/bin/docker"];

/// Added to the tutorial's options: a short update monitor period and stop grace period.
const FAST_OPTIONS: &str = "--update-monitor 500ms --stop-grace-period 1s";

/// A node, and `docker` on the socket of its daemon.
struct Node {
    host: Host,
    client: &'static str,
}

/// Starts a container engine with two versions of an image.
fn start_engine(rig: &Rig, host: &Host) -> anyhow::Result<Docker> {
    let engine = Docker::start(rig, host)?;
    for tag in ["site:1", "site:2"] {
        let page = format!("#!/bin/sh\necho\necho {tag} $REMOTE_ADDR\n");
        engine.import(
            tag,
            &[("www/cgi-bin/page", page.as_str())],
            &["CMD [\"httpd\",\"-f\",\"-p\",\"80\",\"-h\",\"/www\"]", "ENV PATH=/bin"],
        )?;
    }
    Ok(engine)
}

impl Node {
    fn start(host: Host, client: &'static str, options: &[&str]) -> anyhow::Result<Node> {
        host.start_daemon_with(options)?;
        host.wait_ready(TIMEOUT)?;
        Ok(Node { host, client })
    }

    /// Runs `docker` on the socket of this node's daemon, as `DOCKER_HOST` would.
    fn try_docker(&self, line: &str) -> anyhow::Result<weft_rig::Output> {
        let socket = self.host.run_dir().join("docker.sock");
        let mut command = Command::new(self.client);
        command
            .env("DOCKER_HOST", format!("unix://{}", socket.display()))
            // Ignore the contexts and plugins of the user who runs the tests.
            .env("DOCKER_CONFIG", self.host.run_dir())
            .args(line.split(' '));
        Ok(self.host.run_within(TIMEOUT, command)?)
    }

    fn docker(&self, line: &str) -> anyhow::Result<String> {
        let output = self.try_docker(line)?;
        ensure!(output.success(), "docker {line}: {}", output.combined());
        Ok(output.stdout)
    }

    /// Runs `docker`, and checks that its output contains these strings.
    fn shows(&self, line: &str, args: &[&str]) -> anyhow::Result<()> {
        let text = self.docker(line)?;
        for word in args {
            ensure!(text.contains(word), "docker {line}: no {word:?} in\n{text}");
        }
        Ok(())
    }
}

/// Extracts the `docker swarm join` command from output, as a user would copy it.
fn join_command(text: &str) -> anyhow::Result<&str> {
    let line = text.lines().map(str::trim);
    line.filter_map(|line| line.strip_prefix("docker "))
        .find(|line| line.starts_with("swarm join --token"))
        .with_context(|| format!("no join command in {text}"))
}

/// Creates a swarm on one node, and joins the other with the command that was printed.
fn create_a_swarm(n1: &Node, n2: &Node) -> anyhow::Result<()> {
    n1.shows("info", &["Swarm: inactive"])?;
    let refused = n1.try_docker("node ls")?;
    ensure!(!refused.success() && refused.combined().contains("This node is not a swarm manager"));
    let init = format!("swarm init --advertise-addr {}", n1.host.addr());
    let created = n1.docker(&init)?;
    ensure!(created.contains("Swarm initialized: current node ("), "{created}");
    n1.shows("info", &["Swarm: active", "Is Manager: true", "Nodes: 1"])?;
    let refused = n1.try_docker(&init)?;
    ensure!(refused.combined().contains("already part of a swarm"));

    let token = n1.docker("swarm join-token worker")?;
    ensure!(join_command(&created)? == join_command(&token)?);
    let joined = n2.docker(join_command(&token)?)?;
    ensure!(joined.contains("This node joined a swarm as a worker."));
    n2.shows("info", &["Swarm: active", "Is Manager: false"])?;
    Ok(())
}

fn deploy_scale_and_update(n1: &Node, n2: &Node) -> anyhow::Result<()> {
    // Like the other commands here, this waits until the task runs.
    n1.docker(&format!(
        "service create {FAST_OPTIONS} --replicas 1 --name helloworld site:1 sleep 9999"
    ))?;
    n1.shows("service ls", &["helloworld", "replicated", "1/1", "site:1"])?;
    n1.shows("service inspect --pretty helloworld", &["Replicas:"])?;
    n1.shows("service ps helloworld", &["helloworld.1", "Running"])?;
    n1.docker("service scale helloworld=5")?;
    n1.shows("service ps helloworld", &["helloworld.5"])?;
    // The same socket lists the containers of the node's own engine.
    let here = n2.docker("ps -q")?;
    let container = here.lines().next().context("no container on n2")?;
    n2.shows(&format!("exec {container} id"), &["uid=0"])?;
    n1.docker("service rm helloworld")?;

    n1.docker(&format!(
        "service create {FAST_OPTIONS} --name web --publish published=8080,target=80 --replicas 2 \
         --update-delay 1s site:1"
    ))?;
    n1.docker("service update --image site:2 web")?;
    n1.shows("service inspect --pretty web", &["site:2", "completed"])?;
    Ok(())
}

fn drain_and_return(rig: &Rig, n1: &Node, n2: &Node) -> anyhow::Result<()> {
    let client = rig.client()?;
    n1.docker("node update --availability drain n2")?;
    n1.shows("node inspect --pretty n2", &["Drain"])?;
    n1.docker("node update --availability active n2")?;
    n1.docker("node update --label-add disk=ssd n2")?;
    n1.shows("node ls --filter node.label=disk=ssd", &["n2", "Active"])?;
    n1.shows("node ls", &["n1", "Leader"])?;
    for node in [n1, n2] {
        let page = format!("http://{}:8080/cgi-bin/page", node.host.addr());
        rig.wait_for("a page of the new image", TIMEOUT, || {
            let text = get_from(&client, &page).ok()?;
            text.contains("site:2").then_some(())
        })?;
    }
    Ok(())
}

#[test]
fn the_swarm_mode_tutorial_works_with_the_docker_cli() -> anyhow::Result<()> {
    let clients: Vec<&str> = CLIENTS.into_iter().filter(|path| Path::new(path).exists()).collect();
    let older = clients.first().context("docker is missing")?;
    let newer = clients.last().context("docker is missing")?;
    let rig = Rig::new("docker-api", &weft_binary()?)?;
    // Only one node has an engine, since each lookup in the missing registry takes long to fail.
    let [n1, n2] = [rig.host("n1")?, rig.host("n2")?];
    let engine = start_engine(&rig, &n2)?;
    let n1 = Node::start(n1, newer, &[])?;
    let socket = engine.socket().display().to_string();
    let n2 = Node::start(n2, older, &["--container-engine", &socket])?;
    create_a_swarm(&n1, &n2)?;
    deploy_scale_and_update(&n1, &n2)?;
    drain_and_return(&rig, &n1, &n2)?;

    let past = "events --since 1h --until 0s --filter type=service --filter service=web";
    n1.shows(past, &["service create", "service update", "image.new=site:2"])?;
    n1.docker("service logs --raw web")?;
    n1.docker("service rm web")?;
    n2.docker("swarm leave")?;
    n1.docker("swarm leave --force")?;
    n1.shows("info", &["Swarm: inactive"])?;
    ensure!(engine.run(&["ps", "-q"])?.trim().is_empty());
    Ok(rig.down()?)
}

#[test]
fn paused_log_readers_do_not_hang_the_socket() -> anyhow::Result<()> {
    let cluster = weft_tests::Cluster::start("paused", 1, 0)?;
    let node = cluster.first_manager();
    let chat = "yes $(printf %04000d 0) | head -n 2000; echo end; sleep 999";
    node.weft_ok(&["service", "create", "--name", "chat", "--", "sh", "-c", chat])?;
    cluster.wait("its output", || {
        node.weft_ok(&["service", "logs", "--tail", "1", "chat"])
            .ok()
            .filter(|it| it.contains("end"))
    })?;
    // Each reader takes a megabyte, which the earlier ones must leave room for, and then pauses.
    let mut readers = Vec::new();
    for _ in 0..8 {
        let mut reader = UnixStream::connect(node.run_dir().join("docker.sock"))?;
        reader.set_read_timeout(Some(TIMEOUT))?;
        reader.write_all(b"GET /services/chat/logs?stdout=1 HTTP/1.1\r\nHost: docker\r\n\r\n")?;
        reader.read_exact(&mut vec![0; 1 << 20])?;
        readers.push(reader);
    }
    Node { host: node.clone(), client: CLIENTS[0] }.shows("service ls", &["chat"])?;
    drop(readers);
    cluster.down()
}
