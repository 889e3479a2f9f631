//! The machine's own network: real ufw, flushed rules, and routes that overlap the ingress pool.

use anyhow::{Context, ensure};
use serde_json::Value;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use weft_rig::Host;
use weft_tests::Cluster;

fn shell(host: &Host, line: &str) -> anyhow::Result<String> {
    let output = host.sh(&["sh", "-ec", line])?;
    ensure!(output.success(), "{line}: {}", output.combined());
    Ok(output.stdout)
}

/// Returns the warnings and problems that `weft doctor` has about a subject.
fn complaints(host: &Host, about: &str) -> anyhow::Result<Vec<Value>> {
    let output = host.weft(&["doctor", "--format", "json"])?;
    let mut findings: Vec<Value> = serde_json::from_str(&output.stdout)?;
    findings.retain(|found| found["about"] == about && found["grade"] != "ok");
    Ok(findings)
}

/// Waits until a port of the node answers the client, or does not, by both families.
fn wait_for_port(cluster: &Cluster, node: &Host, port: u16, open: bool) -> anyhow::Result<()> {
    for addr in [IpAddr::V4(node.addr()), IpAddr::V6(node.addr6())] {
        let url = format!("http://{}/", SocketAddr::new(addr, port));
        let curl = ["curl", "-s", "--connect-timeout", "0.5", &url];
        cluster.wait(&format!("{url} to be open: {open}"), || {
            (cluster.client.sh(&curl).ok()?.success() == open).then_some(())
        })?;
    }
    Ok(())
}

#[test]
fn published_ports_outlast_reloads_and_doctors_commands_for_ufw_work() -> anyhow::Result<()> {
    let cluster = Cluster::start("ufw", 1, 0)?;
    let node = cluster.first_manager();
    let config = node.dir().join("ufw");
    shell(node, &format!("cp -a /etc/ufw {}", config.display()))?;
    node.mount_private(&config, Path::new("/etc/ufw"))?;
    let create = "service create --name web --publish 8080:8000 --publish 8081:8000 \
                  --label weft.http.host=web --label weft.http.port=8000 -- weft whoami";
    node.weft_ok(&create.split_whitespace().collect::<Vec<_>>())?;
    wait_for_port(&cluster, node, 80, true)?;

    for program in ["iptables-legacy", "iptables"] {
        for change in ["-P FORWARD DROP", "-F"] {
            shell(node, &format!("{program} {change}"))?;
            wait_for_port(&cluster, node, 8080, true)?;
        }
    }

    shell(node, "ufw --force enable")?;
    wait_for_port(&cluster, node, 8080, true)?;
    wait_for_port(&cluster, node, 80, false)?;
    let explained = node.weft(&["explain", "n1:80"])?.stdout;
    ensure!(explained.contains("(ufw) on n1 drops connections to 80/tcp"), "{explained}");

    // A default leaves a published port open, and a rule that names it applies.
    let (client, client6) = (cluster.client.addr(), cluster.client.addr6());
    let from_client = |verb: &str| {
        format!("for a in {client} {client6}; do ufw {verb} from $a to any port 8081; done")
    };
    for (rules, open) in [
        (from_client("deny"), false),
        (from_client("delete deny"), true),
        ("ufw allow from 198.51.100.0/24 to any port 8081".to_owned(), false),
        (from_client("allow"), true),
    ] {
        shell(node, &rules)?;
        wait_for_port(&cluster, node, 8081, open)?;
    }
    wait_for_port(&cluster, node, 8080, true)?;
    shell(node, "ufw deny 8080/tcp; ufw deny 80")?;
    wait_for_port(&cluster, node, 8080, false)?;
    shell(node, "curl -sSf --max-time 5 http://127.0.0.1:8080/")?;
    let found = cluster.wait("doctor to know the ports", || {
        let found = complaints(node, "firewall").ok()?;
        let names = |port| found.iter().any(|one| one["says"].to_string().contains(port));
        ["443/tcp", "2378/tcp", "2377/tcp"].into_iter().all(names).then_some(found)
    })?;
    for finding in &found {
        shell(node, finding["remedy"].as_str().context("no remedy")?)?;
    }
    // As after a reboot, ufw has only its files.
    shell(
        node,
        "nft delete table ip filter; nft delete table ip6 filter; /lib/ufw/ufw-init start",
    )?;
    for (port, open) in [(8081, true), (8080, false), (80, true), (2378, true)] {
        wait_for_port(&cluster, node, port, open)?;
    }
    assert_eq!(complaints(node, "firewall")?, Vec::<Value>::new());

    shell(node, "ip route add 10.255.1.128/25 dev eth0")?;
    assert_eq!(complaints(node, "pool")?.first().context("no overlap")?["grade"], "problem");
    cluster.down()
}
