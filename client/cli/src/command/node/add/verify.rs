//! Checks that the new nodes work: their ports, their sessions, and the findings of `weft doctor`.

use crate::command::node::add::cluster::Cluster;
use crate::command::node::add::join::peer;
use crate::command::node::add::ports::{self, Peer, Way};
use crate::command::node::machines::machine::Machine;
use crate::error::is_transient;
use crate::fetch::Nodes;
use futures::future::join_all;
use serde::Deserialize;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use weft_proto::object::{Node, NodeState};

/// How long a node may take to connect, and a manager to catch up with the log.
const READY_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Returns what is wrong with the `added` machines. `known` are other machines of the cluster.
pub(super) async fn problems(
    cluster: &Cluster,
    added: &[Machine],
    known: &[Machine],
    wants_engine: bool,
) -> anyhow::Result<Vec<String>> {
    let nodes = cluster.nodes().await?.all;
    let peers: Vec<Peer> = nodes.iter().map(peer).collect();
    let is_added = |node: &Node| machine_of(node, added).is_some();
    let mut machines = Vec::new();
    let mut ways = Vec::new();
    let mut without_login = Vec::new();
    let mut crosses_nat = false;
    for (node, from) in nodes.iter().zip(&peers) {
        match machine_of(node, added).or_else(|| machine_of(node, known)) {
            Some(machine) => machines.push((&machine.session, from)),
            None if node.status.state == NodeState::Down => {}
            None => without_login.push(from.hostname.as_str()),
        }
        for (other, to) in nodes.iter().zip(&peers) {
            if node.id != other.id && (is_added(node) || is_added(other)) {
                crosses_nat |= from.may_cross_nat(to);
                ways.extend(ports::ways(from, to, cluster.ports));
            }
        }
    }
    // A node that is down does not answer, whatever its firewall does.
    for (node, down) in nodes.iter().zip(&peers) {
        if node.status.state == NodeState::Down && !is_added(node) {
            ways.retain(|way| !way.ends_at(down));
        }
    }

    let outcome = if ways.is_empty() {
        ports::Outcome::default()
    } else {
        eprintln!("Checking the ports between the nodes");
        ports::check(&machines, &ways).await
    };
    for (peer, reason) in &outcome.unchecked {
        eprintln!("Warning: the ports of {} were not checked: {reason:#}", peer.hostname);
    }
    let has_ports_to_check = !crosses_nat || !ways.is_empty();
    if has_ports_to_check && !without_login.is_empty() {
        eprintln!(
            "Warning: the ports from {} were not checked: name these machines too",
            without_login.join(", ")
        );
    }
    if outcome.open > 0 && outcome.open == ways.len() && !crosses_nat {
        eprintln!("All ports between the nodes are open");
    }
    let mut problems = ports::describe(&outcome.closed);
    if !outcome.closed.iter().any(Way::is_tcp) {
        problems.extend(wait_until_ready(cluster, added).await?);
    }
    join_all(added.iter().map(|machine| warn_of_findings(machine, wants_engine))).await;
    Ok(problems)
}

fn machine_of<'a>(node: &Node, machines: &'a [Machine]) -> Option<&'a Machine> {
    machines.iter().find(|machine| machine.facts.node_id() == Some(node.id.as_str()))
}

/// Returns a message for each machine that did not get ready in time.
async fn wait_until_ready(cluster: &Cluster, added: &[Machine]) -> anyhow::Result<Vec<String>> {
    let deadline = Instant::now() + READY_TIMEOUT;
    loop {
        let is_late = Instant::now() >= deadline;
        match cluster.nodes().await {
            Ok(nodes) => {
                let waiting = added.iter().filter(|machine| !is_ready(machine, &nodes));
                let message = |machine: &Machine| {
                    format!(
                        "{}: it has joined, but is not ready: see \"journalctl -u weft\" on it",
                        machine.destination()
                    )
                };
                let messages: Vec<String> = waiting.map(message).collect();
                if messages.is_empty() || is_late {
                    return Ok(messages);
                }
            }
            Err(error) if is_transient(&error) && !is_late => {}
            Err(error) => return Err(error),
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn is_ready(machine: &Machine, nodes: &Nodes) -> bool {
    let id = machine.facts.node_id().unwrap_or_default();
    let votes =
        nodes.managers.members.iter().any(|it| it.node_id == id && it.voter && it.reachable);
    let is_up =
        |node: &Node| node.status.state == NodeState::Ready && (node.manager.is_none() || votes);
    nodes.all.iter().any(|node| node.id.as_str() == id && is_up(node))
}

/// A row of `weft doctor`.
#[derive(Debug, Deserialize)]
struct Finding {
    about: String,
    grade: String,
    says: String,
    remedy: String,
}

impl Finding {
    /// A node that cannot run images or enforce limits is healthy, but not what the user has asked for.
    fn is_reported(&self, wants_engine: bool) -> bool {
        let limits_tasks = self.about == "cgroups" || wants_engine && self.about == "containers";
        self.grade == "problem" || self.grade == "warning" && limits_tasks
    }
}

async fn warn_of_findings(machine: &Machine, wants_engine: bool) {
    // It exits with 1 if it finds a problem.
    let output = machine.session.run(&["sh", "-c", "weft doctor --format json || true"], b"").await;
    let name = machine.destination();
    let Ok(findings) = serde_json::from_str::<Vec<Finding>>(&output.unwrap_or_default()) else {
        return eprintln!("Warning: {name}: \"weft doctor\" gave no result: run it there");
    };
    for Finding { says, remedy, .. } in
        findings.iter().filter(|found| found.is_reported(wants_engine))
    {
        eprintln!("Warning: {name}: {says}: {remedy}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_engine_that_is_unusable_is_reported_unless_none_was_wanted() {
        let warning = |about: &str| {
            let (says, remedy) = Default::default();
            Finding { about: about.to_owned(), grade: "warning".to_owned(), says, remedy }
        };
        assert!(warning("containers").is_reported(true) && warning("cgroups").is_reported(false));
        assert!(!warning("containers").is_reported(false) && !warning("backups").is_reported(true));
    }
}
