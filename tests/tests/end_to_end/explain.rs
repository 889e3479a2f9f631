//! A person asks why a task does not reach a name, or somebody outside a published port: for each fault
//! that is planted in a running cluster the hop that it breaks is named.

use anyhow::{Context, ensure};
use serde_json::Value;
use std::path::PathBuf;
use weft_rig::{Host, contract};
use weft_tests::Cluster;

/// `ask` runs on the manager, `web` on every node, both on `front`; `db` on `back`; `far` on the last
/// node alone, on `front`.
fn world(name: &str) -> anyhow::Result<Cluster> {
    let cluster = Cluster::start(name, 1, 2)?;
    let manager = cluster.founder();
    for network in ["front", "back"] {
        manager.weft_ok(&["network", "create", network])?;
    }
    for (service, network, replicas, options) in [
        ("ask", "front", "1", &["--constraint", "node.hostname==n1"][..]),
        ("web", "front", "3", &["--replicas-max-per-node", "1"][..]),
        ("far", "front", "1", &["--constraint", "node.hostname==n3"][..]),
        ("db", "back", "1", &[][..]),
    ] {
        let mut words = vec!["service", "create", "--name", service];
        words.extend(["--network", network, "--replicas", replicas]);
        words.extend(options);
        words.extend(["--", "weft", "whoami"]);
        manager.weft_ok(&words)?;
    }
    Ok(cluster)
}

/// What is said of a connection from `ask.1`.
fn explain(cluster: &Cluster, to: &str) -> anyhow::Result<Value> {
    explain_at(cluster.founder(), to)
}

/// The same, asked at one of the managers.
fn explain_at(manager: &Host, to: &str) -> anyhow::Result<Value> {
    said_of(manager, &["ask.1", to])
}

/// What is said of a connection: `TASK NAME[:PORT]` or `NODE:PORT`.
fn said_of(manager: &Host, connection: &[&str]) -> anyhow::Result<Value> {
    let words = [&["explain", "--format", "json"], connection].concat();
    let output = manager.weft(&words)?;
    let said: Value = serde_json::from_str(&output.stdout)
        .with_context(|| format!("{}{}", output.stdout, output.stderr))?;
    let broken = !said["broken"].is_null();
    ensure!(broken != output.success(), "exit status of {said}");
    Ok(said)
}

/// Waits until `hop` is what is broken on the way to `to`, in words with `part`. `plant` breaks it, and
/// is asked each time: the daemon may have put right meanwhile what it found missing.
fn wait_broken(
    cluster: &Cluster,
    to: &str,
    named: (&str, &str),
    plant: impl FnMut() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    wait_broken_on(cluster, &["ask.1", to], named, plant)
}

fn wait_broken_on(
    cluster: &Cluster,
    connection: &[&str],
    (hop, part): (&str, &str),
    mut plant: impl FnMut() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut last = Value::Null;
    cluster
        .wait(&format!("{hop} to be named on {connection:?}"), || {
            plant().ok()?;
            last = said_of(cluster.founder(), connection).ok()?;
            let findings = last["findings"].as_array()?;
            let broken = findings.iter().find(|one| one["grade"] == "problem")?;
            let says = broken["says"].as_str()?;
            (last["broken"] == hop && says.contains(part)).then_some(())
        })
        .with_context(|| format!("it was said: {last:#}"))
}

/// Waits until nothing is broken on the way to `to`.
fn wait_works(cluster: &Cluster, to: &str) -> anyhow::Result<Value> {
    wait_works_on(cluster, &["ask.1", to])
}

fn wait_works_on(cluster: &Cluster, connection: &[&str]) -> anyhow::Result<Value> {
    let mut last = Value::Null;
    cluster
        .wait(&format!("nothing to be broken on {connection:?}"), || {
            last = said_of(cluster.founder(), connection).ok()?;
            last["broken"].is_null().then(|| last.clone())
        })
        .with_context(|| format!("it was said: {last:#}"))
}

/// Runs a program in the namespace of a network on a node.
fn in_network(cluster: &Cluster, host: &Host, name: &str, words: &[&str]) -> anyhow::Result<()> {
    let networks = cluster.ask(&["network", "ls", "--format", "json"])?;
    let network = contract::rows(&networks).iter().clone().find(|network| network["name"] == name);
    let id = network.and_then(|network| network["id"].as_str()).context("no such network")?;
    in_netns(host, &format!("net-{id}"), words)
}

