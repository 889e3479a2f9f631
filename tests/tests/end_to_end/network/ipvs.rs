//! A node with Debian's own kernel, on which the daemon has to load IPVS and WireGuard as modules.

use anyhow::ensure;
use weft_tests::{Cluster, Machines, distinct};

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

/// Only the caller's node is a virtual machine, because emulation is slow.
#[test]
fn a_virtual_ip_is_balanced_by_ipvs_on_debians_kernel() -> anyhow::Result<()> {
    let mut cluster = Cluster::start_on(&Machines::Namespaces, "ipvs", 1, 0, &[])?;
    let manager = cluster.first_manager().clone();
    cluster.machines = Machines::distribution()?;
    let guest = cluster.join("n2", "worker", &manager)?;
    for line in [
        "network create demo",
        "service create --name web --network demo --constraint node.hostname==n1 --replicas 2 \
         -- weft whoami",
        "service create --name caller --network demo --constraint node.hostname==n2 --detach \
         -- sleep infinity",
    ] {
        manager.weft_ok(&words(line))?;
    }
    cluster.wait_running("caller", 1)?;

    let curl = words("curl -4fsS -m 60 -H Connection:close http://web:8000/?[1-4]");
    let pages = cluster.wait("the responses", || cluster.in_task_ok("caller.1", &curl).ok())?;
    let tasks = pages.lines().filter_map(|line| line.strip_prefix("task: "));
    assert_eq!(distinct(tasks), ["web.1", "web.2"]);

    let connections = cluster.in_task_ok("caller.1", &["cat", "/proc/net/ip_vs_conn"])?;
    ensure!(connections.contains("TCP"), "IPVS has carried no request: {connections}");
    let modules = guest.sh_ok(&["cat", "/proc/modules"])?;
    ensure!(modules.contains("wireguard"), "the kernel does not encrypt: {modules}");
    cluster.down()
}
