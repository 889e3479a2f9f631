//! Clusters across NAT: nodes in clouds and homes reach each other, directly or through a manager,
//! and report it if they cannot.

mod internet;
mod paths;
mod relay;
mod traffic;
mod trials;

use anyhow::{Context, ensure};
use internet::Place::{Cloud, Home, Neighbour, Public, RandomHome};
use internet::{Internet, Place, words};
use serde_json::Value;
use std::thread;
use weft_proto::defaults::HEALTH_PORT;
use weft_rig::contract;
use weft_tests::{Machines, distinct, get_from};

/// Starts a cluster whose first nodes are managers, with `web` on all nodes.
fn start(
    name: &str,
    kind: &Machines,
    managers: usize,
    places: &[Place],
) -> anyhow::Result<Internet> {
    let mut net = Internet::build(name, kind, places)?;
    net.form(managers, places.len() - managers)?;
    deploy(&net)?;
    Ok(net)
}

/// Creates `web` while the nodes look for their paths, and waits for both.
fn deploy(net: &Internet) -> anyhow::Result<()> {
    thread::scope(|scope| -> anyhow::Result<()> {
        let service = scope.spawn(|| traffic::deploy(net));
        paths::wait_until_known(net)?;
        service.join().ok().context("the deployment panicked")?
    })
}

/// Checks that no request fails, neither now nor once the paths are those that the routers allow,
/// and that `explain` names them.
fn check(net: &Internet) -> anyhow::Result<()> {
    let tasks = traffic::web_tasks(net)?;
    traffic::check(net, &tasks)?;
    paths::wait_until_settled(net)?;
    traffic::check(net, &tasks)?;
    tasks.iter().try_for_each(|task| paths::check_explain(net, net.machine(&task.node)?, task))
}

fn check_exec_and_logs(net: &Internet) -> anyhow::Result<()> {
    for task in traffic::web_tasks(net)? {
        assert_eq!(net.weft(&format!("exec {} echo hello", task.name))?, "hello\n");
        let logs = net.weft(&format!("service logs --tail 5 {}", task.name))?;
        ensure!(logs.contains("GET /"), "{} on {}: {logs}", task.name, task.node);
    }
    Ok(())
}

/// Of a task for each node, only those on one side of NAT may run.
fn check_that_an_unencrypted_network_is_refused(net: &Internet) -> anyhow::Result<()> {
    net.weft("network create --opt encrypted=false open")?;
    net.weft(&format!(
        "service create --detach --name clear --network open --replicas {} \
         --replicas-max-per-node 1 -- weft whoami",
        net.nodes().len()
    ))?;
    let tasks = net.wait("a task that is refused because of NAT", || {
        let tasks = net.cluster.query_json(&words("service ps clear --format json"))?;
        ensure!(tasks.to_string().contains("NAT"), "{tasks:#}");
        Ok(tasks)
    })?;
    let nodes = contract::rows(&tasks).iter().filter_map(|task| task["node"].as_str());
    let sides = nodes.filter_map(|node| Some(&net.machine(node).ok()?.routers));
    ensure!(distinct(sides).len() == 1, "{tasks:#}");
    Ok(())
}

#[test]
fn a_cloud_and_two_homes_with_the_same_address_are_one_cluster() -> anyhow::Result<()> {
    let net = start("nat-homes", &Machines::from_env()?, 1, &[Cloud, Neighbour, Home, RandomHome])?;
    assert_eq!(net.machine("n3")?.host.addr(), net.machine("n4")?.host.addr());
    check(&net)?;
    check_exec_and_logs(&net)?;
    check_that_an_unencrypted_network_is_refused(&net)?;
    net.cluster.down()
}

/// Always on namespaces: the test cannot open sockets in a guest.
#[test]
fn a_relay_can_neither_read_nor_forge_and_another_replaces_it() -> anyhow::Result<()> {
    let places = [Cloud, Cloud, Public, RandomHome, RandomHome];
    let mut net = start("nat-relay", &Machines::Namespaces, 3, &places)?;
    net.cluster.wait_for_voters(3)?;
    traffic::check(&net, &traffic::web_tasks(&net)?)?;
    let (from, to) = (net.machine("n4")?, net.machine("n5")?);
    relay::check_that_it_sees_no_clear_text(&net, from, to)?;
    relay::check_that_forged_frames_are_dropped(&net, from, to)?;
    relay::kill(&mut net, "n4", "n5")?;
    net.cluster.down()
}

/// Checks what `node ls`, `doctor` and the metrics of the manager say about `n3`.
fn check_reports(net: &Internet, is_blocked: bool) -> anyhow::Result<()> {
    let manager = net.cluster.first_manager();
    let listed = manager.weft(&["node", "ls"])?.combined();
    let is_problem = |line: &str| line.contains("cannot reach") && line.contains("51840/udp");
    ensure!(listed.contains("n3") && listed.lines().any(is_problem) == is_blocked, "{listed}");

    for host in [manager, &net.machine("n3")?.host] {
        let report: Value =
            serde_json::from_str(&host.weft(&words("doctor --format json"))?.stdout)?;
        let findings = report.as_array().context("no list")?;
        let is_problem = |found: &Value| {
            found["about"] == "peers"
                && found["grade"] == "problem"
                && found.to_string().contains("51840/udp")
        };
        ensure!(findings.iter().any(is_problem) == is_blocked, "{}: {report:#}", host.name());
    }

    let url = format!("http://{}:{HEALTH_PORT}/metrics", manager.addr());
    let page = get_from(manager, &url)?;
    let sample =
        page.lines().find(|line| line.starts_with("weft_peer_up{") && line.contains("peer=\"n3\""));
    let value = if is_blocked { " 0" } else { " 1" };
    ensure!(sample.is_some_and(|line| line.ends_with(value)), "weft_peer_up: {sample:?}");
    Ok(())
}

#[test]
fn blocked_udp_is_reported_and_the_node_recovers_when_it_is_opened() -> anyhow::Result<()> {
    let places = [Public, RandomHome, Home];
    let mut net = Internet::build("nat-blocked", &Machines::from_env()?, &places)?;
    net.form(1, 1)?;
    deploy(&net)?;
    let blocked = net.machine("n3")?;
    net.router(blocked).block_udp(None)?;
    let join = net.join(blocked, "worker")?;
    ensure!(join.status.code() == Some(1) && join.stderr.contains("51840/udp"), "{join:?}");
    net.wait("the reports of the closed port", || check_reports(&net, true))?;
    // It runs a task, which the other nodes must leave out.
    traffic::task_on(&net, "web", blocked)?;
    traffic::check(&net, &traffic::web_tasks(&net)?)?;

    net.router(blocked).unblock()?;
    let again = net.join(blocked, "worker")?;
    ensure!(again.success(), "{again:?}");
    let host = blocked.host.clone();
    net.cluster.workers.push(host);
    paths::wait_until_settled(&net)?;
    traffic::check(&net, &traffic::web_tasks(&net)?)?;
    net.wait("the reports to end", || check_reports(&net, false))?;
    net.cluster.down()
}
