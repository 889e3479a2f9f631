//! A release is judged by the answers of a proxy on port 80, in a cluster without routes.

use super::restart_daemon;
use anyhow::ensure;
use std::fs;
use weft_tests::{Cluster, Docker};

/// Passes on the page of the application, and fails if that has none.
const PROXY: &str = r#"#!/bin/sh
if page=$(wget -q -O - http://app/); then
  printf 'Content-Type: text/plain\r\n\r\n%s' "$page"
else
  printf 'Status: 500 Internal Server Error\r\n\r\n'
fi
"#;

/// The broken version starts and listens as the others do.
const STACK: &str = r#"
services:
  front:
    image: box:1
    pull_policy: never
    stop_signal: KILL
    command: [httpd, -f, -p, "80", -h, /www]
    ports: ["80:80"]
    depends_on: [app]
  app:
    image: box:1
    pull_policy: never
    stop_signal: KILL
    command: [sh, -c, "[ VERSION = broken ] || echo VERSION >/index.html; exec httpd -f -p 80 -h /"]
"#;

#[test]
fn a_release_that_turns_the_answer_of_port_80_into_500_is_rolled_back() -> anyhow::Result<()> {
    let cluster = Cluster::start("portprobe", 1, 0)?;
    let node = cluster.first_manager();
    let docker = Docker::start(&cluster.rig, node)?;
    docker.import("box:1", &[("www/cgi-bin/index.cgi", PROXY)], &["ENV PATH=/bin"])?;
    restart_daemon(&cluster, node, &docker)?;
    cluster.command("cluster update --release-monitor 5s", "")?;
    let file = node.dir().join("compose.yaml").display().to_string();
    let deploy = |version: &str| -> anyhow::Result<(bool, String)> {
        fs::write(&file, STACK.replace("VERSION", version))?;
        let output = node.weft(&["stack", "deploy", "-c", &file, "shop"])?;
        Ok((output.success(), output.combined()))
    };
    let serves = |version: &str| {
        cluster.wait(version, || cluster.get(node, 80).ok().filter(|page| page.trim() == version))
    };

    for version in ["v1", "v2"] {
        let (succeeded, output) = deploy(version)?;
        ensure!(succeeded && !output.contains("it is unknown whether"), "{output}");
        serves(version)?;
    }

    let (succeeded, output) = deploy("broken")?;
    ensure!(!succeeded, "{output}");
    ensure!(output.contains("at shop_front, GET / on port 80 gets status 500"), "{output}");
    serves("v2")?;
    cluster.command("stack rm shop", "")?;
    drop(docker);
    cluster.down()
}
