//! `weft node promote` and `weft node demote`.

use crate::fetch::Nodes;
use crate::multi_target::each;
use crate::output::Format;
use crate::render::node::QuorumRow;
use crate::{fetch, output};
use anyhow::bail;
use clap::Args;
use serde::Serialize;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use weft_client::{Client, RequestError};
use weft_proto::object::Node;
use weft_proto::{NodeId, Role, wire};

/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Timeout of a poll to a manager that is being demoted. It may be waiting for a leader that no
/// longer knows it, and become a worker in the meantime.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);

/// Options of `weft node promote` and `weft node demote`.
#[derive(Debug, Args)]
pub(crate) struct RoleArgs {
    /// Node hostnames, IDs or unique ID prefixes
    #[arg(required = true, value_name = "NODE")]
    targets: Vec<String>,
    /// Exit immediately instead of waiting for the role change to complete
    #[arg(short, long)]
    detach: bool,
    /// Maximum time to wait, e.g. 30s or 10m
    #[arg(long, value_name = "DURATION", value_parser = weft_units::duration, default_value = "1m")]
    wait_timeout: Duration,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Table)]
    format: Format,
}

/// Role change of a node. The keys of its JSON are stable.
#[derive(Debug, Serialize)]
struct Change {
    id: String,
    hostname: String,
    role: &'static str,
    /// False with `--detach`.
    done: bool,
    before: Option<QuorumRow>,
    after: Option<QuorumRow>,
}

/// Changes the role of one node at a time, since each change depends on the quorum after the
/// previous one.
pub(super) async fn run(client: &Client, args: &RoleArgs, role: Role) -> anyhow::Result<()> {
    let nodes = fetch::nodes(client).await?;
    let targets = in_order(&nodes, &args.targets, role)?;
    let mut changes = Vec::new();
    let error = each(targets, async |target| {
        changes.push(one(client, args, target, role).await?);
        Ok(())
    })
    .await;
    if error.is_ok() || !changes.is_empty() {
        print(args, &changes)?;
    }
    error
}

/// Sorts the nodes so that the responding manager is demoted last: it cannot demote others
/// afterwards.
///
/// # Errors
/// No manager would be left.
fn in_order<'a>(nodes: &Nodes, targets: &'a [String], role: Role) -> anyhow::Result<Vec<&'a str>> {
    let id =
        |target: &str| fetch::find_node(&nodes.all, &nodes.own, target).ok().map(|node| node.id);
    let mut sorted: Vec<&str> = targets.iter().map(String::as_str).collect();
    if role == Role::Manager || sorted.len() < 2 {
        return Ok(sorted);
    }
    let meant: BTreeSet<NodeId> = sorted.iter().filter_map(|target| id(target)).collect();
    let mut managers = nodes.all.iter().filter(|node| node.manager.is_some());
    if managers.all(|manager| meant.contains(&manager.id)) {
        bail!(
            "these are all managers of the cluster, and one must stay: nothing was changed; omit \
             one, or promote another node first (weft node promote)"
        );
    }
    sorted.sort_by_key(|target| id(target).is_some_and(|id| id.as_str() == nodes.own));
    Ok(sorted)
}

