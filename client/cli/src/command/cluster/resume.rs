//! `weft cluster resume`, and the report of a recovery that waits for it.

use crate::cli_context::CliContext;
use crate::output;
use serde::Serialize;
use std::time::Duration;
use weft_client::terminal_text::one_line;
use weft_client::{Client, Control};
use weft_proto::object::Node;
use weft_proto::wire;

/// Longer than it takes a manager to mark silent nodes as down.
const REPORT_TIMEOUT: Duration = Duration::from_secs(45);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A service that keeps the cluster on hold. The keys of its JSON are stable.
#[derive(Debug, Serialize)]
pub(super) struct Difference {
    service: String,
    message: String,
}

/// Waits for the nodes of a cluster that was just recovered, and says where they differ from its state.
/// The recovery has succeeded whatever happens here.
pub(super) async fn report_differences(client: &Client) -> Vec<Difference> {
    let nodes = reported_nodes(client).await.unwrap_or_else(|error| {
        eprintln!("Warning: cannot tell what the nodes run: {error:#}; see \"weft status\"");
        Vec::new()
    });
    let found: Vec<Difference> = nodes
        .iter()
        .flat_map(Node::differences)
        .map(|(service, message)| Difference { service: service.to_string(), message })
        .collect();
    let lines: Vec<String> = found.iter().map(|it| one_line(&it.message).to_string()).collect();
    if !lines.is_empty() {
        eprintln!(
            "\nWarning: the nodes are ahead of this state, so the cluster is on hold. Running tasks \
             stay, and none is started.\n  {}\nRestore a newer backup if you have one. Otherwise run \
             \"weft cluster resume\", which stops these services, and then deploy and start their \
             current versions.",
            lines.join("\n  ")
        );
    }
    found
}

async fn reported_nodes(client: &Client) -> anyhow::Result<Vec<Node>> {
    let (started, mut is_announced) = (tokio::time::Instant::now(), false);
    loop {
        let nodes = crate::fetch::nodes(client).await?.all;
        let awaited = nodes.iter().filter(|node| node.is_awaited()).count();
        if awaited == 0 {
            return Ok(nodes);
        }
        anyhow::ensure!(started.elapsed() < REPORT_TIMEOUT, "{awaited} of them have not reported");
        if !std::mem::replace(&mut is_announced, true) {
            eprintln!("Waiting for the nodes to report what they run...");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

pub(super) async fn run(context: &CliContext) -> anyhow::Result<()> {
    let client = context.connect().await?;
    if !reported_nodes(&client).await?.iter().any(Node::is_ahead) {
        return output::text(
            "No node is ahead of the cluster's state: there is nothing to resume.",
        );
    }
    let request = wire::UpdateClusterRequest {
        request_id: context.request_id(),
        resume: true,
        ..Default::default()
    };
    output::warnings(&client.send(&request, Control::update_cluster).await?.warnings);
    output::text(
        "The nodes now follow the cluster's state. Services that it does not have are stopped until \
         you deploy them again; their volumes stay.",
    )
}