/// Runs a program in one of the daemon's namespaces.
fn in_netns(host: &Host, name: &str, words: &[&str]) -> anyhow::Result<()> {
    let path: PathBuf = host.run_dir().join("netns").join(name);
    let net = format!("--net={}", path.display());
    let mut all = vec!["nsenter", net.as_str()];
    all.extend(words);
    let output = host.sh(&all)?;
    ensure!(output.success(), "{words:?}: {}", output.stderr);
    Ok(())
}

#[test]
fn each_fault_that_is_planted_is_named_by_the_hop_that_it_breaks() -> anyhow::Result<()> {
    let cluster = world("explained")?;
    let manager = cluster.founder();
    let nothing = || Ok(());

    let said = wait_works(&cluster, "web:8000")?;
    let backends = said["backends"].as_array().context("no backends")?;
    ensure!(backends.len() == 3 && backends.iter().all(|one| one["takes"] == true));
    let encrypted = |one: &&Value| one["way"].as_str().is_some_and(|way| way.contains("key 1"));
    ensure!(backends.iter().filter(encrypted).count() == 2, "{said:#}");
    // The same tasks are behind its IPv6 address.
    let vip6 = cluster.in_task_ok("ask.1", &["dig", "+short", "web", "AAAA"])?;
    let said = wait_works(&cluster, &format!("[{}]:8000", vip6.trim()))?;
    ensure!(said["backends"].as_array().map(Vec::len) == Some(3), "{said:#}");

    wait_broken(&cluster, "db:8000", ("network", "on back"), nothing)?;
    wait_broken(&cluster, "wbe", ("name", "wbe"), nothing)?;
    wait_broken(&cluster, "web:81", ("port", "port 81"), nothing)?;

    // Its tasks run, and never become healthy.
    let mut sick = vec!["service", "create", "--detach", "--name", "sick"];
    sick.extend(["--network", "front", "--health-cmd", "false"]);
    sick.extend(["--", "weft", "whoami"]);
    manager.weft_ok(&sick)?;
    wait_broken(&cluster, "sick", ("backends", "none of 1"), nothing)?;
    manager.weft_ok(&["service", "scale", "--detach", "sick=0"])?;
    wait_broken(&cluster, "sick", ("backends", "no tasks"), nothing)?;

    // Somebody takes a device away that belongs to the daemon.
    let down = ["ip", "link", "set", "vx0", "down"];
    wait_broken(&cluster, "far:8000", ("way", "VXLAN device"), || {
        in_network(&cluster, manager, "front", &down)
    })?;
    in_network(&cluster, manager, "front", &["ip", "link", "set", "vx0", "up"])?;
    wait_works(&cluster, "far:8000")?;

    // A firewall that lets managers speak and tasks not.
    let far = cluster.node("n3")?;
    let rules = "add table inet foreign; \
                 add chain inet foreign in { type filter hook input priority 0; }; \
                 add rule inet foreign in udp dport { 4789, 51840 } drop";
    far.sh(&["nft", rules])?;
    wait_broken(&cluster, "far:8000", ("way", "far.1 on n3"), nothing)?;
    far.sh(&["nft", "delete table inet foreign"])?;
    wait_works(&cluster, "far:8000")?;

    // The machine is gone.
    far.cut()?;
    wait_broken(&cluster, "far:8000", ("backends", "n3"), nothing)?;
    far.heal()?;
    cluster.wait_for_nodes(3)?;
    cluster.wait_running("far", 1)?;
    wait_works(&cluster, "far:8000")?;
    cluster.down()
}

