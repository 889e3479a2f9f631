//! Compares the paths that nodes report with what their routers allow.

use super::internet::{Internet, Machine, Place, words};
use super::traffic::Task;
use anyhow::{Context, ensure};
use std::time::{Duration, Instant};
use weft_proto::NodeId;
use weft_proto::object::{Node, PeerPath, may_cross_nat};
use weft_tests::TIMEOUT;

/// Time from a join until all paths work, on namespaces.
const JOIN_LIMIT: Duration = Duration::from_secs(20);

/// The nodes, as managers store them.
#[derive(Debug)]
pub(super) struct Reports(Vec<Node>);

impl Reports {
    pub(super) fn read(net: &Internet) -> anyhow::Result<Reports> {
        let mut args = words("node inspect");
        args.extend(net.cluster.nodes().map(|host| host.name()));
        Ok(Reports(serde_json::from_value(net.cluster.query_json(&args)?)?))
    }

    pub(super) fn node(&self, machine: &Machine) -> anyhow::Result<&Node> {
        let found = self.0.iter().find(|node| node.description.hostname == machine.name());
        found.with_context(|| format!("{} is not listed", machine.name()))
    }

    fn name(&self, id: NodeId) -> anyhow::Result<&str> {
        let found = self.0.iter().find(|node| node.id == id);
        Ok(found.with_context(|| format!("{id} is not listed"))?.description.hostname.as_str())
    }

    pub(super) fn path(&self, from: &Machine, to: &Machine) -> anyhow::Result<PeerPath> {
        let (node, peer) = (self.node(from)?, self.node(to)?);
        let addresses = |node: &Node| (node.data_addr, node.description.external);
        let implied =
            (!may_cross_nat(addresses(node), addresses(peer))).then_some(PeerPath::Direct);
        let path = node.description.peer_paths.get(&peer.id).copied().or(implied);
        path.with_context(|| format!("{} reports no path to {}", from.name(), to.name()))
    }
}

fn peers<'a>(net: &'a Internet, of: &Machine) -> Vec<&'a Machine> {
    net.nodes().into_iter().filter(|peer| peer.name() != of.name()).collect()
}

/// Returns true if the routers of two nodes lead to this path, once it has settled.
fn is_expected(net: &Internet, from: &Machine, to: &Machine, path: PeerPath) -> bool {
    if from.routers == to.routers {
        return path == PeerPath::Direct;
    }
    let is_direct = if to.place == Place::Public {
        path == PeerPath::Direct
    } else {
        path == PeerPath::Nat(net.outer_addr(to).into())
    };
    let is_relayed = matches!(path, PeerPath::Relay(_));
    let is_reachable = |machine: &Machine| {
        matches!(machine.place, Place::Public | Place::Cloud)
            || net.cluster.managers.iter().any(|manager| manager.name() == machine.name())
    };
    // Of two nodes behind one router, only one can keep its port.
    let keeps_its_port = |machine: &Machine| {
        matches!(machine.place, Place::Home | Place::TwoRouters)
            && peers(net, machine).iter().all(|peer| peer.routers != machine.routers)
    };
    if is_reachable(from) || is_reachable(to) || (keeps_its_port(from) && keeps_its_port(to)) {
        is_direct
    } else if from.place == Place::RandomHome || to.place == Place::RandomHome {
        is_relayed
    } else {
        // It depends on whose packet arrives first.
        is_direct || is_relayed
    }
}

/// Waits until each node reports a working path to all others. Call it right after the last join.
pub(super) fn wait_until_known(net: &Internet) -> anyhow::Result<()> {
    let started = Instant::now();
    let limit = JOIN_LIMIT.mul_f64(net.cluster.timeout().div_duration_f64(TIMEOUT));
    let mut waiting = net.nodes();
    let found = net.cluster.rig.wait_for("a path between all nodes", limit, || {
        let reports = Reports::read(net).ok()?;
        waiting.retain(|from| {
            let works = |to: &Machine| {
                reports.path(from, to).is_ok_and(|path| path != PeerPath::Unreachable)
            };
            let has_all = peers(net, from).into_iter().all(works);
            if has_all {
                println!(
                    "{}: all paths {:.1?} after the last join",
                    from.name(),
                    started.elapsed()
                );
            }
            !has_all
        });
        waiting.is_empty().then_some(())
    });
    found.with_context(|| {
        let names: Vec<&str> = waiting.iter().map(|machine| machine.name()).collect();
        let details = net.weft(&format!("node inspect --format table {}", names.join(" ")));
        format!("{names:?} lack paths:\n{}", details.unwrap_or_default())
    })
}

/// Waits until all paths are the best that the routers allow, and prints them.
pub(super) fn wait_until_settled(net: &Internet) -> anyhow::Result<()> {
    let table = net.wait("the expected paths", || {
        let reports = Reports::read(net)?;
        let mut table = Vec::new();
        for from in net.nodes() {
            for to in peers(net, from) {
                let path = reports.path(from, to)?;
                let (one, other) = (from.name(), to.name());
                let row = format!("{one} ({:?}) to {other} ({:?}): {path:?}", from.place, to.place);
                ensure!(is_expected(net, from, to, path), "{row}");
                table.push(row);
            }
        }
        Ok(table)
    })?;
    println!("{}", table.join("\n"));
    Ok(())
}

/// Waits until one node sends to another through a manager that is alive, and returns it.
pub(super) fn wait_for_relay<'a>(
    net: &'a Internet,
    from: &Machine,
    to: &Machine,
) -> anyhow::Result<&'a Machine> {
    net.wait(&format!("a relay from {} to {}", from.name(), to.name()), || {
        let reports = Reports::read(net)?;
        let path = reports.path(from, to)?;
        let PeerPath::Relay(relay) = path else {
            anyhow::bail!("the path is {path:?}");
        };
        net.machine(reports.name(relay)?)
    })
}

/// Checks that `explain` names each path of a node as the node reports it.
pub(super) fn check_explain(net: &Internet, from: &Machine, task: &Task) -> anyhow::Result<()> {
    net.wait(&format!("explain to name the paths of {}", from.name()), || {
        let reports = Reports::read(net)?;
        let args = ["explain", "--format", "json", task.name.as_str(), "web:8000"];
        let output = net.cluster.query_json(&args)?;
        let backends = output["backends"].as_array().context("no backends")?;
        for to in peers(net, from) {
            let backend = backends.iter().find(|backend| backend["node"] == to.name());
            let way = backend.and_then(|backend| backend["way"].as_str()).unwrap_or_default();
            let path = reports.path(from, to)?;
            let is_named = match path {
                PeerPath::Direct => !way.contains("relayed") && !way.contains("NAT"),
                PeerPath::Nat(addr) => way.contains(&format!("direct through NAT at {addr}")),
                PeerPath::Relay(id) => {
                    way.contains(&format!("relayed through {}", reports.name(id)?))
                }
                PeerPath::Unreachable => false,
            };
            ensure!(backend.is_some() && is_named, "{path:?} to {}: {output:#}", to.name());
        }
        Ok(())
    })
}
