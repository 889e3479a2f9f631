//! Creates and updates the services of a stack, and waits until they run.

use crate::command::stack::deploy::deployment::Deployment;
use crate::command::stack::deploy::moved_tags::has_tag;
use crate::command::stack::diff::{ServiceChange, is_paused};
use crate::convergence::wait;
use crate::error::Interrupted;
use anyhow::{Context as _, bail};
use futures::{StreamExt, stream};
use std::collections::{BTreeMap, BTreeSet};
use weft_proto::object::{Service, UpdateState};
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
    /// Services that keep the digest of their image, wherever its tag points now.
    pub(super) pinned: Vec<Service>,
}

impl Deployment<'_> {
    /// Creates and updates services, in the order of their dependencies.
    pub(super) async fn services(&mut self) -> anyhow::Result<Rollout> {
        let mut rollout = Rollout::default();
        let cluster = std::mem::take(&mut self.cluster);
        for service in &self.stack.services {
            let name = &service.spec.name;
            let follows_tag = self.follows_tag(&service.spec);
            let cannot_update = || format!("{}: cannot update {name}", service.place);
            let cannot_create = || format!("{}: cannot create {name}", service.place);
            let unstarted = self.unstarted.contains_key(name);
            let change =
                if unstarted { ServiceChange::Create } else { cluster.service(&service.spec) };
            let created = match change {
                ServiceChange::Keep(old, runs) => {
                    let renewed = if follows_tag {
                        self.refresh_digest(old).await.with_context(cannot_update)?
                    } else {
                        rollout.pinned.push(old.clone());
                        None
                    };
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
                ServiceChange::Resume(old) => {
                    if !self.announce("resume", "the paused update of service", name)? {
                        continue;
                    }
                    // The fix for a broken image is often pushed under the same tag.
                    let resolve = follows_tag || rolls_out_image(old);
                    if !resolve {
                        rollout.pinned.push(old.clone());
                    }
                    self.update(old, (&old.spec).into(), resolve)
                        .await
                        .with_context(cannot_update)?
                }
                ServiceChange::Update(old, update) => {
                    let image = update.spec.task.as_ref().and_then(|task| task.image.as_ref());
                    if !follows_tag && image.is_some_and(|image| !image.digest.is_empty()) {
                        rollout.pinned.push(old.clone());
                    }
                    let keys = update.keys.iter().map(|key| format!("\n  {key}"));
                    let what = name.to_owned() + &keys.collect::<String>();
                    if !self.announce("update", "service", &what)? {
                        let checked = self.requests.check_service(Some(old), &update.spec).await;
                        checked.with_context(cannot_update)?;
                        continue;
                    }
                    let mut new = self
                        .update(old, update.spec, follows_tag)
                        .await
                        .with_context(cannot_update)?;
                    // Managers take a change of the replicas alone for scaling, which resumes nothing.
                    if is_paused(&new) && is_paused(old) {
                        self.announce("resume", "the paused update of service", name)?;
                        let spec = (&new.spec).into();
                        new = self.update(&new, spec, false).await.with_context(cannot_update)?;
                    }
                    new
                }
                ServiceChange::Create => {
                    if !self.announce("create", "service", name)? {
                        let checked = self.requests.check_service(None, &service.spec).await;
                        checked.with_context(cannot_create)?;
                        continue;
                    }
                    self.await_dependencies(service, &mut rollout).await?;
                    let created = match self.unstarted.remove(name) {
                        Some(stopped) => self.requests.start_service(&stopped).await,
                        None => self.requests.create_service(&service.spec, false).await,
                    };
                    created.with_context(cannot_create)?
                }
            };
            rollout.present.insert(service.name.clone(), created);
        }
        self.cluster = cluster;
        Ok(rollout)
    }

    /// Replaces the spec of a service. With `resolve`, the manager resolves its image again.
    async fn update(
        &self,
        old: &Service,
        mut spec: wire::ServiceSpec,
        resolve: bool,
    ) -> anyhow::Result<Service> {
        if resolve {
            clear_digest(&mut spec);
        }
        self.requests.update_service(old, spec, resolve).await
    }

    /// Resolves the digest of an unchanged image name again. Returns the updated service if the
    /// digest changed.
    async fn refresh_digest(&mut self, old: &Service) -> anyhow::Result<Option<Service>> {
        if !old.spec.task.image.as_ref().is_some_and(has_tag) {
            return Ok(None);
        }
        let what = format!("{}\n  image (newer content)", old.spec.name);
        if self.args.dry_run {
            if self.moved_image(old).await.is_some() {
                self.announce("update", "service", &what)?;
            }
            return Ok(None);
        }
        let updated = self.update(old, (&old.spec).into(), true).await?;
        if updated.meta.version == old.meta.version {
            return Ok(None);
        }
        self.announce("update", "service", &what)?;
        Ok(Some(updated))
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
        let Rollout { present, settled, mut failures, .. } = rollout;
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

/// Checks whether the paused update of a service changes its image. A rollback keeps its digest,
/// because the tag may name the very image that it gets away from.
fn rolls_out_image(service: &Service) -> bool {
    let forward = service.update.as_ref().is_some_and(|update| update.state == UpdateState::Paused);
    let previous = service.previous.as_ref().map(|previous| &previous.task.image);
    forward && previous.is_some_and(|image| *image != service.spec.task.image)
}

/// Clears the digest, so that the manager resolves the image again.
fn clear_digest(spec: &mut wire::ServiceSpec) {
    let image = spec.task.as_mut().and_then(|task| task.image.as_mut());
    if let Some(image) = image {
        image.digest.clear();
        image.processors.clear();
    }
}
