//! From where the lookups of a task with `NET_ADMIN` are sent, as a DNS server sees it.

use anyhow::ensure;
use std::fs;
use std::process::{Child, Command};
use weft_rig::Host;
use weft_tests::Cluster;

const SERVER: &str = include_str!("tell_source.py");

/// In the directory of the node.
const RESOLV_CONF: &str = "etc/resolv.conf";

/// A DNS server that tells each client its address.
struct Server(Child);

impl Server {
    /// Starts it at `address`, through the command `prefix` if that has words.
    fn start(host: &Host, prefix: &[&str], address: &str) -> anyhow::Result<Self> {
        let mut command = Command::new("env");
        command.args(prefix).args(["/usr/bin/python3", "-c", SERVER, address]);
        Ok(Self(host.spawn(&mut command)??))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The only task of a service with `NET_ADMIN`, which is reached also while the daemon is down.
struct Vpn<'a> {
    cluster: &'a Cluster,
    /// The option of `nsenter` for its namespace.
    net: String,
}

impl<'a> Vpn<'a> {
    fn create(cluster: &'a Cluster, name: &str, options: &str) -> anyhow::Result<Self> {
        let quick = "--update-monitor 1ms --stop-grace-period 1ms";
        let create = format!("service create --name {name} --cap-add NET_ADMIN {quick} {options}");
        cluster.command(&format!("{create} -- sleep 999"), "")?;
        let task = cluster.command(&format!("service ps -q {name}"), "")?;
        let dir = cluster.first_manager().run_dir();
        Ok(Self { cluster, net: format!("--net={}/netns/task-{}", dir.display(), task.trim()) })
    }

    fn sh(&self, script: &str) -> anyhow::Result<String> {
        Ok(self.cluster.first_manager().sh_ok(&["nsenter", &self.net, "sh", "-ec", script])?)
    }

    /// Looks up an external name, and returns the source that the server saw; empty if none answered.
    fn source(&self) -> anyhow::Result<String> {
        let answer = self.sh("dig +short +tries=1 @127.0.0.11 source.test TXT")?;
        Ok(answer.trim().trim_matches('"').to_owned())
    }

