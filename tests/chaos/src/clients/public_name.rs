//! A public name that follows the nodes, and its visitor.

use std::time::{Duration, Instant};
use weft_rig::Host;
use weft_tests::{AuthoritativeServer, CachingResolver, Cluster, Visitor};

pub(super) const NAME: &str = "www.example.com";
pub(super) const TTL: Duration = Duration::from_secs(5);
const LABEL: &str = "weft.public-addr";
/// Longer than a node needs to return to a name after one failure.
const TIMEOUT: Duration = Duration::from_secs(180);

pub(super) struct PublicName<'a> {
    cluster: &'a Cluster,
    visitor: Visitor,
    _servers: (CachingResolver, AuthoritativeServer),
}

impl<'a> PublicName<'a> {
    /// Adds the name with all nodes, and begins to visit it.
    pub(super) fn start(cluster: &'a Cluster) -> anyhow::Result<Self> {
        let server = AuthoritativeServer::start(&cluster.rig, &cluster.rig.host("ns")?)?;
        let resolver = CachingResolver::start(&cluster.rig, &cluster.client, &server)?;
        // A guest sees only its own directory.
        let credentials = cluster.first_manager().dir().join("dns-credentials");
        std::fs::copy(server.credentials(), &credentials)?;
        let provider = format!(
            "cluster update --acme-dns rfc2136:{} --acme-dns-credentials {} --acme-dns-resolvers {}",
            server.addr(),
            credentials.display(),
            resolver.addr()
        );
        cluster.command(&provider, "")?;
        for node in cluster.nodes() {
            publish(cluster, node)?;
        }
        cluster.command(&format!("dns add {NAME} --ttl {TTL:?}"), "")?;
        let visitor = Visitor::start(&cluster.client, &resolver, NAME, 80)?;
        Ok(Self { cluster, visitor, _servers: (resolver, server) })
    }

    /// Waits until a node serves the visitor.
    pub(super) fn wait_for_visit(&self, node: &Host) -> anyhow::Result<()> {
        self.visitor.visits();
        Ok(self.cluster.rig.wait_for(&format!("a visit to {}", node.name()), TIMEOUT, || {
            self.visitor.visits().iter().any(|it| it.outcome == Ok(node.addr())).then_some(())
        })?)
    }

    /// Returns the time from a `cut` to the first visit after which none fails for a TTL.
    pub(super) fn outage(&self, cut: Instant) -> anyhow::Result<Duration> {
        let mut works_since = None;
        Ok(self.cluster.rig.wait_for("visits that all succeed", TIMEOUT, || {
            let visits = self.visitor.visits();
            for visit in visits.iter().filter(|visit| visit.at >= cut) {
                works_since = visit.outcome.is_ok().then(|| works_since.unwrap_or(visit.at));
            }
            (visits.last()?.at - works_since? > TTL).then_some(works_since? - cut)
        })?)
    }
}

/// Gives a node its public address.
pub(super) fn publish(cluster: &Cluster, node: &Host) -> anyhow::Result<()> {
    let line = format!("node update {} --label-add {LABEL}={}", node.name(), node.addr());
    cluster.command(&line, "").map(drop)
}

/// Takes it away, and the record of its failures with it. Otherwise a node that keeps failing would stay
/// out of the name, and its power cuts would not concern the visitor.
pub(super) fn unpublish(cluster: &Cluster, node: &Host) -> anyhow::Result<()> {
    cluster.command(&format!("node update {} --label-rm {LABEL}", node.name()), "").map(drop)
}
