//! A node with Debian's own kernel, on which the daemon has to load IPVS and WireGuard as modules.

use anyhow::ensure;
use weft_rig::contract;
use weft_tests::{Cluster, Machines, distinct};

const CALL: &str = "curl -4fsS -m 60 -H 'Connection: close' 'http://web:8000/?[1-4]'
    cat /proc/net/ip_vs_conn /proc/modules";

/// Only the caller's node is a virtual machine, because emulation is slow.
#[test]
fn a_virtual_ip_is_balanced_by_ipvs_on_debians_kernel() -> anyhow::Result<()> {
    let mut cluster = Cluster::start_on(&Machines::Namespaces, "ipvs", 1, 0, &[])?;
    let manager = cluster.first_manager().clone();
    cluster.machines = Machines::distribution()?;
    let guest = cluster.machines.host(&cluster.rig, "n2")?;
    guest.start_daemon()?;
    guest.wait_ready(cluster.timeout())?;
    let token = manager.weft_ok(&contract::join_token("worker"))?;
    let join = contract::join(token.trim(), &manager.addr().to_string(), &guest.addr().to_string());
    // A slow machine may have joined, but not work yet: the same command checks again.
    cluster.wait("the guest to join", || guest.weft_ok(&join).ok())?;
    cluster.workers.push(guest);
    for line in [
        // The guest misses heartbeats while it starts a task, and would do so for each replacement.
        "cluster update --reschedule-delay 1h",
        "network create demo",
        "service create --name web --network demo --constraint node.hostname==n1 --replicas 2 \
         -- weft whoami",
        "service create --name caller --network demo --constraint node.hostname==n2 --detach \
         -- sleep infinity",
    ] {
        manager.weft_ok(&line.split_whitespace().collect::<Vec<_>>())?;
    }

    let call = || cluster.in_task_ok("caller.1", &["sh", "-ec", CALL]).ok();
    let output = cluster.wait("responses through the virtual IP", call)?;
    let tasks = output.lines().filter_map(|line| line.strip_prefix("task: "));
    assert_eq!(distinct(tasks), ["web.1", "web.2"]);
    ensure!(output.contains("\nTCP "), "IPVS has carried no request: {output}");
    ensure!(output.contains("\nwireguard "), "the kernel does not encrypt: {output}");
    cluster.down()
}
