//! Manages and discovers Weft's services and stacks with the Docker CLI, Prometheus and Ansible.

mod ansible;
mod counter;

use anyhow::{Context, ensure};
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use weft_rig::Output;
use weft_tests::{Cluster, Docker, get_from};

/// Possible paths of the Docker CLI. Debian's is the older version.
const CLIENTS: [&str; 2] = ["/usr/bin/docker", "/usr/local/bin/docker"];
/// Shortens the time that clients wait before they consider a service stable.
const FAST_OPTIONS: &str = "--update-monitor=500ms";

const STACK: &str = r#"
version: "3.8"
services:
  front:
    image: site:1
    stop_grace_period: 1s
    ports: ["8081:80"]
    networks: [inner]
    secrets: [pw]
    configs: [{source: page, target: /www/cgi-bin/extra, mode: 0555}]
    labels: {tier: front}
    deploy: {labels: {tier: front}, replicas: 2}
  back_end:
    image: site:1
    stop_grace_period: 1s
    environment: {ROLE: back}
    networks: [inner]
    volumes: ["kept:/data"]
networks: {inner: {}}
volumes: {kept: {}}
secrets: {pw: {file: ./pw}}
configs: {page: {file: ./page}}
"#;

/// One version of the Docker CLI, on the manager's socket.
struct Client<'a> {
    cluster: &'a Cluster,
    program: &'static str,
}

impl Client<'_> {
    fn run(&self, args: &[&str]) -> anyhow::Result<Output> {
        let manager = self.cluster.first_manager();
        let socket = manager.run_dir().join("docker.sock");
        let mut command = Command::new(self.program);
        command
            .env("DOCKER_HOST", format!("unix://{}", socket.display()))
            // Ignore the contexts and plugins of the user who runs the tests.
            .env("DOCKER_CONFIG", manager.run_dir())
            // Ansible writes to its home directory, and refuses to start without a UTF-8 locale.
            .env("HOME", manager.run_dir())
            .env("LC_ALL", "C.UTF-8")
            .args(args);
        Ok(manager.run_within(self.cluster.timeout(), command)?)
    }

    fn docker(&self, line: &str) -> anyhow::Result<String> {
        let args: Vec<&str> = line.split(' ').collect();
        let output = self.run(&args)?;
        let program = self.program;
        ensure!(output.success(), "{program} {line}: {}", output.combined());
        Ok(output.stdout)
    }

    /// Checks that a removed stack has left nothing but volumes.
    fn nothing_is_left_of(&self, stack: &str) -> anyhow::Result<()> {
        for list in ["service", "secret", "config", "network"] {
            let left = self.docker(&format!(
                "{list} ls -q --filter label=com.docker.stack.namespace={stack}"
            ))?;
            ensure!(left.trim().is_empty(), "{list}: {left}");
        }
        Ok(())
    }
}

fn with_docker() -> anyhow::Result<(Cluster, Docker)> {
    let cluster = Cluster::start("docker-svc", 1, 1)?.with_short_releases()?;
    let worker = &cluster.workers[0];
    let docker = Docker::start(&cluster.rig, worker)?;
    docker.import(
        "site:1",
        &[("www/cgi-bin/page", "#!/bin/sh\necho\necho role=$ROLE\n")],
        &["CMD [\"httpd\",\"-f\",\"-p\",\"80\",\"-h\",\"/www\"]", "ENV PATH=/bin"],
    )?;
    // The engine is also in a swarm, which needs another VXLAN port because Weft has the default.
    let addr = worker.addr().to_string();
    let swarm = ["--advertise-addr", &addr, "--data-path-port", "7789"];
    docker.run(&[&["swarm", "init"], &swarm[..]].concat())?;
    worker.stop_daemon()?;
    let socket = docker.socket().display().to_string();
    worker.start_daemon_with(&["--container-engine", &socket])?;
    worker.wait_ready(cluster.timeout())?;
    Ok((cluster, docker))
}

