//! A typical stack with a real Redis: a visitor counter that works whichever tool deploys it.

use super::{Client, FAST_OPTIONS};
use anyhow::{Context, ensure};
use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use weft_rig::contract;
use weft_tests::{Docker, WebSocket, http_request};

const FILE: &str = include_str!("stack.yml");
const COUNT: &str = include_str!("count.sh");
const HOST: &str = "counter.example.com";
/// Number of consecutive deployments.
const TIMES: usize = 10;

/// Builds the stack's images. The frontend proxies connections to the address in its environment.
fn build_images(docker: &Docker) -> anyhow::Result<()> {
    let served = |port: u16, program: &str| {
        let line = format!("trap exit TERM; busybox nc -ll -p {port} -e {program} & wait");
        format!("CMD [\"sh\",\"-c\",\"{line}\"]")
    };
    let front = served(2015, "busybox nc ${app_url%:*} ${app_url#*:}");
    let path = "ENV PATH=/bin";
    docker.import("counter/web:latest", &[], &[&front, path])?;
    let count = [("bin/count", COUNT)];
    docker.import("counter/app:latest", &count, &[&served(8080, "count"), path])?;
    docker.add_program(Path::new("/usr/bin/redis-server"))?;
    let redis = "CMD [\"redis-server\",\"--protected-mode\",\"no\"]";
    docker.import("redis:latest", &[], &[redis, path, "WORKDIR /data", "VOLUME /data"])
}

/// The stack, and the last count that it returned.
struct Counter<'a> {
    client: &'a Client<'a>,
    file: String,
    visits: u32,
}

impl Counter<'_> {
    /// Visits it through every node, and checks that the count continues from the last value.
    fn check_count_increases(&mut self, mode: &str) -> anyhow::Result<()> {
        let cluster = self.client.cluster;
        for node in cluster.nodes() {
            let url = format!("http://{HOST}/");
            let mode = format!("mode: {mode}\n");
            let text = cluster.wait(&format!("{mode} at {}", node.name()), || {
                let response = http_request(&cluster.client, node, &url, &[]).ok()?;
                response.text.ends_with(&mode).then_some(response.text)
            })?;
            let visits: u32 = text
                .lines()
                .find_map(|line| line.strip_prefix("visits: "))
                .context("no number")?
                .parse()?;
            ensure!(visits > self.visits, "{visits} after {}", self.visits);
            let address = SocketAddr::from((node.addr(), 80));
            let mut socket = WebSocket::open(&cluster.client, address, HOST, "/total")?;
            let total = socket.echo("total")?;
            ensure!(total.parse::<u32>()? == visits, "{total} is not {visits}");
            self.visits = visits;
        }
        Ok(())
    }

    fn weft_deploy(&self) -> anyhow::Result<String> {
        let cluster = self.client.cluster;
        let args = ["stack", "deploy", "-c", &self.file, "counter"];
        Ok(cluster.first_manager().weft_ok_within(cluster.timeout(), &args)?)
    }

    /// Deploys it with all Docker CLIs concurrently, with this value of its variable.
    fn docker_deploy(&self, clients: &[Client<'_>], mode: &str) -> anyhow::Result<()> {
        let text = FILE.replace(":-PRODUCTION", &format!(":-{mode}"));
        let file = format!("{}.{mode}", self.file);
        fs::write(&file, text)?;
        let line = &format!("stack deploy -c {file} counter");
        std::thread::scope(|scope| {
            let deploy = |client| scope.spawn(move || Client::docker(client, line));
            let all: Vec<_> = clients.iter().map(deploy).collect();
            all.into_iter().try_for_each(|one| match one.join() {
                Ok(output) => output.map(drop),
                Err(panic) => std::panic::resume_unwind(panic),
            })
        })
    }

    fn tasks(&self) -> anyhow::Result<BTreeSet<String>> {
        let tasks = self.client.docker("stack ps -q --no-trunc counter")?;
        Ok(tasks.lines().map(str::to_owned).collect())
    }

    /// Waits until both tools list the same services, with all of their tasks.
    fn looks_the_same_to_both(&self) -> anyhow::Result<()> {
        let cluster = self.client.cluster;
        let own = ["stack", "services", "counter", "--format", "json"];
        let row = |row: &serde_json::Value| {
            let name = row["name"].as_str().unwrap_or_default();
            format!("{name}:{}/{}", row["running"], row["replicas"])
        };
        cluster.wait("the same services by both tools", || {
            let docker = "stack services --format {{.Name}}:{{.Replicas}} counter";
            let docker: BTreeSet<String> =
                self.client.docker(docker).ok()?.lines().map(str::to_owned).collect();
            let own = cluster.query_json(&own).ok()?;
            let own: BTreeSet<String> = contract::rows(&own).iter().map(row).collect();
            (own == docker && own.contains("counter_app:3/3")).then_some(())
        })
    }
}

/// Deploys it with both tools, updates it, and removes it in the middle of a deployment.
pub(crate) fn works_with_both_tools(clients: &[Client<'_>], docker: &Docker) -> anyhow::Result<()> {
    let client = clients.last().context("docker is missing")?;
    build_images(docker)?;
    let dir = client.cluster.rig.layout().host_dir("n1");
    let file = dir.join("counter.yml");
    fs::write(&file, FILE)?;
    let mut counter = Counter { client, file: file.display().to_string(), visits: 0 };
    counter.weft_deploy()?;
    counter.check_count_increases("PRODUCTION")?;
    counter.looks_the_same_to_both()?;

    // The other tool finds nothing to change, in both directions.
    let one = std::slice::from_ref(client);
    let before = counter.tasks()?;
    counter.docker_deploy(one, "PRODUCTION")?;
    let output = counter.weft_deploy()?;
    ensure!(output.is_empty(), "after Docker there is something to do: {output}");
    ensure!(counter.tasks()? == before, "a second deployment restarts tasks");

    counter.docker_deploy(one, "STAGING")?;
    client.docker(&format!("service update --force --quiet {FAST_OPTIONS} counter_db"))?;
    counter.check_count_increases("STAGING")?;
    counter.looks_the_same_to_both()?;

    for time in 0..TIMES {
        counter.docker_deploy(one, &format!("time-{time}"))?;
    }
    counter.docker_deploy(clients, "both")?;
    client.docker("stack rm counter")?;
    client.nothing_is_left_of("counter")?;
    // Also deploy it from scratch, and remove it before any task runs.
    counter.docker_deploy(clients, "both")?;
    client.docker("stack rm counter")?;
    client.nothing_is_left_of("counter")?;
    // Data outlives a stack.
    let manager = client.cluster.first_manager();
    manager.weft_ok(&["volume", "rm", "counter_data"])?;
    Ok(())
}
