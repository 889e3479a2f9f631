//! Fetches nodes, and finds one by its name or ID.

use crate::render::node::Managers;
use anyhow::bail;
use weft_client::{Client, Control};
use weft_proto::object::{DataPorts, Node};
use weft_proto::wire;

/// All nodes, with the managers' view of each other.
pub(crate) struct Nodes {
    pub(crate) all: Vec<Node>,
    pub(crate) managers: Managers,
    pub(crate) own: String,
    /// Nodes pending approval.
    pub(crate) waiting: Vec<wire::WaitingNode>,
    pub(crate) data_ports: DataPorts,
}

/// Fetches all nodes.
pub(crate) async fn nodes(client: &Client) -> anyhow::Result<Nodes> {
    let request = wire::ListNodesRequest { read: client.read_options() };
    let response = client.read(&request, Control::list_nodes).await?;
    client.report_revision(response.shown.as_ref());
    let all: Result<_, _> = response.nodes.into_iter().map(Node::try_from).collect();
    Ok(Nodes {
        all: all?,
        managers: Managers { leader: response.leader_node_id, members: response.members },
        own: response.self_node_id,
        waiting: response.waiting,
        data_ports: DataPorts::try_from(response.data_ports.unwrap_or_default())?,
    })
}

/// Resolves a host name, ID or unique ID prefix, as managers do.
pub(crate) fn find_node<'a>(
    nodes: &'a [Node],
    own: &str,
    target: &str,
) -> anyhow::Result<&'a Node> {
    let target = if target == "self" { own } else { target };
    if let Some(node) = nodes.iter().find(|node| node.id.as_str() == target) {
        return Ok(node);
    }
    let named = |node: &&Node| node.description.hostname == target;
    let begins = |node: &&Node| !target.is_empty() && node.id.as_str().starts_with(target);
    let mut meant: Vec<&Node> = nodes.iter().filter(named).collect();
    if meant.is_empty() {
        meant = nodes.iter().filter(begins).collect();
    }
    match meant.as_slice() {
        [node] => Ok(node),
        [] => bail!("there is no node {target:?}: list them with \"weft node ls\""),
        several => {
            let messages = |node: &&Node| format!("{} ({})", node.id.short(), node.status.state);
            let nodes: Vec<String> = several.iter().map(messages).collect();
            bail!(
                "{target:?} is ambiguous, it matches nodes {}: use one of these IDs, or a longer \
                 prefix",
                nodes.join(", ")
            )
        }
    }
}