/// Each command returns once the tasks have converged.
fn service_lifecycle(client: &Client<'_>) -> anyhow::Result<()> {
    client.docker(&format!(
        "service create --name web {FAST_OPTIONS} --stop-grace-period 1s -p 8080:80 site:1"
    ))?;
    client.docker("service scale web=3")?;
    let listed = client.docker("service ls --format {{.Name}}:{{.Replicas}}")?;
    ensure!(listed.trim() == "web:3/3", "{listed}");
    client.docker("service update --env-add ROLE=new --update-parallelism 0 web")?;
    let page = format!("http://{}:8080/cgi-bin/page", client.cluster.first_manager().addr());
    let response = || get_from(&client.cluster.client, &page).ok();
    client
        .cluster
        .wait("the new variable", || response().filter(|text| text.contains("role=new")))?;
    client.docker("service rollback web")?;
    client.cluster.wait("the old page", || response().filter(|text| !text.contains("role=new")))?;
    let replicas = "service inspect web --format {{.Spec.Mode.Replicated.Replicas}}";
    ensure!(client.docker(replicas)?.trim() == "3");
    client.docker("service rm web")?;

    client.docker("service create --name job --mode replicated-job --replicas 2 site:1 id")?;
    let listed = client.docker("service ls --filter name=job --format {{.Replicas}}")?;
    ensure!(listed.contains("2/2 completed"), "{listed}");
    client.docker("service rm job")?;
    Ok(())
}

/// Settings that Docker's API cannot express survive an update through it.
fn a_schedule_is_kept(client: &Client<'_>) -> anyhow::Result<()> {
    let manager = client.cluster.first_manager();
    manager.weft_ok(&[
        "service",
        "create",
        "--name",
        "nightly",
        "--mode",
        "replicated-job",
        "--schedule",
        "30 4 * * *",
        "--",
        "true",
    ])?;
    client.docker("service update --detach --label-add by=docker nightly")?;
    let service = manager.weft_ok(&["service", "inspect", "nightly"])?;
    ensure!(service.contains("30 4 * * *") && service.contains("docker"), "{service}");
    client.docker("service rm nightly")?;
    Ok(())
}

fn stack_lifecycle(client: &Client<'_>, dir: &Path) -> anyhow::Result<()> {
    let file = dir.join("stack.yaml").display().to_string();
    fs::write(&file, STACK)?;
    fs::write(dir.join("pw"), "hunter2")?;
    fs::write(dir.join("page"), "#!/bin/sh\necho\ncat /run/secrets/pw\n")?;
    let deploy = || client.docker(&format!("stack deploy -c {file} shop"));
    deploy()?;
    let page = format!("http://{}:8081/cgi-bin/extra", client.cluster.first_manager().addr());
    client.cluster.wait("a page with the secret", || {
        let text = get_from(&client.cluster.client, &page).ok()?;
        text.contains("hunter2").then_some(())
    })?;
    let tasks = || {
        let mut tasks: Vec<String> =
            client.docker("stack ps -q --no-trunc shop")?.lines().map(str::to_owned).collect();
        tasks.sort();
        anyhow::Ok(tasks)
    };
    let before = tasks()?;
    ensure!(before.len() == 3, "{before:?}");
    deploy()?;
    ensure!(tasks()? == before, "a second deployment restarts nothing");
    let stacks = client.docker("stack ls --format {{.Name}}:{{.Services}}")?;
    ensure!(stacks.trim() == "shop:2", "{stacks}");
    let own = client.cluster.first_manager().weft_ok(&["stack", "ls", "--format", "json"])?;
    ensure!(own.contains("shop"), "both tools see one stack: {own}");

    let removed = client.run(&["stack", "rm", "shop"])?;
    ensure!(removed.success(), "{}", removed.combined());
    client.nothing_is_left_of("shop")
}

