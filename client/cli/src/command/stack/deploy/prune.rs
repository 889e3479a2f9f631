//! Handles the services that are no longer in the stack files: removes them with `--prune`, and
//! stops those whose data another service takes over.

use crate::command::stack::deploy::deployment::Deployment;
use crate::command::stack::diff::Predecessor;
use crate::convergence::wait;
use crate::{fetch, output};
use std::collections::BTreeSet;
use weft_proto::NodeId;
use weft_proto::object::Service;

impl Deployment<'_> {
    /// Removes leftover services, and waits for those that must not run beside a new one.
    pub(super) async fn prune(&mut self) -> anyhow::Result<()> {
        if !self.args.prune {
            return Ok(());
        }
        let cluster = std::mem::take(&mut self.cluster);
        let predecessors = cluster.predecessors(self.stack);
        for service in cluster.leftovers(self.stack) {
            match predecessors.iter().find(|known| known.service.id == service.id) {
                Some(predecessor)
                    if self.announce("remove", "service", &describe(predecessor))? =>
                {
                    self.remove_and_wait(service).await?;
                }
                None if self.announce("remove", "service", service.spec.name.as_str())? => {
                    output::warnings(&self.requests.remove_service(service).await?.warnings);
                }
                Some(_) | None => {}
            }
        }
        self.cluster = cluster;
        Ok(())
    }

    /// Stops a service whose data another one is about to write to.
    pub(super) async fn stop(&mut self, predecessor: &Predecessor<'_>) -> anyhow::Result<()> {
        if !self.announce("stop", "service", &describe(predecessor))? {
            return Ok(());
        }
        let requests = self.requests;
        let stopped = requests.stop_service(predecessor.service).await?;
        wait::converge(requests.context, requests.client, &self.args.wait, &stopped).await
    }

    pub(super) async fn remove_and_wait(&self, service: &Service) -> anyhow::Result<()> {
        let (requests, args) = (self.requests, &self.args.wait);
        let (tasks, _) = fetch::tasks(requests.client, service.id.as_str()).await?;
        let nodes: BTreeSet<NodeId> = tasks.iter().filter_map(|task| task.node).collect();
        output::warnings(&requests.remove_service(service).await?.warnings);
        wait::removed_everywhere(requests.context, requests.client, args, service, &nodes).await
    }
}

fn describe(Predecessor { service, successor, data }: &Predecessor<'_>) -> String {
    format!(
        "{}\n  it is no longer in the files, and {} takes over {}",
        service.spec.name,
        successor.spec.name,
        data.describe()
    )
}
