//! A node in an unprivileged container, whose kernel has IPVS but takes no commands for it from there.

use anyhow::ensure;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use weft_rig::{Host, contract};
use weft_tests::{Cluster, Machines, distinct, weft_binary};

const CONTAINER: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/end_to_end/network/guests/unprivileged.sh");

fn start_daemon_in_container(guest: &Host) -> anyhow::Result<()> {
    let weft = weft_binary()?;
    let wrapper = guest.dir().join("contained-weft");
    fs::write(&wrapper, format!("#!/bin/sh\nexec sh '{CONTAINER}' '{}' \"$@\"\n", weft.display()))?;
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755))?;
    guest.install(&wrapper);
    guest.start_daemon()?;
    guest.install(&weft);
    Ok(())
}

#[test]
fn a_node_in_a_user_namespace_balances_with_nftables() -> anyhow::Result<()> {
    let mut cluster = Cluster::start_on(&Machines::Namespaces, "userns", 1, 0, &[])?;
    let manager = cluster.first_manager().clone();
    cluster.machines = Machines::guests()?;
    let guest = cluster.machines.host(&cluster.rig, "n2")?;
    guest.sh_ok(&["test", "-e", "/proc/net/ip_vs"])?;
    start_daemon_in_container(&guest)?;
    guest.wait_ready(cluster.timeout())?;
    let token = manager.weft_ok(&contract::join_token("worker"))?;
    let join = contract::join(token.trim(), &manager.addr().to_string(), &guest.addr().to_string());
    cluster.wait("the guest to join", || guest.weft_ok(&join).ok())?;
    cluster.workers.push(guest.clone());
    for line in [
        // The guest may miss heartbeats while it starts a task.
        "cluster update --reschedule-delay 1h",
        "network create demo",
        "service create --name web --network demo --constraint node.hostname==n1 --replicas 2 \
         -- weft whoami",
        "service create --name inside --network demo --constraint node.hostname==n2 \
         --publish 8080:8000 --limit-memory 200M --mount source=data,target=/data -- weft whoami",
    ] {
        manager.weft_ok_within(cluster.timeout(), &line.split_whitespace().collect::<Vec<_>>())?;
    }

    let call = "curl -4fsS -m 30 -H 'Connection: close' 'http://web:8000/?[1-20]'";
    let output = cluster.wait("responses through the virtual IP", || {
        manager.weft_ok(&["exec", "inside", "--", "sh", "-c", call]).ok()
    })?;
    let tasks = output.lines().filter_map(|line| line.strip_prefix("task: "));
    assert_eq!(distinct(tasks), ["web.1", "web.2"]);
    for node in [&manager, &guest] {
        cluster.wait("the published port", || cluster.get(node, 8080).ok()?.find("inside.1"))?;
    }
    let node = manager.weft_ok(&["node", "inspect", "n2"])?;
    ensure!(node.contains("nftables"), "{node}");
    cluster.down()
}
