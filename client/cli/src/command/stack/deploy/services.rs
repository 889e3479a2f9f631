//! Creates and updates the services of a stack, and waits until they run.

use crate::command::stack::deploy::args::ResolveImage;
use crate::command::stack::deploy::deployment::Deployment;
use crate::command::stack::diff::ServiceChange;
use crate::convergence::wait;
use crate::error::Interrupted;
use anyhow::{Context as _, bail};
use futures::{StreamExt, stream};
use std::collections::{BTreeMap, BTreeSet};
use weft_proto::object::Service;
use weft_proto::{ServiceId, wire};
use weft_stack::Condition;

/// Maximum number of services to wait for concurrently; each wait polls a manager up to 20 times a
/// second.
const MAX_CONCURRENT_WAITS: usize = 8;

/// The outcome of deploying the services of a stack.
#[derive(Debug, Default)]
pub(super) struct Rollout {
    /// Deployed services, by their names in the file.
    present: BTreeMap<String, Service>,
    /// Services that are running or known to have failed.
    settled: BTreeSet<ServiceId>,
    /// Errors of the failed services.
    failures: Vec<String>,
}

impl Deployment<'_> {
    /// Creates and updates services, in the order of their dependencies.
    pub(super) async fn services(&mut self) -> anyhow::Result<Rollout> {
        let mut rollout = Rollout::default();
        let cluster = std::mem::take(&mut self.cluster);
        for service in &self.stack.services {
            let name = &service.spec.name;
            let created = match cluster.service(&service.spec) {
                ServiceChange::Keep(old, runs) => {
                    let renewed = self
                        .refresh_digest(old)
                        .await
                        .with_context(|| format!("{}: cannot update {name}", service.place))?;
                    if old.stopped {
                        eprintln!(
                            "weft: service {name} stays stopped: start it with \"weft service start \
                             {name}\""
                        );
                    }
                    if runs && renewed.is_none() {
                        rollout.settled.insert(old.id);
                    }
                    renewed.unwrap_or_else(|| old.clone())
                }
                ServiceChange::Update(old, update) => {
                    let keys = update.keys.iter().map(|key| format!("\n  {key}"));
                    let what = name.to_owned() + &keys.collect::<String>();
                    if !self.announce("update", "service", &what)? {
                        continue;
                    }
                    let mut spec = update.spec;
                    let always = self.args.resolve_image == ResolveImage::Always;
                    if always {
                        clear_digest(&mut spec);
                    }
                    self.requests
                        .update_service(old, spec, always)
                        .await
                        .with_context(|| format!("{}: cannot update {name}", service.place))?
                }
                ServiceChange::Create => {
                    if !self.announce("create", "service", name)? {
                        continue;
                    }
                    self.await_dependencies(service, &mut rollout).await?;
                    self.requests
                        .create_service(&service.spec)
                        .await
                        .with_context(|| format!("{}: cannot create {name}", service.place))?
                }
            };
            rollout.present.insert(service.name.clone(), created);
        }
        self.cluster = cluster;
        Ok(rollout)
    }

    /// Resolves the digest of an unchanged image name again. Returns the updated service if the
    /// digest changed.
    async fn refresh_digest(&mut self, old: &Service) -> anyhow::Result<Option<Service>> {
        let moves = |image: &weft_proto::spec::Image| image.reference.digest().is_none();
        let asked = self.args.resolve_image == ResolveImage::Always && !self.args.dry_run;
        if !asked || !old.spec.task.image.as_ref().is_some_and(moves) {
            return Ok(None);
        }
        let mut spec = wire::ServiceSpec::from(&old.spec);
        clear_digest(&mut spec);
        let created = self.requests.update_service(old, spec, true).await?;
        if created.meta.version == old.meta.version {
            return Ok(None);
        }
        let what = format!("{}\n  image (newer content)", created.spec.name);
        self.announce("update", "service", &what)?;
        Ok(Some(created))
    }

    /// Waits for the dependencies of a new service. The service is created even if they fail:
    /// Docker ignores dependencies in stacks, and the service may work without them.
    async fn await_dependencies(
        &self,
        service: &weft_stack::Service,
        rollout: &mut Rollout,
    ) -> anyhow::Result<()> {
        for dependency in &service.after {
            let Some(before) = rollout.present.get(&dependency.service) else {
                continue;
            };
            if dependency.condition == Condition::Started || !rollout.settled.insert(before.id) {
                continue;
            }
            let (requests, args) = (self.requests, &self.args.wait);
            match wait::converge(requests.context, requests.client, args, before).await {
                Ok(()) => {}
                Err(error) if error.is::<Interrupted>() => return Err(error),
                Err(error) => rollout.failures.push(format!("{error:#}")),
            }
        }
        Ok(())
    }

    /// Waits until every service is running, and reports all that are not.
    pub(super) async fn converge(&self, rollout: Rollout) -> anyhow::Result<()> {
        if self.args.dry_run {
            return Ok(());
        }
        let Rollout { present, settled, mut failures } = rollout;
        let left = present.into_values().filter(|service| !settled.contains(&service.id));
        let (requests, args) = (self.requests, &self.args.wait);
        let wait = |service: Service| async move {
            wait::converge(requests.context, requests.client, args, &service).await
        };
        let mut waits = stream::iter(left).map(wait).buffered(MAX_CONCURRENT_WAITS);
        while let Some(ended) = waits.next().await {
            match ended {
                Ok(()) => {}
                Err(error) if error.is::<Interrupted>() => return Err(error),
                Err(error) => failures.push(format!("{error:#}")),
            }
        }
        match failures.as_slice() {
            [] => Ok(()),
            [one] => bail!("{one}"),
            all => bail!("{} services are not running:\n{}", all.len(), all.join("\n")),
        }
    }
}

/// Clears the digest, so that the manager resolves the image again.
fn clear_digest(spec: &mut wire::ServiceSpec) {
    let image = spec.task.as_mut().and_then(|task| task.image.as_mut());
    if let Some(image) = image {
        image.digest.clear();
        image.processors.clear();
    }
}
