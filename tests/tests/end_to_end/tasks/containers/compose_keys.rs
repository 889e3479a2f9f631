//! Deploys a stack with the names, templates, ports and namespaces that Compose files use.

use anyhow::ensure;
use std::fs;
use weft_tests::{Cluster, Docker, get_from};

/// `NODE` is the manager's address. Each server answers with its host name.
const STACK: &str = r#"
x-server: &server
  image: site:1
  pull_policy: never
  stop_signal: SIGKILL
  command: [sh, -c, "hostname >/www/index.html; exec httpd -f -h /www"]
  healthcheck: {disable: true}
services:
  db.v1:
    <<: *server
    hostname: '{{if eq .Task.Slot "1"}}first{{else}}other{{end}}'
    ports: ["127.0.0.1:8091:80", "NODE:8091:80"]
  second:
    <<: *server
    hostname: two
    sysctls: {net.ipv4.conf.eth0.tag: 7}
    dns: ${UNSET:-}
  app:
    <<: *server
    pid: host
    environment: {TOPIC: "gateway/{{ .GatewayID }}"}
    links: [LINK]
"#;

/// The worker uses this Docker.
pub(crate) fn mean_what_they_do_in_compose(
    cluster: &Cluster,
    docker: &Docker,
) -> anyhow::Result<()> {
    let manager = cluster.first_manager();
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("compose.yaml").display().to_string();
    let deploy = |text: &str| {
        fs::write(&file, text.replace("NODE", &manager.addr().to_string()))?;
        manager.weft_ok_within(cluster.timeout(), &["stack", "deploy", "-c", &file, "keys"])?;
        anyhow::Ok(docker.run(&["ps", "-q", "--filter", "name=keys_"])?)
    };
    let inside = |service: &str, script: &str| {
        let id = docker.run(&["ps", "-q", "--filter", &format!("name=keys_{service}")])?;
        anyhow::Ok(docker.run(&["exec", id.trim(), "sh", "-c", script])?.trim().to_owned())
    };
    let reaches = |name: &str, server: &str| {
        let answer = || inside("app", &format!("timeout 2 wget -q -O - http://{name}/")).ok();
        cluster.wait(name, || answer().filter(|answer| answer == server))
    };

    let containers = deploy(&STACK.replace("LINK", "'db.v1:database'"))?;
    for (name, server) in [("db.v1", "first"), ("database", "first"), ("two", "two")] {
        reaches(name, server)?;
    }
    assert_eq!(inside("app", "echo $TOPIC")?, "gateway/{{ .GatewayID }}");
    assert_eq!(inside("second", "cat /proc/1/comm")?, "httpd");
    assert_eq!(inside("second", "cat /proc/sys/net/ipv4/conf/eth0/tag")?, "7");
    ensure!(inside("app", "cat /proc/[0-9]*/comm 2>/dev/null; true")?.contains("dockerd"));
    ensure!(inside("second", "timeout 2 wget -q -O - http://database/").is_err(), "not its link");
    for (from, addr) in
        [(manager, "127.0.0.1".to_owned()), (&cluster.client, manager.addr().to_string())]
    {
        cluster.wait(&addr, || get_from(from, &format!("http://{addr}:8091/")).ok())?;
    }
    let elsewhere = format!("http://{}:8091/", cluster.workers[0].addr());
    ensure!(get_from(&cluster.client, &elsewhere).is_err());

    let named = STACK.replace("hostname: two", "hostname: two\n    container_name: shop-db");
    assert_eq!(deploy(&named.replace("LINK", "'second:database'"))?, containers, "restarted");
    reaches("database", "two")?;
    reaches("shop-db", "two")?;
    manager.weft_ok_within(cluster.timeout(), &["stack", "rm", "keys"])?;
    Ok(())
}