async fn one(client: &Client, args: &RoleArgs, target: &str, role: Role) -> anyhow::Result<Change> {
    let before = fetch::nodes(client).await?;
    let request = wire::UpdateNodeRequest {
        target: target.to_owned(),
        role: Some(wire::NodeRole::from(role).into()),
        ..wire::UpdateNodeRequest::default()
    };
    let response =
        client.control().update_node(request).await.map_err(RequestError::from)?.into_inner();
    for note in &response.notes {
        eprintln!("{note}");
    }
    let updated = Node::try_from(response.node.unwrap_or_default())?;
    let mut change = Change {
        id: updated.id.to_string(),
        hostname: updated.description.hostname.clone(),
        role: match role {
            Role::Manager => "manager",
            Role::Worker => "worker",
        },
        done: false,
        before: before.managers.quorum(),
        after: None,
    };
    if args.detach {
        return Ok(change);
    }
    let deadline = Instant::now() + args.wait_timeout;
    let own = role == Role::Worker && before.own == change.id;
    let poll_timeout = if own { POLL_TIMEOUT } else { args.wait_timeout };
    loop {
        // A demoted node can no longer report the status of the managers.
        if own && is_worker(client).await {
            let mut managers = before.managers;
            managers.members.retain(|member| member.node_id != change.id);
            change.after = managers.quorum();
            change.done = true;
            return Ok(change);
        }
        // A timeout is not a failure: a leadership transfer may be in progress.
        if let Ok(Ok(now)) = timeout(poll_timeout, fetch::nodes(client)).await
            && is(&now, &change.id, role)
        {
            change.after = now.managers.quorum();
            change.done = true;
            return Ok(change);
        }
        if Instant::now() >= deadline {
            bail!(
                "{} did not become a {} within {}; the cluster keeps trying: check it with \"weft \
                 node ls\" and \"weft node inspect {}\"",
                change.hostname,
                change.role,
                crate::render::time::span(args.wait_timeout),
                change.hostname
            );
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Reports whether a node has the role: it is a voter, or no longer a member of the Raft group.
fn is(nodes: &Nodes, id: &str, role: Role) -> bool {
    let member = nodes.managers.members.iter().find(|member| member.node_id == id);
    let node = nodes.all.iter().find(|node| node.id.as_str() == id);
    match role {
        Role::Manager => member.is_some_and(|member| member.voter),
        Role::Worker => member.is_none() && node.is_none_or(|node| node.manager.is_none()),
    }
}

async fn is_worker(client: &Client) -> bool {
    let info = client.local().info(wire::InfoRequest {}).await;
    info.is_ok_and(|info| info.into_inner().state == "worker")
}

fn print(args: &RoleArgs, changes: &[Change]) -> anyhow::Result<()> {
    if args.format == Format::Json {
        return output::json(changes);
    }
    let mut lines = Vec::new();
    for change in changes {
        let Change { hostname, role, .. } = change;
        lines.push(if change.done {
            format!("{hostname} is now a {role}.")
        } else {
            format!("{hostname} will become a {role}.")
        });
    }
    let before = changes.first().and_then(|change| change.before);
    let after = changes.last().and_then(|change| change.after);
    lines.extend(before.map(|margin| format!("Before: {margin}")));
    lines.extend(after.map(|margin| format!("Now:    {margin}")));
    output::lines(&lines)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::render::node::Managers;

    /// Managers n1 (responding) and n2, and worker n3.
    fn nodes() -> Nodes {
        let node = |number: u32| {
            let node = wire::Node {
                id: NodeId::from_entropy(number.into()).to_string(),
                spec: Some(wire::NodeSpec {
                    role: wire::NodeRole::Worker.into(),
                    ..wire::NodeSpec::default()
                }),
                description: Some(wire::NodeDescription {
                    hostname: format!("n{number}"),
                    ..wire::NodeDescription::default()
                }),
                status: Some(wire::NodeStatus {
                    state: wire::NodeState::Ready.into(),
                    ..wire::NodeStatus::default()
                }),
                number,
                data_addr: format!("192.0.2.{number}"),
                manager: (number < 3).then(|| wire::ManagerStatus {
                    raft_id: number.into(),
                    addr: format!("192.0.2.{number}:2377"),
                }),
                ..wire::Node::default()
            };
            Node::try_from(node).unwrap()
        };
        Nodes {
            data_ports: Default::default(),
            all: [1, 2, 3].map(node).into(),
            managers: Managers::default(),
            own: NodeId::from_entropy(1).to_string(),
            waiting: Vec::new(),
        }
    }

    #[test]
    fn the_responding_node_is_demoted_last_and_one_manager_remains() {
        let sorted = |targets: &[&str], role| {
            let targets: Vec<String> = targets.iter().map(|name| (*name).to_owned()).collect();
            let sorted = in_order(&nodes(), &targets, role);
            sorted.map_or_else(|error| error.to_string(), |sorted| sorted.join(" "))
        };
        assert_eq!(sorted(&["n1", "n3", "x"], Role::Worker), "n3 x n1");
        assert_eq!(sorted(&["n1", "n3"], Role::Manager), "n1 n3");
        assert!(sorted(&["n1", "n2"], Role::Worker).contains("one must stay"));
    }
}