    fn asks_from(&self, expected: &str) -> anyhow::Result<()> {
        self.cluster.wait(&format!("a lookup from {expected}"), || {
            self.source().ok().filter(|it| it == expected).map(drop)
        })
    }
}

/// Starts one node that has a `resolv.conf` of its own.
fn start(name: &str) -> anyhow::Result<Cluster> {
    let cluster = Cluster::start(name, 1, 0)?;
    let node = cluster.first_manager();
    let dir = node.dir().join("etc");
    let file = node.dir().join(RESOLV_CONF);
    node.stop_daemon()?;
    // This gives the node a mount namespace, so that the next mount is only its own.
    node.mount_private(&dir, &dir)?;
    fs::write(&file, "")?;
    node.sh_ok(&["mount", "--bind", &file.display().to_string(), "/etc/resolv.conf"])?;
    node.start_daemon()?;
    node.wait_ready(cluster.timeout())?;
    Ok(cluster)
}

fn set_resolvers(cluster: &Cluster, servers: &[&str]) -> anyhow::Result<()> {
    let node = cluster.first_manager();
    let lines = servers.iter().flat_map(|server| ["nameserver ", *server, "\n"]);
    fs::write(node.dir().join(RESOLV_CONF), String::from_iter(lines))?;
    cluster.restart(node)
}

#[test]
fn lookups_of_a_vpn_client_without_a_joiner_take_its_tunnel_or_fail() -> anyhow::Result<()> {
    let cluster = start("dnsleak")?;
    let (node, outside) = (cluster.first_manager(), cluster.rig.host("resolver")?);
    let (ipv4, ipv6) = (outside.addr().to_string(), outside.addr6().to_string());
    let server = Server::start(&outside, &[], &ipv4)?;
    let _second = Server::start(&outside, &[], &ipv6)?;
    set_resolvers(&cluster, &[&ipv4, &ipv6])?;

    for (n, options) in [(1, String::new()), (2, format!("--dns {ipv4}"))] {
        let vpn = Vpn::create(&cluster, &format!("vpn{n}"), &options)?;
        vpn.asks_from(&node.addr().to_string())?;

        let (near, far, pid) = (format!("10.8.{n}.2"), format!("10.8.{n}.1"), server.0.id());
        vpn.sh(&format!("ip link add tun0 type veth peer name far{n} netns {pid}"))?;
        let far_end = format!("ip address add {far}/24 dev far{n}; ip link set far{n} up");
        outside.sh_ok(&["sh", "-ec", &far_end])?;
        vpn.sh(&format!("ip address add {near}/24 dev tun0; ip link set tun0 up"))?;
        vpn.sh(&format!("ip route replace default via {far}"))?;
        vpn.asks_from(&near)?;

        node.kill_daemon()?;
        vpn.asks_from(&near)?;
        node.start_daemon()?;
        node.wait_ready(cluster.timeout())?;
        vpn.asks_from(&near)?;

        vpn.sh("ip link set tun0 down")?;
        let source = vpn.source().unwrap_or_default();
        ensure!(source.is_empty(), "a lookup went around the tunnel, from {source}");
    }
    cluster.down()
}

#[test]
fn a_task_with_net_admin_resolves_external_names_wherever_the_resolver_is() -> anyhow::Result<()> {
    let cluster = start("dnsreach")?;
    let (node, outside) = (cluster.first_manager(), cluster.rig.host("resolver")?);
    cluster.command("network create --internal closed", "")?;
    let plain = Vpn::create(&cluster, "plain", "")?;
    let docker = Vpn::create(&cluster, "docker", "--dns 127.0.0.11")?;
    let closed = Vpn::create(&cluster, "closed", "--network closed")?;

    for (host, address, source) in [
        (node, "127.0.0.53".to_owned(), "127.0.0.1".to_owned()),
        (node, node.addr().to_string(), node.addr().to_string()),
        (&outside, outside.addr6().to_string(), node.addr6().to_string()),
    ] {
        let _server = Server::start(host, &[], &address)?;
        set_resolvers(&cluster, &[&address])?;
        plain.asks_from(&source)?;
        docker.asks_from(&source)?;
        assert_eq!(closed.source().unwrap_or_default(), "", "through {address}");
    }

    let own = Vpn::create(&cluster, "own", "--dns 127.0.0.1")?;
    let _server = Server::start(node, &["nsenter", &own.net], "127.0.0.1")?;
    own.asks_from("127.0.0.1")?;
    cluster.down()
}

#[test]
fn the_nodes_own_resolver_is_no_way_around_a_tunnel_or_a_firewall() -> anyhow::Result<()> {
    let cluster = start("dnsstub")?;
    let (node, outside) = (cluster.first_manager(), cluster.rig.host("resolver")?);
    let vpn = Vpn::create(&cluster, "vpn", "")?;
    vpn.sh("ip link add tun0 type veth peer name far0; ip address add 10.8.0.2/24 dev tun0")?;
    vpn.sh("ip link set tun0 up; ip link set far0 up")?;
    let tunnel = (
        "ip route add 0.0.0.0/1 via 10.8.0.1; ip route add 128.0.0.0/1 via 10.8.0.1",
        "ip route del 0.0.0.0/1; ip route del 128.0.0.0/1",
    );
    let kill_switch = (
        "nft 'add table inet kill
            add chain inet kill out { type filter hook output priority 0; policy drop; }
            add rule inet kill out oifname lo accept'",
        "nft delete table inet kill",
    );

    for (host, address, source) in [
        (node, "127.0.0.53".to_owned(), "127.0.0.1".to_owned()),
        (node, node.addr().to_string(), node.addr().to_string()),
        (&outside, outside.addr6().to_string(), node.addr6().to_string()),
    ] {
        let _server = Server::start(host, &[], &address)?;
        set_resolvers(&cluster, &[&address])?;
        for (close, open) in [tunnel, kill_switch] {
            vpn.asks_from(&source)?;
            vpn.sh(close)?;
            assert_eq!(vpn.source().unwrap_or_default(), "", "{address} answered after {close}");
            vpn.sh(open)?;
        }
        vpn.asks_from(&source)?;
    }
    cluster.down()
}
