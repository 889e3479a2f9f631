//! Health checks that the node makes itself, chosen by a label.

use super::restart_daemon;
use anyhow::ensure;
use weft_tests::{Cluster, Docker};

/// Its own check never passes.
const IMAGE: [&str; 3] = [
    r#"CMD ["httpd","-f","-p","80","-h","/www"]"#,
    "HEALTHCHECK --interval=1s --retries=1 CMD exit 1",
    "ENV PATH=/bin",
];

#[test]
fn a_label_checks_a_container_in_place_of_its_image() -> anyhow::Result<()> {
    let cluster = Cluster::start("labelcheck", 1, 0)?.with_short_releases()?;
    let node = cluster.first_manager();
    let docker = Docker::start(&cluster.rig, node)?;
    docker.import("checked:1", &[("www/up", "up")], &IMAGE)?;
    restart_daemon(&cluster, node, &docker)?;
    let create = |name: &str, url: &str, flags: &str| {
        let line = format!(
            "service create --name {name} --image checked:1 --pull never --stop-grace-period 1s \
             --health-interval 1s --container-label weft.health-check={url} {flags}"
        );
        cluster.command(&line, "")
    };
    let wait_for_reason = |name: &str, reason: &str| {
        let tasks = || cluster.command("service ps --no-trunc", name).ok();
        cluster.wait(reason, || tasks().filter(|it| it.contains(reason)))
    };

    create("closed", "tcp://localhost:81", "--detach --restart-condition none")?;
    wait_for_reason("closed", "port 81: Connection refused")?;
    create("open", "tcp://localhost:80", "--health-start-period 60s")?;
    create("web", "http://localhost/up", "--health-start-period 60s")?;
    cluster.wait_running("web", 1)?;
    let container = || docker.run(&["ps", "--quiet", "--filter", "name=web"]);
    let first = container()?;

    // The next daemon adopts the task, and goes on checking it.
    restart_daemon(&cluster, node, &docker)?;
    cluster.wait_running("web", 1)?;
    ensure!(container()? == first, "the task was replaced");
    docker.run(&["exec", first.trim(), "busybox", "rm", "/www/up"])?;
    wait_for_reason("web", "port 80: HTTP status 404")?;
    let is_new = |ids: &String| !ids.trim().is_empty() && !ids.contains(first.trim());
    cluster.wait("its replacement", || container().ok().filter(is_new))?;
    cluster.wait_running("web", 1)?;
    cluster.down()
}
