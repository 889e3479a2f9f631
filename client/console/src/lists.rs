//! Reads from one manager the lists that the whole page is derived from.

use crate::task_list::TaskList;
use futures::FutureExt;
use tonic::Status;
use weft_client::{Control, stale_read};
use weft_proto::wire;

/// Nodes, services, tasks, networks and problems, as one manager knows them.
#[derive(Clone, Debug)]
pub struct Lists {
    /// `None` for users who are restricted to a stack, since they may not list nodes.
    pub(crate) nodes: Option<wire::ListNodesResponse>,
    pub(crate) services: wire::ListServicesResponse,
    pub(crate) tasks: TaskList,
    pub(crate) networks: wire::ListNetworksResponse,
    /// The other lists are useful without it.
    pub(crate) problems: Result<wire::ListProblemsResponse, Status>,
}

impl Lists {
    /// Reads the lists as soon as the manager has `revision`. These are stale reads, which need no
    /// quorum. Tasks that have not changed are taken from the `earlier` lists.
    ///
    /// # Errors
    /// The manager rejected a request, or the connection broke.
    pub async fn read(
        mut control: Control,
        revision: u64,
        earlier: Option<Self>,
    ) -> Result<Self, Status> {
        let read = stale_read(revision);
        let request = wire::ListServicesRequest { read, ..wire::ListServicesRequest::default() };
        // Read first, because the response has the caller's role and stack.
        let services = control.list_services(request).await?.into_inner();
        let is_limited = !services.stack.is_empty();
        let (for_tasks, mut for_networks) = (control.clone(), control.clone());
        let problems = problems(control.clone()).map(Ok::<_, Status>);
        let nodes =
            async { if is_limited { Ok(None) } else { nodes(control, revision).await.map(Some) } };
        let tasks = earlier.map(|it| it.tasks).unwrap_or_default().updated(for_tasks, revision);
        let networks = for_networks.list_networks(wire::ListNetworksRequest {
            read,
            ..wire::ListNetworksRequest::default()
        });
        let (nodes, tasks, networks, problems) =
            futures::try_join!(nodes, tasks, networks, problems)?;
        Ok(Lists { nodes, services, tasks, networks: networks.into_inner(), problems })
    }

    /// Refreshes the managers' reachability and the problems, which are not part of the replicated state.
    pub(crate) async fn refresh(&mut self, control: Control) -> Result<(), Status> {
        self.problems = problems(control.clone()).await;
        if self.nodes.is_some() {
            self.nodes = Some(nodes(control, self.revision()).await?);
        }
        Ok(())
    }

    /// Returns the minimum revision of all lists, which is that of the first one read.
    pub(crate) fn revision(&self) -> u64 {
        self.services.shown.as_ref().map_or(0, |shown| shown.revision)
    }

    /// Returns all nodes, or only the nodes of the tasks if the user may not list nodes.
    pub(crate) fn known_nodes(&self) -> &[wire::Node] {
        match &self.nodes {
            Some(listed) => &listed.nodes,
            None => &self.tasks.nodes,
        }
    }
}

async fn problems(mut control: Control) -> Result<wire::ListProblemsResponse, Status> {
    Ok(control.list_problems(wire::ListProblemsRequest::default()).await?.into_inner())
}

async fn nodes(mut control: Control, revision: u64) -> Result<wire::ListNodesResponse, Status> {
    let request = wire::ListNodesRequest { read: stale_read(revision) };
    Ok(control.list_nodes(request).await?.into_inner())
}
