//! `weft explain` reports why a task cannot reach a name, or an external client a published port.
//! For each fault that is injected into a running cluster, it must name the broken hop.

use anyhow::{Context, ensure};
use serde_json::Value;
use std::path::PathBuf;
use weft_rig::{Host, contract};
use weft_tests::Cluster;

/// `ask` runs on the manager, `web` on every node, both on `front`; `db` on `back`; `far` on the last
/// node alone, on `front`.
fn start_cluster(name: &str) -> anyhow::Result<Cluster> {
    let cluster = Cluster::start(name, 1, 2)?;
    let manager = cluster.first_manager();
    for network in ["front", "back"] {
        manager.weft_ok(&["network", "create", "--ipv6", network])?;
    }
    for (service, network, replicas, options) in [
        ("ask", "front", "1", &["--constraint", "node.hostname==n1"][..]),
        ("web", "front", "3", &["--replicas-max-per-node", "1"][..]),
        ("far", "front", "1", &["--constraint", "node.hostname==n3"][..]),
        ("db", "back", "1", &[][..]),
    ] {
        let mut args = vec!["service", "create", "--name", service];
        args.extend(["--network", network, "--replicas", replicas]);
        args.extend(options);
        args.extend(["--", "weft", "whoami"]);
        manager.weft_ok(&args)?;
    }
    Ok(cluster)
}

/// Explains a connection from `ask.1`.
fn explain(cluster: &Cluster, to: &str) -> anyhow::Result<Value> {
    explain_at(cluster.first_manager(), to)
}

/// Like [`explain`], on a specific manager.
fn explain_at(manager: &Host, to: &str) -> anyhow::Result<Value> {
    explain_connection(manager, &["ask.1", to])
}

/// Explains a connection: `TASK NAME[:PORT]` or `NODE:PORT`.
fn explain_connection(manager: &Host, connection: &[&str]) -> anyhow::Result<Value> {
    let args = [&["explain", "--format", "json"], connection].concat();
    let output = manager.weft(&args)?;
    let report: Value = serde_json::from_str(&output.stdout)
        .with_context(|| format!("{}{}", output.stdout, output.stderr))?;
    let broken = !report["broken"].is_null();
    ensure!(broken != output.success(), "exit status of {report}");
    Ok(report)
}

/// Waits until `hop` is reported as broken on the path to `to`, with `part` in its message.
/// `inject` breaks it, and is called before each check, since the daemon may have repaired it.
fn wait_broken(
    cluster: &Cluster,
    to: &str,
    hop: &str,
    part: &str,
    inject: impl FnMut() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    wait_broken_on(cluster, &["ask.1", to], hop, part, inject)
}

fn wait_broken_on(
    cluster: &Cluster,
    connection: &[&str],
    hop: &str,
    part: &str,
    mut inject: impl FnMut() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut last = Value::Null;
    cluster
        .wait(&format!("{hop} to be named on {connection:?}"), || {
            inject().ok()?;
            last = explain_connection(cluster.first_manager(), connection).ok()?;
            let findings = last["findings"].as_array()?;
            let broken = findings.iter().find(|one| one["grade"] == "problem")?;
            let says = broken["says"].as_str()?;
            (last["broken"] == hop && says.contains(part)).then_some(())
        })
        .with_context(|| format!("last result: {last:#}"))
}

/// Waits until nothing is broken on the path to `to`.
fn wait_works(cluster: &Cluster, to: &str) -> anyhow::Result<Value> {
    wait_works_on(cluster, &["ask.1", to])
}

fn wait_works_on(cluster: &Cluster, connection: &[&str]) -> anyhow::Result<Value> {
    let mut last = Value::Null;
    cluster
        .wait(&format!("nothing to be broken on {connection:?}"), || {
            last = explain_connection(cluster.first_manager(), connection).ok()?;
            last["broken"].is_null().then(|| last.clone())
        })
        .with_context(|| format!("last result: {last:#}"))
}

