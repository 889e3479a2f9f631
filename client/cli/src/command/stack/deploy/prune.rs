//! Removes the services that are no longer in the stack files (`--prune`).

use crate::command::stack::deploy::deployment::Deployment;
use crate::command::stack::members;
use weft_proto::spec::RUN_LABEL;

impl Deployment<'_> {
    /// Removes the stack's services that are not in any file.
    pub(super) async fn prune(&mut self) -> anyhow::Result<()> {
        let services = std::mem::take(&mut self.cluster.services);
        for (service, _) in &services {
            let name = service.spec.name.as_str();
            let labels = &service.spec.labels;
            // Jobs started by `weft run` are never in a file.
            let member =
                members::is_member(labels, &self.args.stack) && !labels.contains_key(RUN_LABEL);
            if member && !self.stack.has(name) && self.announce("remove", "service", name)? {
                self.requests.remove_service(service).await?;
            }
        }
        self.cluster.services = services;
        Ok(())
    }
}
