//! Route labels under a Compose file's `labels` publish new sites, and never one that was deployed before.

use anyhow::ensure;
use std::fs;
use weft_tests::Cluster;

/// No node has an engine, so a route answers with 503.
const STACK: &str = r"
services:
  web:
    image: box:1
    pull_policy: never
    environment: [VERSION]
    labels:
      traefik.enable: true
      traefik.http.routers.${COMPOSE_PROJECT_NAME}.rule: Host(`${COMPOSE_PROJECT_NAME}.test`)
      traefik.http.services.${COMPOSE_PROJECT_NAME}.loadbalancer.server.port: 80
";

#[test]
fn a_site_of_an_earlier_generation_stays_unpublished() -> anyhow::Result<()> {
    let cluster = Cluster::start("routelabels", 1, 0)?;
    let (node, dir) = (cluster.first_manager(), tempfile::tempdir()?);
    let file = dir.path().join("compose.yaml").display().to_string();
    let deploy = |stack: &str, version: &str| {
        fs::write(&file, STACK.replace("VERSION", version))?;
        let output = node.weft(&["stack", "deploy", "--detach", "--force", "-c", &file, stack])?;
        ensure!(output.success(), "{}", output.combined());
        cluster.wait("the service", || {
            let service = cluster.command(&format!("service inspect {stack}_web"), "").ok()?;
            service.contains(version).then_some(())
        })?;
        anyhow::Ok(output.combined())
    };
    let status = |host: &str| {
        let (header, url) = (format!("Host: {host}"), format!("http://{}/", node.addr()));
        cluster.client.sh_ok(&[
            "curl",
            "-sm9",
            "-o/dev/null",
            "-w%{http_code}",
            "-H",
            &header,
            &url,
        ])
    };

    cluster.command("cluster update --defaults 2", "")?;
    let first = deploy("old", "VERSION=1")?;
    cluster.command("cluster update --defaults 3", "")?;
    let second = deploy("old", "VERSION=2")?;
    deploy("new", "VERSION=1")?;
    cluster.wait("the new route", || (status("new.test").ok()? == "503").then_some(()))?;
    assert_eq!(status("old.test")?, "404");

    // What an earlier release did differently matters only to a stack that exists.
    ensure!(!first.contains("COMPOSE_PROJECT_NAME"), "{first}");
    ensure!(second.contains("COMPOSE_PROJECT_NAME"), "{second}");
    cluster.down()
}
