//! A stack of 500 services with 8 KB of variables each has all protections of a release.

use anyhow::{Context, ensure};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;
use std::{fs, thread};
use weft_rig::{Host, Output, contract};
use weft_tests::{Cluster, Suite, service_variables, weft_binary};

const SERVICES: usize = 500;
/// Each service gets so many variables from an env file, with values of so many bytes.
const VARIABLES: usize = 64;
const VALUE_BYTES: usize = 128;

/// The services that have a task, and the ports at which they answer with their version.
const SERVERS: [(&str, u16); 3] = [("web", 8080), ("admin", 8081), (LAST, 8082)];
/// It depends on all others, so they have all changed when it crashes.
const LAST: &str = "front";
const IMAGE: &str = "server:1";

/// For unoptimized daemons on a busy machine.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(600);

#[test]
fn a_bad_release_of_500_services_goes_back_by_itself() -> anyhow::Result<()> {
    let cluster = start("bigstack", 1)?;
    let manager = cluster.first_manager();
    ends_with(0, &deploy(manager, 1, Last::Works)?)?;
    check_version(&cluster, 1)?;

    ends_with(1, &deploy(manager, 2, Last::Crashes)?)?;
    check_version(&cluster, 1)?;

    ends_with(0, &deploy(manager, 3, Last::Works)?)?;
    check_version(&cluster, 3)?;
    ends_with(0, &weft(manager, &["stack", "rollback", "big"])?)?;
    check_version(&cluster, 1)?;

    check_history(&cluster)?;
    cluster.down()
}

#[test]
fn releases_of_500_services_through_a_follower_outlast_their_leader() -> anyhow::Result<()> {
    let cluster = start("bigleader", 3)?;
    ends_with(0, &deploy(follower(&cluster)?, 1, Last::Works)?)?;
    check_version(&cluster, 1)?;

    ends_with(1, &deploy_and_kill_leader(&cluster, 2, Last::Crashes)?)?;
    check_version(&cluster, 1)?;

    ends_with(0, &deploy_and_kill_leader(&cluster, 3, Last::Works)?)?;
    check_version(&cluster, 3)?;
    ends_with(0, &weft(follower(&cluster)?, &["stack", "rollback", "big"])?)?;
    check_version(&cluster, 1)?;

    check_history(&cluster)?;
    cluster.down()
}

/// How the service [`LAST`] behaves in a version.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Last {
    Works,
    Crashes,
}

/// The tasks run on a worker, so the loss of a manager does not move them.
fn start(name: &str, managers: usize) -> anyhow::Result<Cluster> {
    let cluster = Suite::Docker.start(name, managers, 1)?;
    let engine = cluster.engine.as_ref().context("the cluster has no engine")?;
    engine.import(IMAGE, &[("www/index.html", "")], &["ENV PATH=/bin"])?;
    Ok(cluster)
}

fn follower(cluster: &Cluster) -> anyhow::Result<&Host> {
    let leader = cluster.leader()?;
    cluster.managers.iter().find(|it| it.name() != leader.name()).context("no follower")
}

fn weft(manager: &Host, args: &[&str]) -> anyhow::Result<Output> {
    let mut command = Command::new(weft_binary()?);
    command.args(contract::socket_option(&manager.socket())).args(args);
    Ok(manager.run_within(RELEASE_TIMEOUT, command)?)
}

fn ends_with(code: i32, output: &Output) -> anyhow::Result<()> {
    let status = output.status;
    ensure!(status.code() == Some(code), "{status} instead of {code}: {}", output.stderr);
    Ok(())
}

/// The lines of the env file, all of which differ from those of other versions.
fn shared_variables(version: u32) -> impl Iterator<Item = String> {
    (0..VARIABLES).map(move |number| format!("SETTING_{number}={version:x<VALUE_BYTES$}"))
}

