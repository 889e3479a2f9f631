//! Deploys the project's own stack files, with an image that stands in for all of theirs.

use anyhow::{Context, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use weft_rig::contract;
use weft_tests::{Cluster, Docker, get_from, weft_binary};

/// Answers on the ports of all images in the files, and ends when it is asked to.
const SERVE: &str = "#!/bin/sh\ntrap exit TERM\nfor port in 80 81 2368 3306 5432 8000; do\n  httpd -p \
                     $port -h /www\ndone\nsleep 1000000 &\nwait\n";

/// Images of the files, whose names the stand-in gets.
const IMAGES: [&str; 6] = [
    "nginx:1.27",
    "registry.example:5000/shop/api:2.1",
    "postgres:16",
    "example/agent",
    "ghost:5",
    "mysql:8",
];

/// Changes for a cluster with a single worker, where other services have port 8080, and without
/// Docker's socket at its usual place.
const SMALL: &str = r#"
services:
  web: {ports: !override ["8085:80", "127.0.0.1:8086:81"]}
  api: {deploy: {replicas: 1}}
  agent: {volumes: !reset null}
"#;

/// The stack of somebody who is limited to it.
const OF_CAROL: &str = r#"
services:
  web:
    image: ghost:5
    ports: ["8090:8000"]
    networks: [own]
    secrets: [pw]
    configs: [site]
networks: {own: {}}
secrets: {pw: {content: hunter2}}
configs: {site: {content: "none"}}
"#;

/// Copies the files into a folder of the manager, with what they refer to.
fn files(cluster: &Cluster) -> anyhow::Result<PathBuf> {
    let from = Path::new(env!("CARGO_MANIFEST_DIR")).join("../client/stack/tests/files");
    let to = cluster.rig.layout().host_dir("n1").join("stacks");
    fs::create_dir_all(&to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        fs::copy(entry.path(), to.join(entry.file_name()))?;
    }
    fs::write(to.join("db-password.txt"), "hunter2\n")?;
    fs::write(to.join("small.yml"), SMALL)?;
    Ok(to)
}

/// Deploys the files, and removes them without a trace. The worker has this Docker.
pub(crate) fn deploy_and_vanish(cluster: &Cluster, docker: &Docker) -> anyhow::Result<()> {
    docker.import(
        "stand-in:1",
        &[("bin/serve", SERVE), ("www/health", "fine\n")],
        &["CMD [\"serve\"]", "ENV PATH=/bin"],
    )?;
    for image in IMAGES {
        docker.run(&["tag", "stand-in:1", image])?;
    }
    let manager = cluster.founder();
    let worker = cluster.workers[0].name();
    manager.weft_ok(&["node", "update", worker, "--label-add", "disk=ssd"])?;
    let folder = files(cluster)?;
    let path = |name: &str| folder.join(name).display().to_string();

    let checked = manager.weft(&["stack", "config", "--check", &folder.display().to_string()])?;
    ensure!(!checked.success(), "a broken file passed: {}", checked.said());
    for (file, result) in [("shop.yml", "deployable"), ("broken.yml", "refused")] {
        let told = checked
            .stdout
            .lines()
            .any(|row| row.contains(&format!("/{file} ")) && row.contains(result));
        ensure!(told, "{file} is not {result}: {}", checked.stdout);
    }

    let (shop, small, blog) = (path("shop.yml"), path("small.yml"), path("compose.yml"));
    let own = ["stack", "deploy", "-c", &shop, "-c", &small];
    let within = cluster.ceiling();
    manager.weft_ok_within(within, &[&own[..], &["own"]].concat())?;
    manager.weft_ok_within(within, &["stack", "deploy", "-c", &blog, "blog"])?;
    for port in [8085, 80] {
        let url = format!("http://{}:{port}/health", manager.addr());
        cluster.wait("an answer of the stack", || get_from(&cluster.client, &url).ok())?;
    }
    let local = format!("http://{}:8086/health", manager.addr());
    ensure!(get_from(&cluster.client, &local).is_err(), "a port of 127.0.0.1 answers everybody");

    // What would change is told down to the key, and nothing else.
    let dry = manager.weft_ok(&[&own[..], &["--dry-run", "own"]].concat())?;
    ensure!(dry.trim().is_empty(), "a second deployment would {dry}");
    let production = path("shop-production.yml");
    let dry = manager.weft_ok(&[&own[..], &["-c", &production, "--dry-run", "own"]].concat())?;
    for line in ["would update service own_web", "  deploy.replicas: 2 -> 5"] {
        ensure!(dry.lines().any(|told| told == line), "no {line:?} in {dry}");
    }

    somebody_limited_deploys_her_stack(cluster)?;

    manager.weft_ok_within(within, &["stack", "rm", "own", "blog"])?;
    for kind in ["service", "network", "secret", "config"] {
        let left = manager.weft_json(&[kind, "ls", "--format", "json"])?;
        for row in contract::rows(&left) {
            let name = row["name"].as_str().context("a name")?;
            let own = ["own_", "blog_", "carol_"].iter().any(|stack| name.starts_with(stack));
            ensure!(!own, "{kind} {name} is left");
        }
    }
    let containers = docker.run(&["ps", "-a", "--format", "{{.Names}}"])?;
    ensure!(!containers.contains("own_"), "{containers}");
    Ok(())
}

fn somebody_limited_deploys_her_stack(cluster: &Cluster) -> anyhow::Result<()> {
    let desk = tempfile::tempdir()?;
    let (bundle, file) = (desk.path().join("carol.weft"), desk.path().join("compose.yml"));
    fs::write(&file, OF_CAROL)?;
    let (bundle, file) = (bundle.display().to_string(), file.display().to_string());
    cluster.founder().weft_ok(&[
        "user", "create", "carol", "--role", "operator", "--stack", "carol", "--out", &bundle,
    ])?;
    let weft = |words: &[&str]| {
        let mut command = Command::new(weft_binary()?);
        command
            .args(words)
            .env("WEFT_CONFIG", desk.path())
            .env_remove("WEFT_SOCKET")
            .env_remove("WEFT_CONTEXT");
        let output = cluster.client.run_within(cluster.ceiling(), command)?;
        ensure!(output.success(), "weft {words:?}: {}", output.said());
        Ok(output.stdout)
    };
    weft(&["context", "import", &bundle, "--name", "carol"])?;
    weft(&["--context", "carol", "stack", "deploy", "-c", &file, "carol"])?;
    let secrets = weft(&["--context", "carol", "secret", "ls"])?;
    ensure!(secrets.contains("carol_pw") && !secrets.contains("own_"), "{secrets}");
    weft(&["--context", "carol", "stack", "rm", "carol"])?;
    Ok(())
}
