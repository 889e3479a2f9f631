//! A container that needs longer than the health check of its image allows.

use super::{PAGE, restart_daemon};
use anyhow::ensure;
use std::fs;
use weft_tests::{Cluster, Docker, get_from};

/// The check hangs in a child until the test lets the server start.
const IMAGE: [&str; 3] = [
    r#"CMD ["sh","-c","until [ -e /go ]; do sleep 0.2; done; exec httpd -f -p 80 -h /www"]"#,
    "HEALTHCHECK --interval=1s --timeout=1s --retries=1 \
     CMD [ -e /go ] || { echo >>/checks; sleep 987; exit 1; }",
    "ENV PATH=/bin",
];

const STACK: &str = "services: {web: {image: 'slow:1', pull_policy: never, ports: ['8080:80'], stop_grace_period: 2s}}";

#[test]
fn a_slow_container_is_waited_for_and_its_checks_do_not_pile_up() -> anyhow::Result<()> {
    let cluster = Cluster::start("slowstart", 1, 0)?;
    let node = cluster.first_manager();
    let docker = Docker::start(&cluster.rig, node)?;
    docker.import("slow:1", &[("www/cgi-bin/page", PAGE)], &IMAGE)?;
    restart_daemon(&cluster, node, &docker)?;
    cluster.command("cluster update --release-monitor 1s", "")?;
    let file = node.dir().join("compose.yaml");
    fs::write(&file, STACK)?;
    let deploy = format!("stack deploy -c {}", file.display());

    let waited = node.weft(&Vec::from_iter(format!("{deploy} --wait-timeout 2s a").split(' ')))?;
    ensure!(waited.status.code() == Some(124), "{}", waited.combined());
    let containers = || docker.run(&["ps", "--all", "--quiet"]);
    let first = cluster.wait("the container", || containers().ok().filter(|it| !it.is_empty()))?;
    let exec = |script: &str| docker.run(&["exec", first.trim(), "sh", "-c", script]);
    cluster.wait("three checks", || exec("cat /checks").ok().filter(|it| it.len() >= 3))?;
    let processes = docker.run(&["top", first.trim()])?;
    let sleeping = processes.lines().filter(|line| line.ends_with("sleep 987"));
    ensure!(sleeping.count() <= 1, "{processes}");

    exec("echo >/go")?;
    cluster.command(&deploy, "a")?;
    get_from(&cluster.client, &format!("http://{}:8080/cgi-bin/page", node.addr()))?;
    ensure!(containers()? == first, "the container was replaced");

    // Its task takes two seconds to stop, and the stack before it does not exist.
    let removed = node.weft(&["stack", "rm", "--detach", "missing", "a"])?;
    ensure!(!removed.success() && removed.stderr.contains("missing"), "{}", removed.combined());
    ensure!(!cluster.command("network ls", "")?.contains("a_default"), "{}", removed.combined());
    cluster.down()
}
