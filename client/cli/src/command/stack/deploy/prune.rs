//! Handles the services that are no longer in the stack files: removes them with `--prune`, and
//! stops those whose data another service takes over.

use crate::command::stack::deploy::deployment::Deployment;
use crate::command::stack::diff::Predecessor;
use crate::convergence::wait;
use crate::{fetch, output};
use anyhow::Context as _;
use std::collections::BTreeSet;
use weft_proto::NodeId;
use weft_proto::object::Service;

impl Deployment<'_> {
    /// Removes or stops leftover services, and waits for those that must not run beside a new one.
    pub(super) async fn retire_leftovers(&mut self) -> anyhow::Result<()> {
        let cluster = std::mem::take(&mut self.cluster);
        let predecessors = cluster.predecessors(self.stack);
        for service in cluster.leftovers(self.stack) {
            let name = service.spec.name.as_str();
            match predecessors.iter().find(|known| known.service.id == service.id) {
                Some(predecessor) => {
                    let mut names =
                        cluster.services.iter().map(|(other, _)| other.spec.name.as_str());
                    let exists = names.any(|other| other == predecessor.successor.spec.name);
                    self.hand_over(predecessor, exists).await?;
                }
                None if self.args.prune && self.announce("remove", "service", name)? => {
                    output::warnings(&self.requests.remove_service(service).await?);
                }
                None => {}
            }
        }
        self.cluster = cluster;
        Ok(())
    }

    /// Stops or removes a predecessor. `exists`: its successor is updated, not created.
    async fn hand_over(
        &mut self,
        predecessor: &Predecessor<'_>,
        exists: bool,
    ) -> anyhow::Result<()> {
        let Predecessor { service, successor, data } = predecessor;
        let what = format!(
            "{}\n  it is no longer in the files, and {} takes over {}",
            service.spec.name,
            successor.spec.name,
            data.describe()
        );
        if !self.args.prune && !self.args.dry_run && !exists {
            self.create_stopped(predecessor).await?;
        }
        let verb = if self.args.prune { "remove" } else { "stop" };
        if !self.announce(verb, "service", &what)? {
            return Ok(());
        }
        if self.args.prune {
            return self.remove_and_wait(service).await;
        }
        let requests = self.requests;
        let stopped = requests.stop_service(service).await?;
        wait::converge(requests.context, requests.client, &self.args.wait, &stopped).await
    }

    /// Creates the successor without tasks. If managers reject it, as for a port that its
    /// predecessor publishes, that one keeps running.
    async fn create_stopped(&mut self, predecessor: &Predecessor<'_>) -> anyhow::Result<()> {
        let (old, new) = (&predecessor.service.spec.name, predecessor.successor);
        let name = &new.spec.name;
        if !self.unstarted.contains_key(name) {
            let created =
                self.requests.create_service(&new.spec, true).await.with_context(|| {
                    format!(
                        "{}: cannot create {name} beside {old}, which --prune would remove",
                        new.place
                    )
                })?;
            self.unstarted.insert(name.clone(), created);
        }
        Ok(())
    }

    async fn remove_and_wait(&self, service: &Service) -> anyhow::Result<()> {
        let (requests, args) = (self.requests, &self.args.wait);
        let (tasks, _) = fetch::tasks(requests.client, service.id.as_str()).await?;
        let nodes: BTreeSet<NodeId> = tasks.iter().filter_map(|task| task.node).collect();
        output::warnings(&requests.remove_service(service).await?);
        wait::removed_everywhere(requests.context, requests.client, args, service, &nodes).await
    }
}