/// Runs a program in the namespace of a network on a node.
fn in_network(cluster: &Cluster, host: &Host, name: &str, args: &[&str]) -> anyhow::Result<()> {
    let networks = cluster.query_json(&["network", "ls", "--format", "json"])?;
    let network = contract::rows(&networks).iter().clone().find(|network| network["name"] == name);
    let id = network.and_then(|network| network["id"].as_str()).context("no such network")?;
    in_netns(host, &format!("net-{id}"), args)
}

/// Runs a program in one of the daemon's namespaces.
fn in_netns(host: &Host, name: &str, args: &[&str]) -> anyhow::Result<()> {
    let path: PathBuf = host.run_dir().join("netns").join(name);
    let net = format!("--net={}", path.display());
    let mut all = vec!["nsenter", net.as_str()];
    all.extend(args);
    let output = host.sh(&all)?;
    ensure!(output.success(), "{args:?}: {}", output.stderr);
    Ok(())
}

#[test]
fn each_injected_fault_is_reported_at_the_hop_that_it_breaks() -> anyhow::Result<()> {
    let cluster = start_cluster("explained")?;
    let manager = cluster.first_manager();
    let nothing = || Ok(());

    let output = wait_works(&cluster, "web:8000")?;
    let backends = output["backends"].as_array().context("no backends")?;
    ensure!(backends.len() == 3 && backends.iter().all(|one| one["takes"] == true));
    let encrypted = |one: &&Value| one["way"].as_str().is_some_and(|way| way.contains("key 1"));
    ensure!(backends.iter().filter(encrypted).count() == 2, "{output:#}");
    // The same tasks are behind its IPv6 address.
    let vip6 = cluster.in_task_ok("ask.1", &["dig", "+short", "web", "AAAA"])?;
    let output = wait_works(&cluster, &format!("[{}]:8000", vip6.trim()))?;
    ensure!(output["backends"].as_array().map(Vec::len) == Some(3), "{output:#}");

    wait_broken(&cluster, "db:8000", "network", "on back", nothing)?;
    wait_broken(&cluster, "wbe", "name", "wbe", nothing)?;
    wait_broken(&cluster, "web:81", "port", "port 81", nothing)?;

    // Its tasks run, and never become healthy.
    let mut sick = vec!["service", "create", "--detach", "--name", "sick"];
    sick.extend(["--network", "front", "--health-cmd", "false"]);
    sick.extend(["--", "weft", "whoami"]);
    manager.weft_ok(&sick)?;
    wait_broken(&cluster, "sick", "backends", "none of 1", nothing)?;
    manager.weft_ok(&["service", "scale", "--detach", "sick=0"])?;
    wait_broken(&cluster, "sick", "backends", "no tasks", nothing)?;

    // Another program takes down one of the daemon's devices.
    let down = ["ip", "link", "set", "vx0", "down"];
    wait_broken(&cluster, "far:8000", "way", "VXLAN device", || {
        in_network(&cluster, manager, "front", &down)
    })?;
    in_network(&cluster, manager, "front", &["ip", "link", "set", "vx0", "up"])?;
    wait_works(&cluster, "far:8000")?;

    // A firewall that allows control traffic, and blocks task traffic.
    let far = cluster.node("n3")?;
    let rules = "add table inet foreign; \
                 add chain inet foreign in { type filter hook input priority 0; }; \
                 add rule inet foreign in udp dport { 4789, 51840 } drop";
    far.sh(&["nft", rules])?;
    wait_broken(&cluster, "far:8000", "way", "far.1 on n3", nothing)?;
    far.sh(&["nft", "delete table inet foreign"])?;
    wait_works(&cluster, "far:8000")?;

    // The machine is unreachable.
    far.cut()?;
    wait_broken(&cluster, "far:8000", "backends", "n3", nothing)?;
    far.heal()?;
    cluster.wait_for_nodes(3)?;
    cluster.wait_running("far", 1)?;
    wait_works(&cluster, "far:8000")?;
    cluster.down()
}