/// `web` is published on 8000/tcp and 9000/udp and runs on n2 alone; somebody outside calls n1.
#[test]
fn each_fault_on_the_way_to_a_published_port_is_named_by_the_hop_that_it_breaks()
-> anyhow::Result<()> {
    let cluster = Cluster::start("explainport", 1, 2)?;
    let manager = cluster.founder();
    let on_n2 = ["--constraint", "node.hostname==n2"];
    let mut web = vec!["service", "create", "--name", "web"];
    web.extend(["--publish", "8000:8000", "--publish", "9000:9000/udp"]);
    web.extend(on_n2);
    web.extend(["--", "weft", "whoami", "--udp-port", "9000"]);
    manager.weft_ok(&web)?;
    let mut wrong = vec!["service", "create", "--detach", "--name", "wrong"];
    wrong.extend(["--publish", "8100:81", "--publish", "9100:91/udp"]);
    wrong.extend(on_n2);
    wrong.extend(["--health-cmd", "true", "--", "weft", "whoami"]);
    manager.weft_ok(&wrong)?;
    let mut own = vec!["service", "create", "--name", "own"];
    own.extend(["--publish", "mode=host,published=8200,target=8000"]);
    own.extend(on_n2);
    own.extend(["--", "weft", "whoami"]);
    manager.weft_ok(&own)?;
    let nothing = || Ok(());

    let by_addr = format!("{}:8000", manager.addr());
    for port in ["n1:8000", "n2:8000", "n1:9000/udp", "n2:8200", &by_addr] {
        let said = wait_works_on(&cluster, &[port])?;
        let backends = said["backends"].as_array().context("no backends")?;
        ensure!(backends.len() == 1 && backends[0]["takes"] == true, "{said:#}");
        let findings = said["findings"].as_array().context("no findings")?;
        let about = findings.iter().filter_map(|one| one["about"].as_str());
        let hops = "node published firewall backends balancer way mesh port";
        ensure!(about.eq(hops.split(' ')), "{said:#}");
    }
    let broken = |port: &str, hop, part| wait_broken_on(&cluster, &[port], (hop, part), nothing);
    broken("n1:8001", "published", "nobody publishes 8001/tcp")?;
    broken("n1:8000/udp", "published", "web publishes 8000/tcp")?;
    broken("n1:8200", "backends", "no task of own is on n1")?;
    broken("n1:8100", "port", "does not listen on port 81")?;
    broken("n1:9100/udp", "port", "does not listen on port 91")?;

    // A firewall such as Docker's on the node that is called.
    let drop = "add table ip filter; \
                add chain ip filter FORWARD { type filter hook forward priority 0; policy drop; }";
    manager.sh(&["nft", drop])?;
    broken("n1:8000", "firewall", "chain FORWARD of table ip filter")?;
    manager.sh(&["nft", "delete table ip filter"])?;

    // Devices of the daemon's, on the node that is called and on that of the task.
    let far = cluster.node("n2")?;
    for (host, link, hop, part) in [
        (manager, "vxi", "way", "kernel of n1 lacks"),
        (far, "host0", "mesh", "kernel of n2 lacks"),
    ] {
        let set = |state| in_netns(host, "ingress", &["ip", "link", "set", link, state]);
        wait_broken_on(&cluster, &["n1:8000"], (hop, part), || set("down"))?;
        set("up")?;
        wait_works_on(&cluster, &["n1:8000"])?;
    }

    // One that lets managers speak, and the mesh not.
    let rules = "add table inet foreign; \
                 add chain inet foreign in { type filter hook input priority 0; }; \
                 add rule inet foreign in udp dport { 4789, 51840 } drop";
    far.sh(&["nft", rules])?;
    broken("n1:8000", "way", "web.1 on n2")?;
    far.sh(&["nft", "delete table inet foreign"])?;
    wait_works_on(&cluster, &["n1:8000"])?;

    // The task's machine is gone, and then it is the one that is called.
    far.cut()?;
    broken("n1:8000", "backends", "n2")?;
    broken("n2:8000", "node", "n2 is down")?;
    far.heal()?;
    cluster.wait_for_nodes(3)?;
    manager.weft_ok(&["node", "update", "--availability", "drain", "n3"])?;
    let said = wait_works_on(&cluster, &["n3:8000"])?;
    let drained = said["findings"][0]["says"].as_str().unwrap_or_default();
    ensure!(drained.contains("n3 is drained"), "{said:#}");
    cluster.down()
}

#[test]
fn any_manager_asks_the_node_and_one_that_is_gone_leaves_what_managers_know() -> anyhow::Result<()>
{
    let cluster = Cluster::start("unasked", 3, 1)?;
    let manager = cluster.founder();
    manager.weft_ok(&["network", "create", "front"])?;
    let mut ask = vec!["service", "create", "--name", "ask", "--network", "front"];
    ask.extend(["--constraint", "node.hostname==n4", "--", "weft", "whoami"]);
    manager.weft_ok(&ask)?;
    wait_works(&cluster, "ask:8000")?;
    // Its agent holds one session, with one of them.
    for manager in &cluster.managers {
        let said = explain_at(manager, "ask:8000")?;
        let findings = said["findings"].as_array().context("no findings")?;
        let asked = |one: &Value| one["about"] == "node" && one["grade"] == "ok";
        ensure!(findings.iter().any(asked), "{}: {said:#}", manager.name());
    }
    cluster.node("n4")?.cut()?;
    cluster.wait("what the manager knows alone", || {
        let said = explain(&cluster, "ask").ok()?;
        (said["broken"] == "task" && said["findings"][0]["says"].as_str()?.contains("n4"))
            .then_some(())
    })?;
    cluster.down()
}
