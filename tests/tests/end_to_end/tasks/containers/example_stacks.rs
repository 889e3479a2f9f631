//! Deploys the project's example stack files, with one stub image in place of all their images.

use anyhow::{Context, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use weft_rig::contract;
use weft_tests::{Cluster, Docker, get_from, weft_binary};

/// Responds on the ports of all images in the files, and exits on SIGTERM.
const SERVE: &str = "#!/bin/sh\ntrap exit TERM\nfor port in 80 81 2368 3306 5432 8000; do\n  httpd -p \
                     $port -h /www\ndone\nsleep 1000000 &\nwait\n";

/// Images in the files. The stub image is tagged with these names.
const IMAGES: [&str; 6] = [
    "nginx:1.27",
    "registry.example:5000/shop/api:2.1",
    "postgres:16",
    "example/agent",
    "ghost:5",
    "mysql:8",
];

/// Overrides for a cluster with a single worker, where port 8080 is taken and Docker's socket is
/// not at its default path.
const SINGLE_WORKER_OVERRIDES: &str = r#"
services:
  web: {ports: !override ["8085:80", "127.0.0.1:8086:81"]}
  api: {deploy: {replicas: 1}}
  agent: {volumes: !reset null}
"#;

/// The stack of a user who is limited to that stack.
const CAROLS_STACK: &str = r#"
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

/// Copies the files, and those that they refer to, into a directory on the manager.
fn files(cluster: &Cluster) -> anyhow::Result<PathBuf> {
    let from = Path::new(env!("CARGO_MANIFEST_DIR")).join("../client/stack/tests/files");
    let to = cluster.rig.layout().host_dir("n1").join("stacks");
    fs::create_dir_all(&to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        fs::copy(entry.path(), to.join(entry.file_name()))?;
    }
    fs::write(to.join("db-password.txt"), "hunter2\n")?;
    fs::write(to.join("small.yml"), SINGLE_WORKER_OVERRIDES)?;
    Ok(to)
}

/// Deploys the files, removes them, and checks that nothing is left. The worker uses this Docker.
pub(crate) fn deploy_and_remove(cluster: &Cluster, docker: &Docker) -> anyhow::Result<()> {
    docker.import(
        "stand-in:1",
        &[("bin/serve", SERVE), ("www/health", "fine\n")],
        &["CMD [\"serve\"]", "ENV PATH=/bin"],
    )?;
    for image in IMAGES {
        docker.run(&["tag", "stand-in:1", image])?;
    }
    let manager = cluster.first_manager();
    let worker = cluster.workers[0].name();
    manager.weft_ok(&["node", "update", worker, "--label-add", "disk=ssd"])?;
    let dir = files(cluster)?;
    let path = |name: &str| dir.join(name).display().to_string();

    let checked = manager.weft(&["stack", "config", "--check", &dir.display().to_string()])?;
    ensure!(!checked.success(), "a broken file passed: {}", checked.combined());
    for (file, result) in [("shop.yml", "deployable"), ("broken.yml", "refused")] {
        let reported = checked
            .stdout
            .lines()
            .any(|row| row.contains(&format!("/{file} ")) && row.contains(result));
        ensure!(reported, "{file} is not {result}: {}", checked.stdout);
    }

    let (shop, small, blog) = (path("shop.yml"), path("small.yml"), path("compose.yml"));
    let own = ["stack", "deploy", "-c", &shop, "-c", &small];
    let within = cluster.timeout();
    manager.weft_ok_within(within, &[&own[..], &["own"]].concat())?;
    // The blog publishes port 80, on which the shop has a route.
    let refused = manager.weft(&["stack", "deploy", "-c", &blog, "blog"])?;
    ensure!(
        !refused.success() && refused.stderr.contains("routes of service own_web"),
        "{refused:?}"
    );
    let anyway = path("anyway.yml");
    fs::write(&anyway, "services: {blog: {deploy: {labels: [weft.take-http-ports=true]}}}")?;
    manager.weft_ok_within(within, &["stack", "deploy", "-c", &blog, "-c", &anyway, "blog"])?;
    for port in [8085, 80] {
        let url = format!("http://{}:{port}/health", manager.addr());
        cluster.wait("a response from the stack", || get_from(&cluster.client, &url).ok())?;
    }
    let local = format!("http://{}:8086/health", manager.addr());
    ensure!(
        get_from(&cluster.client, &local).is_err(),
        "a port of 127.0.0.1 is reachable from outside"
    );

    // A dry run reports exactly the keys that would change.
    let dry = manager.weft_ok(&[&own[..], &["--dry-run", "own"]].concat())?;
    ensure!(dry.trim().is_empty(), "a second deployment would {dry}");
    let production = path("shop-production.yml");
    let dry_run = ["stack", "deploy", "--dry-run", "-c", &shop, "-c", &production];
    let taken = manager.weft(&[&dry_run[..], &["own"]].concat())?.combined();
    ensure!(taken.contains("port 80/tcp is published by service blog_blog"), "{taken}");
    let dry = manager.weft_ok(&[&dry_run[..], &["-c", &small, "own"]].concat())?;
    for line in ["would update service own_web", "  deploy.replicas: 2 -> 5"] {
        ensure!(dry.lines().any(|reported| reported == line), "no {line:?} in {dry}");
    }

    a_stack_user_deploys_their_stack(cluster)?;

    manager.weft_ok_within(within, &["stack", "rm", "own", "blog"])?;
    for kind in ["service", "network", "secret", "config"] {
        let left = manager.weft_json(&[kind, "ls", "--format", "json"])?;
        for row in contract::rows(&left) {
            let name = row["name"].as_str().context("a name")?;
            let own = ["own_", "blog_", "carol_"].iter().any(|stack| name.starts_with(stack));
            ensure!(!own, "{kind} {name} is left");
        }
    }
    // The command waits until they have stopped; the node removes them afterward.
    let running = docker.run(&["ps", "--format", "{{.Names}}"])?;
    ensure!(!running.contains("own_"), "{running}");
    cluster.wait("the removal of the stack's containers", || {
        let all = docker.run(&["ps", "-a", "--format", "{{.Names}}"]).ok()?;
        (!all.contains("own_")).then_some(())
    })
}

fn a_stack_user_deploys_their_stack(cluster: &Cluster) -> anyhow::Result<()> {
    let workstation = tempfile::tempdir()?;
    let (bundle, file) =
        (workstation.path().join("carol.weft"), workstation.path().join("compose.yml"));
    fs::write(&file, CAROLS_STACK)?;
    let (bundle, file) = (bundle.display().to_string(), file.display().to_string());
    cluster.first_manager().weft_ok(&[
        "user", "create", "carol", "--role", "operator", "--stack", "carol", "--out", &bundle,
    ])?;
    // Only the nodes have the stand-in for the image.
    cluster.first_manager().weft_ok(&["user", "update", "carol", "--allow", "image=*"])?;
    let weft = |args: &[&str]| {
        let mut command = Command::new(weft_binary()?);
        command
            .args(args)
            .env("WEFT_CONFIG", workstation.path())
            .env_remove("WEFT_SOCKET")
            .env_remove("WEFT_CONTEXT");
        let output = cluster.client.run_within(cluster.timeout(), command)?;
        ensure!(output.success(), "weft {args:?}: {}", output.combined());
        Ok(output.stdout)
    };
    weft(&["context", "import", &bundle, "--name", "carol"])?;
    weft(&["--context", "carol", "stack", "deploy", "-c", &file, "carol"])?;
    let secrets = weft(&["--context", "carol", "secret", "ls"])?;
    ensure!(secrets.contains("carol_pw") && !secrets.contains("own_"), "{secrets}");
    weft(&["--context", "carol", "stack", "rm", "carol"])?;
    Ok(())
}