/// Prometheus discovers tasks through the socket, with its Swarm service discovery.
fn prometheus_finds_tasks(client: &Client<'_>) -> anyhow::Result<()> {
    let manager = client.cluster.first_manager();
    client.docker("network create --driver overlay watched")?;
    client.docker(&format!(
        "service create --name seen --network watched {FAST_OPTIONS} --stop-grace-period 1s site:1"
    ))?;
    let dir = client.cluster.rig.layout().host_dir("n1").join("prometheus");
    fs::create_dir_all(&dir)?;
    let socket = manager.run_dir().join("docker.sock");
    let config = format!(
        "scrape_configs:\n- job_name: swarm\n  dockerswarm_sd_configs:\n  - host: unix://{}\n    \
         role: tasks\n    refresh_interval: 1s\n",
        socket.display()
    );
    fs::write(dir.join("prometheus.yml"), config)?;
    let mut command = Command::new("prometheus");
    command
        .arg("--config.file")
        .arg(dir.join("prometheus.yml"))
        .arg("--storage.tsdb.path")
        .arg(dir.join("data"))
        .args(["--web.listen-address", "0.0.0.0:9090"])
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    let mut prometheus = manager.spawn(&mut command)?.context("prometheus is missing")?;
    let targets = format!("http://{}:9090/api/v1/targets", manager.addr());
    let found = client.cluster.wait("the target of a task", || {
        let targets = get_from(&client.cluster.client, &targets).ok()?;
        let labels = r#""__meta_dockerswarm_service_name":"seen""#;
        targets.contains(labels).then_some(())
    });
    prometheus.kill()?;
    prometheus.wait()?;
    found?;
    client.docker("service rm seen")?;
    client.docker("network rm watched")?;
    Ok(())
}

/// Migrates a service from a swarm to Weft. Its container runs in the worker's Docker before and
/// after.
fn a_service_migrates_from_swarm(cluster: &Cluster, docker: &Docker) -> anyhow::Result<()> {
    let manager = cluster.first_manager();
    docker.run(&["network", "create", "--driver", "overlay", "moving"])?;
    let create = "service create --detach --no-resolve-image --name moved --stop-grace-period 1s";
    let create = create.split(' ').chain(["site:1", "sleep", "9999"]);
    docker.run(&create.collect::<Vec<_>>())?;
    let socket = format!("unix://{}", docker.socket().display());
    let import = ["cluster", "import", "--stopped", "--docker-host", &socket];
    let first = manager.weft_ok_within(cluster.timeout(), &import)?;
    for name in ["moving", "moved"] {
        let created = |line: &str| line.contains(name) && line.contains("created");
        ensure!(first.lines().any(created), "no {name} in {first}");
    }
    let second = manager.weft_ok_within(cluster.timeout(), &import)?;
    ensure!(!second.contains("created") && !second.contains("updated"), "{second}");
    docker.run(&["service", "rm", "moved"])?;
    // Returns once the service runs.
    manager.weft_ok_within(cluster.timeout(), &["service", "start", "moved"])?;
    manager.weft_ok(&["service", "rm", "moved"])?;
    docker.run(&["swarm", "leave", "--force"])?;
    Ok(())
}

#[test]
fn the_docker_cli_manages_services_and_stacks() -> anyhow::Result<()> {
    let (cluster, docker) = with_docker()?;
    let clients: Vec<Client<'_>> = CLIENTS
        .into_iter()
        .filter(|path| Path::new(path).exists())
        .map(|program| Client { cluster: &cluster, program })
        .collect();
    let last = clients.last().context("docker is missing")?;
    let dir = cluster.rig.layout().host_dir("n1");
    for client in &clients {
        service_lifecycle(client)?;
        // Repeat immediately: nothing of the first round may be in the way.
        for _ in 0..2 {
            stack_lifecycle(client, &dir)?;
        }
    }
    counter::works_with_both_tools(&clients, &docker)?;
    a_schedule_is_kept(last)?;
    prometheus_finds_tasks(last)?;
    ansible::a_playbook_changes_only_what_differs(last)?;
    a_service_migrates_from_swarm(&cluster, &docker)?;
    cluster.wait("all containers to stop", || {
        let left = docker.run(&["ps", "-q"]).ok()?;
        left.trim().is_empty().then_some(())
    })?;
    Ok(())
}
