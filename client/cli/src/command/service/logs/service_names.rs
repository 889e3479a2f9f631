//! Checks the names of services that `weft stack logs` is given.

use crate::fetch;
use weft_client::terminal_text::one_line;
use weft_client::{Client, RequestError};
use weft_proto::wire;

/// Returns the names that a service of a stack may have in the cluster.
pub(super) fn spellings(stack: &str, name: &str) -> [String; 2] {
    [format!("{stack}_{name}"), name.to_owned()]
}

/// Fails for a service that the stack does not have, unless a node has kept its logs.
pub(super) async fn check(client: &Client, stack: &str, names: &[String]) -> anyhow::Result<()> {
    let mut unknown = not_deployed(client, stack, names.to_vec()).await?;
    if unknown.is_empty() {
        return Ok(());
    }
    // Without the user's pattern and times, which may select no line of a removed service.
    let request = wire::ServiceLogsRequest {
        stack: stack.to_owned(),
        tail: 1,
        marks: true,
        read: client.read_options(),
        ..wire::ServiceLogsRequest::default()
    };
    let mut lines =
        weft_client::logs::open(client.control(), request).await.map_err(RequestError::from)?;
    let mut notes = Vec::new();
    while let Some(line) = lines.message().await.map_err(RequestError::from)? {
        if let Some((service, _)) = line.task_name.rsplit_once('.') {
            unknown.retain(|name| spellings(stack, name).iter().all(|it| it.as_str() != service));
        } else if !line.note.is_empty() && line.mark() != wire::LogMark::PastEnd {
            notes.push(format!("; {}", line.note));
        }
    }
    // That request has made the manager catch up with a deployment that has just ended.
    let unknown = not_deployed(client, stack, unknown).await?;
    anyhow::ensure!(
        unknown.is_empty(),
        "stack {stack} has no service {}, and no logs of a removed one were found: see \
         \"weft stack services {stack}\"{}",
        one_line(&unknown.join(" or ")),
        one_line(&notes.concat())
    );
    Ok(())
}

async fn not_deployed(
    client: &Client,
    stack: &str,
    mut names: Vec<String>,
) -> anyhow::Result<Vec<String>> {
    if !names.is_empty() {
        // Logs can be read without a leader.
        let deployed = fetch::deployed(&client.continued()).await?;
        names.retain(|name| {
            spellings(stack, name).iter().all(|it| deployed.service(stack, it).is_none())
        });
    }
    Ok(names)
}