fn compose_file(last: Last) -> Value {
    let service = |name: &str, replicas: u32| {
        json!({
            "image": IMAGE,
            "pull_policy": "never",
            "init": true,
            "env_file": ["shared.env"],
            "environment": {"NAME": name},
            "command": ["sh", "-c", "echo $$VERSION >/www/index.html; exec httpd -f -p 80 -h /www"],
            "deploy": {"replicas": replicas, "placement": {"constraints": ["node.role==worker"]}},
        })
    };
    let mut services = Map::new();
    for number in SERVERS.len()..SERVICES {
        let name = format!("idle-{number}");
        services.insert(name.clone(), service(&name, 0));
    }
    for (name, port) in SERVERS {
        let mut server = service(name, 1);
        server["ports"] = json!([format!("{port}:80")]);
        if name == LAST {
            server["depends_on"] = services.keys().cloned().collect();
        }
        if name == LAST && last == Last::Crashes {
            server["command"] = json!(["sh", "-c", "httpd -p 80 -h /www; sleep 3; exit 1"]);
        }
        services.insert(name.to_owned(), server);
    }
    json!({"services": services})
}

fn deploy(manager: &Host, version: u32, last: Last) -> anyhow::Result<Output> {
    let dir = tempfile::tempdir()?;
    let lines: Vec<_> = shared_variables(version).chain([format!("VERSION={version}")]).collect();
    fs::write(dir.path().join("shared.env"), lines.join("\n"))?;
    let file = dir.path().join("compose.yaml");
    fs::write(&file, format!("{:#}", compose_file(last)))?;
    weft(manager, &["stack", "deploy", "-c", &file.display().to_string(), "big"])
}

/// Deploys through a follower. Once one service has changed, another manager must take over.
fn deploy_and_kill_leader(cluster: &Cluster, version: u32, last: Last) -> anyhow::Result<Output> {
    let through = follower(cluster)?;
    let has_changed = || {
        let shown = through.weft_ok(&["service", "inspect", "big_idle-100"]);
        shown.is_ok_and(|it| it.contains(&format!("VERSION={version}")))
    };
    thread::scope(|scope| {
        let deployment = scope.spawn(|| deploy(through, version, last));
        cluster.rig.wait_for("a changed service", RELEASE_TIMEOUT, || {
            (deployment.is_finished() || has_changed()).then_some(())
        })?;
        let was_under_way = !deployment.is_finished();
        replace_leader(cluster)?;
        let output = deployment.join().ok().context("the deployment has panicked")??;
        ensure!(was_under_way, "it has ended before the leader was killed: {}", output.stderr);
        Ok(output)
    })
}

fn replace_leader(cluster: &Cluster) -> anyhow::Result<()> {
    let killed = cluster.leader()?;
    killed.kill_daemon()?;
    cluster
        .wait("another leader", || cluster.leader().ok().filter(|it| it.name() != killed.name()))?;
    killed.start_daemon()?;
    killed.wait_ready(cluster.timeout())?;
    cluster.wait("the old leader to respond", || killed.weft_ok(&["node", "ls"]).ok())?;
    cluster.wait_for_nodes(cluster.nodes().count())
}

/// Checks that the servers answer with a version, and that every service has its variables.
fn check_version(cluster: &Cluster, version: u32) -> anyhow::Result<()> {
    for (name, port) in SERVERS {
        let get = || cluster.get(&cluster.workers[0], port).ok();
        let page = cluster.wait(&format!("an answer of {name}"), get)?;
        ensure!(page.trim() == version.to_string(), "{name} answers {page:?} instead of {version}");
    }
    let services = service_variables(cluster.first_manager())?;
    ensure!(services.len() == SERVICES, "there are {} services", services.len());
    for (service, found) in services {
        let name = service.strip_prefix("big_").context("a service of no stack")?;
        let own = [format!("VERSION={version}"), format!("NAME={name}")];
        let expected: BTreeSet<_> = shared_variables(version).chain(own).collect();
        ensure!(found == expected, "{service} does not have version {version}: {found:?}");
    }
    Ok(())
}

fn check_history(cluster: &Cluster) -> anyhow::Result<()> {
    let history = cluster.query_json(&["stack", "history", "big", "--format", "json"])?;
    let states: Vec<_> =
        contract::rows(&history).iter().filter_map(|release| release["state"].as_str()).collect();
    ensure!(states == ["succeeded", "rolled-back", "succeeded", "succeeded"], "{states:?}");
    Ok(())
}
