//! Waits until the tasks of a removed service have stopped.

use crate::convergence::down_nodes::UnreachedTasks;
use crate::convergence::{Observer, poll_interval, tolerate};
use crate::{Client, Control};
use std::collections::BTreeSet;
use tokio::time::{Instant, sleep};
use weft_deploy::progress::Progress;
use weft_proto::object::{Node, NodeState, Service};
use weft_proto::{NodeId, ServiceId, wire};

/// Waits until the tasks have stopped on `nodes`. Returns a note about those on nodes that are down.
pub async fn watch(
    client: &Client,
    service: &Service,
    nodes: &BTreeSet<NodeId>,
    observer: &mut impl Observer,
) -> anyhow::Result<Option<String>> {
    let started = Instant::now();
    loop {
        match remaining_tasks(client, service, nodes).await {
            Ok(RemainingTasks { surplus, lost }) => {
                let progress = Progress { surplus, ..Progress::default() };
                observer.show(&lost.as_stopping(&progress));
                if progress.is_complete() {
                    let note = format!(
                        "tasks on nodes that are down will stop when the nodes are back: {lost}"
                    );
                    return Ok((!lost.is_empty()).then_some(note));
                }
            }
            Err(error) => tolerate(error, observer)?,
        }
        sleep(poll_interval(started)).await;
    }
}

/// Tasks of a removed service that have not stopped.
#[derive(Debug, Default)]
struct RemainingTasks {
    /// Number on nodes that are up.
    surplus: usize,
    /// The others.
    lost: UnreachedTasks,
}

/// Fetches the tasks that have not stopped. Those of a removed service can only be listed by node.
async fn remaining_tasks(
    client: &Client,
    service: &Service,
    nodes: &BTreeSet<NodeId>,
) -> anyhow::Result<RemainingTasks> {
    let mut remaining = RemainingTasks::default();
    for id in nodes {
        let (slots, node) = stopping_slots(client, service.id, *id).await?;
        let responses = |node: &Node| node.status.state != NodeState::Down && !node.is_away();
        match node.filter(|node| !responses(node)) {
            Some(node) => {
                for slot in slots {
                    remaining.lost.add(&node, format!("{}.{slot}", service.spec.name));
                }
            }
            None => remaining.surplus += slots.len(),
        }
    }
    Ok(remaining)
}

/// Fetches the slots of a removed service's tasks that have not ended on a node, and that node if it
/// has tasks. Returns nothing if the node was removed.
async fn stopping_slots(
    client: &Client,
    service: ServiceId,
    node: NodeId,
) -> anyhow::Result<(Vec<u32>, Option<Node>)> {
    let request = wire::ListTasksRequest {
        node: node.to_string(),
        removed_service_id: service.to_string(),
        read: client.read_options(),
        ..wire::ListTasksRequest::all()
    };
    let mut response = match client.read(&request, Control::list_tasks).await {
        Ok(response) => response,
        Err(error) if error.is_not_found() => return Ok((Vec::new(), None)),
        Err(error) => return Err(error.into()),
    };
    let mut tasks = response.read_tasks()?;
    tasks.retain(|task| task.service == service && !task.status.state.is_terminal());
    let slots = tasks.iter().map(|task| task.slot).chain(response.stopping_slots).collect();
    let nodes: Result<Vec<_>, _> = response.nodes.into_iter().map(Node::try_from).collect();
    Ok((slots, nodes?.into_iter().find(|found| found.id == node)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_task_that_the_user_may_not_see_has_not_stopped() {
        let listed = wire::ListTasksResponse { stopping_slots: vec![2], ..Default::default() };
        let fake = crate::fake::FakeCluster::default().returns("ListTasks", &listed);
        let client = Client::new(fake.channel());
        let service = weft_proto::fixture::service(1, 2);
        let remaining = remaining_tasks(&client, &service, &[NodeId::FIRST].into()).await;
        assert_eq!(remaining.unwrap().surplus, 1);
        let asked = fake.requests::<wire::ListTasksRequest>("ListTasks");
        assert_eq!(asked[0].removed_service_id, service.id.as_str());
    }
}
