//! A cluster with a site, its name server, and a visitor's resolver.

use anyhow::ensure;
use serde_json::Value;
use std::time::{Duration, Instant};
use weft_rig::{Host, Rig};
use weft_tests::{
    AuthoritativeServer, CachingResolver, Cluster, Machines, Visit, Visitor, distinct,
    http_request, weft_binary,
};

pub(super) const NAME: &str = "www.example.com";
pub(super) const ADD: &str = "dns add example.com *.example.com --ttl 5s";
const TTL: Duration = Duration::from_secs(5);
/// Longer than a node needs to return to a name.
const TIMEOUT: Duration = Duration::from_secs(240);

pub(super) struct Site {
    resolver: CachingResolver,
    pub(super) server: AuthoritativeServer,
    pub(super) server_host: Host,
    pub(super) cluster: Cluster,
}

/// Runs a command that must succeed, and returns all of its output.
pub(super) fn weft(host: &Host, line: &str) -> anyhow::Result<String> {
    let output = host.weft(&Vec::from_iter(line.split(' ')))?;
    ensure!(output.success(), "{line}: {}", output.combined());
    Ok(output.combined())
}

pub(super) fn refuses(host: &Host, line: &str, why: &str) -> anyhow::Result<()> {
    let output = host.weft(&Vec::from_iter(line.split(' ')))?;
    ensure!(!output.success() && output.stderr.contains(why), "{line}: {}", output.combined());
    Ok(())
}

/// Lets a firewall drop TCP connections to these ports.
pub(super) fn block(host: &Host, ports: &str) -> anyhow::Result<()> {
    let rules = format!(
        "add table inet blocked; \
         add chain inet blocked in {{ type filter hook prerouting priority -400; }}; \
         add rule inet blocked in ip daddr {} tcp dport {{ {ports} }} drop",
        host.addr()
    );
    Ok(host.sh_ok(&["nft", &rules]).map(drop)?)
}

/// Lets a firewall drop the TCP connections that a host opens to these ports of others.
pub(super) fn block_outgoing(host: &Host, others: &[&Host], ports: &str) -> anyhow::Result<()> {
    let addresses = Vec::from_iter(others.iter().map(|it| it.addr().to_string())).join(", ");
    let rules = format!(
        "add table inet blocked; \
         add chain inet blocked out {{ type filter hook output priority -400; }}; \
         add rule inet blocked out ip daddr {{ {addresses} }} tcp dport {{ {ports} }} drop"
    );
    Ok(host.sh_ok(&["nft", &rules]).map(drop)?)
}

impl Site {
    /// Starts it on nodes with public addresses. No name is added yet.
    pub(super) fn start(name: &str, managers: usize, workers: usize) -> anyhow::Result<Self> {
        let rig = Rig::internet(name, &weft_binary()?)?;
        let cluster = Cluster::start_on_rig(rig, &Machines::from_env()?, managers, workers, &[])?;
        let server_host = cluster.rig.host("ns")?;
        let server = AuthoritativeServer::start(&cluster.rig, &server_host)?;
        let resolver = CachingResolver::start(&cluster.rig, &cluster.client, &server)?;
        let (addr, key) = (server.addr(), server.credentials());
        for line in [
            format!(
                "cluster update --acme-dns rfc2136:{addr} --acme-dns-credentials {key} \
                 --acme-dns-resolvers {}",
                resolver.addr()
            ),
            "service create --name web --replicas 3 --update-monitor 1s --stop-grace-period 1s \
             -l traefik.enable=true -l traefik.http.routers.web.rule=PathPrefix(`/`) \
             -l traefik.http.services.web.loadbalancer.server.port=8000 -- weft whoami --port 8000"
                .to_owned(),
        ] {
            weft(cluster.first_manager(), &line)?;
        }
        for node in cluster.nodes() {
            cluster.wait("the site", || {
                http_request(&cluster.client, node, NAME, &[]).ok().filter(|it| it.status == 200)
            })?;
        }
        Ok(Self { resolver, server, server_host, cluster })
    }

    pub(super) fn visitor(&self) -> anyhow::Result<Visitor> {
        Visitor::start(&self.cluster.client, &self.resolver, NAME, 80)
    }

    /// Waits until the name server lists exactly these nodes.
    pub(super) fn wait_for_records(&self, nodes: &[&Host]) -> anyhow::Result<()> {
        let expected = distinct(nodes.iter().map(|node| node.addr().to_string()));
        Ok(self.cluster.rig.wait_for(&format!("the records {expected:?}"), TIMEOUT, || {
            (distinct(self.server.query(NAME, "A").ok()?.lines()) == expected).then_some(())
        })?)
    }

    /// Waits until exactly these nodes have served all visits for two TTLs. Returns the visits since
    /// the last call.
    pub(super) fn wait_for_visits(
        &self,
        visitor: &Visitor,
        nodes: &[&Host],
    ) -> anyhow::Result<Vec<Visit>> {
        let expected = distinct(nodes.iter().map(|node| Ok(node.addr())));
        let (mut visits, started) = (Vec::new(), Instant::now());
        self.cluster.wait(&format!("visits to {expected:?}"), || {
            visits.extend(visitor.visits());
            let since = visits.last()?.at.checked_sub(TTL * 2).filter(|it| *it > started)?;
            let recent = visits.iter().filter(|it| it.at >= since).map(|it| it.outcome.clone());
            (distinct(recent) == expected).then_some(())
        })?;
        Ok(visits)
    }

    /// Waits until a manager reports a problem of a name, with this in its command.
    pub(super) fn wait_for_problem(&self, manager: &Host, command: &str) -> anyhow::Result<()> {
        self.cluster.wait(command, || {
            let status = manager.weft(&["status", "--format", "json"]).ok()?;
            let status: Value = serde_json::from_str(&status.stdout).ok()?;
            let is_it =
                |it: &Value| it["cause"] == "dns" && it["command"].to_string().contains(command);
            status["problems"].as_array()?.iter().any(is_it).then_some(())
        })
    }

    /// Returns a record that changes with every write to the zone.
    pub(super) fn version(&self) -> anyhow::Result<String> {
        self.server.query("example.com", "SOA")
    }

    pub(super) fn down(self) -> anyhow::Result<()> {
        drop((self.resolver, self.server));
        self.cluster.down()
    }
}
