//! Keeps a request from managers that would ignore a part of it, and report success.

use crate::{fetch, output};
use anyhow::bail;
use weft_client::Client;
use weft_proto::feature::{Needs, Release};
use weft_proto::object::Node;
use weft_proto::requirement::{Requirement, Requires};

/// Fails if a node lacks a feature that the request needs of it.
pub(crate) async fn check(client: &Client, request: &impl Requires) -> anyhow::Result<()> {
    let requirements = Vec::from_iter(request.requirements());
    if requirements.is_empty() {
        return Ok(());
    }
    let nodes = fetch::nodes(client).await?.all;
    requirements.iter().try_for_each(|requirement| check_nodes(&nodes, requirement))
}

/// Names a manager from before the release that brought a flag, after a request with that has failed.
pub(crate) async fn warn_of_older_manager(client: &Client, release: Release, flag: &str) {
    // Users of one stack cannot list nodes.
    let Ok(nodes) = fetch::nodes(client).await else { return };
    let is_older = |node: &&Node| node.description.features.iter().all(|it| it.release() < release);
    if let Some(older) = nodes.all.iter().filter(|node| node.manager.is_some()).find(is_older) {
        let host = &older.description.hostname;
        output::warnings(&[format!(
            "{flag} needs {release}, and manager {host} is older: upgrade it"
        )]);
    }
}

/// Names the oldest manager first: it does not record the features that other nodes have beyond its own.
fn check_nodes(nodes: &[Node], requirement: &Requirement) -> anyhow::Result<()> {
    let feature = requirement.feature;
    let older = nodes
        .iter()
        .filter(|node| node.manager.is_some() || requirement.needs == Needs::AllNodes)
        .filter(|node| !node.description.features.contains(&feature))
        .min_by_key(|node| (node.manager.is_none(), &node.description.version));
    if let Some(older) = older {
        bail!(
            "{} runs an older release, which does not support {}: upgrade it to {} or later first",
            older.description.hostname,
            feature.description(),
            feature.release()
        );
    }
    Ok(())
}