/// `web` is published on 8000/tcp and 9000/udp and runs only on n2; an external client connects to
/// n1.
#[test]
fn each_fault_on_the_path_to_a_published_port_is_reported_at_the_hop_that_it_breaks()
-> anyhow::Result<()> {
    let cluster = Cluster::start("explainport", 1, 2)?;
    let manager = cluster.first_manager();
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
        let output = wait_works_on(&cluster, &[port])?;
        let backends = output["backends"].as_array().context("no backends")?;
        ensure!(backends.len() == 1 && backends[0]["takes"] == true, "{output:#}");
        let findings = output["findings"].as_array().context("no findings")?;
        let about = findings.iter().filter_map(|one| one["about"].as_str());
        let hops = "node published firewall backends balancer way mesh port";
        ensure!(about.eq(hops.split(' ')), "{output:#}");
    }
    let broken = |port: &str, hop, part| wait_broken_on(&cluster, &[port], hop, part, nothing);
    broken("n1:8001", "published", "no service publishes 8001/tcp")?;
    broken("n1:8000/udp", "published", "web publishes 8000/tcp")?;
    broken("n1:8200", "backends", "no task of own is on n1")?;
    broken("n1:8100", "port", "does not listen on port 81")?;
    broken("n1:9100/udp", "port", "does not listen on port 91")?;

    // A handwritten firewall on the node that the client connects to.
    let drop = "add table inet filter; \
                add chain inet filter forward { type filter hook forward priority 0; policy drop; }";
    manager.sh(&["nft", drop])?;
    broken("n1:8000", "firewall", "chain forward of table inet filter")?;
    manager.sh(&["nft", "delete table inet filter"])?;

    // The daemon's devices, on the node that the client connects to and on the task's node.
    let far = cluster.node("n2")?;
    for (host, link, hop, part) in [
        (manager, "vxi", "way", "kernel of n1 lacks"),
        (far, "host0", "mesh", "kernel of n2 lacks"),
    ] {
        let set = |state| in_netns(host, "ingress", &["ip", "link", "set", link, state]);
        wait_broken_on(&cluster, &["n1:8000"], hop, part, || set("down"))?;
        set("up")?;
        wait_works_on(&cluster, &["n1:8000"])?;
    }

    // A firewall that allows control traffic, and blocks the routing mesh.
    let rules = "add table inet foreign; \
                 add chain inet foreign in { type filter hook input priority 0; }; \
                 add rule inet foreign in udp dport { 4789, 51840 } drop";
    far.sh(&["nft", rules])?;
    broken("n1:8000", "way", "web.1 on n2")?;
    far.sh(&["nft", "delete table inet foreign"])?;
    wait_works_on(&cluster, &["n1:8000"])?;

    // The task's machine is unreachable, and then the client connects to that machine.
    far.cut()?;
    broken("n1:8000", "backends", "n2")?;
    broken("n2:8000", "node", "n2 is down")?;
    far.heal()?;
    cluster.wait_for_nodes(3)?;
    manager.weft_ok(&["node", "update", "--availability", "drain", "n3"])?;
    let output = wait_works_on(&cluster, &["n3:8000"])?;
    let drained = output["findings"][0]["says"].as_str().unwrap_or_default();
    ensure!(drained.contains("n3 is drained"), "{output:#}");
    cluster.down()
}

#[test]
fn any_manager_queries_the_node_and_falls_back_to_cluster_state_if_it_is_unreachable()
-> anyhow::Result<()> {
    let cluster = Cluster::start("unasked", 3, 1)?;
    let manager = cluster.first_manager();
    manager.weft_ok(&["network", "create", "front"])?;
    let mut ask = vec!["service", "create", "--name", "ask", "--network", "front"];
    ask.extend(["--constraint", "node.hostname==n4", "--", "weft", "whoami"]);
    manager.weft_ok(&ask)?;
    wait_works(&cluster, "ask:8000")?;
    // Its agent has a session with only one of them.
    for manager in &cluster.managers {
        let output = explain_at(manager, "ask:8000")?;
        let findings = output["findings"].as_array().context("no findings")?;
        let requested = |one: &Value| one["about"] == "node" && one["grade"] == "ok";
        ensure!(findings.iter().any(requested), "{}: {output:#}", manager.name());
    }
    cluster.node("n4")?.cut()?;
    cluster.wait("a result from the manager's state alone", || {
        let output = explain(&cluster, "ask").ok()?;
        (output["broken"] == "task" && output["findings"][0]["says"].as_str()?.contains("n4"))
            .then_some(())
    })?;
    cluster.down()
}
