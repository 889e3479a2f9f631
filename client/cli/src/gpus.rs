//! Keeps requests for GPUs from managers that would drop them, and from clusters that count their
//! GPUs as a generic resource.

use crate::fetch;
use anyhow::bail;
use weft_client::{Client, is_denied};
use weft_proto::object::{Feature, Node};
use weft_proto::wire;
use weft_stack::Service;

fn wants_gpus(spec: &wire::ServiceSpec) -> bool {
    spec.task.iter().flat_map(|task| &task.options).any(|options| options.gpus.is_some())
}

/// Returns `None` for users who are limited to a stack.
async fn nodes(client: &Client) -> anyhow::Result<Option<Vec<Node>>> {
    match fetch::nodes(client).await {
        Ok(nodes) => Ok(Some(nodes.all)),
        Err(error) if is_denied(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Refuses a spec with GPUs while a manager is older. It would run the tasks without them.
pub(crate) async fn check(client: &Client, spec: &wire::ServiceSpec) -> anyhow::Result<()> {
    if wants_gpus(spec) {
        check_managers(&nodes(client).await?.unwrap_or_default())?;
    }
    Ok(())
}

fn check_managers(nodes: &[Node]) -> anyhow::Result<()> {
    let mut managers = nodes.iter().filter(|node| node.manager.is_some());
    if let Some(older) = managers.find(|node| !node.description.features.contains(&Feature::Gpus)) {
        let (hostname, release) = (&older.description.hostname, Feature::Gpus.release());
        bail!("GPUs need {release} on all managers, and {hostname} is older: upgrade it");
    }
    Ok(())
}

/// Decides what the GPUs of a stack's services become in this cluster.
pub(crate) async fn place(client: &Client, services: &mut [Service]) -> anyhow::Result<()> {
    if !services.iter().any(|service| wants_gpus(&service.spec)) {
        return Ok(());
    }
    let nodes = nodes(client).await?;
    for service in services {
        if let Some(hint) = only_count(service, nodes.as_deref()) {
            eprintln!("weft: {hint}");
        }
        if wants_gpus(&service.spec) {
            check_managers(nodes.as_deref().unwrap_or_default())?;
        }
    }
    Ok(())
}

/// Turns a reservation of GPUs into one of a generic resource, where that is how they are managed:
/// such services get their devices by other means. Returns what to tell the user.
fn only_count(service: &mut Service, nodes: Option<&[Node]>) -> Option<String> {
    let generic = service.gpus_as_generic.clone()?;
    let name = &generic.name;
    let why = match nodes {
        None => "users of one stack get no devices".to_owned(),
        Some(nodes) => {
            let node = nodes.iter().find(|node| node.description.generic.contains_key(name))?;
            let hostname = &node.description.hostname;
            format!("node {hostname} advertises it: for GPUs, remove --generic-resource there")
        }
    };
    let hint = format!(
        "service {} reserves the generic resource {name} and gets no device for it, because {why}",
        service.name
    );
    let task = service.spec.task.as_mut()?;
    task.options.as_mut()?.gpus = None;
    task.reserved_generic.push(generic);
    Some(hint)
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::fixture::node;
    use weft_proto::object::ManagerStatus;

    #[test]
    fn an_older_manager_is_named() {
        let mut nodes = [node(1), node(2)];
        nodes[0].manager = Some(ManagerStatus { raft_id: 1, addr: ([192, 0, 2, 1], 2377).into() });
        nodes[1].description.features.clear();
        assert!(check_managers(&nodes).is_ok());
        nodes[0].description.features.remove(&Feature::Gpus);
        assert!(check_managers(&nodes).unwrap_err().to_string().contains("n1 is older"));
    }
}
