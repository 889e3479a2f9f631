//! Creates or updates one service of a stack, where managers do not; see [`super::rollout`].

use crate::command::stack::deploy::deployment::Deployment;
use crate::command::stack::deploy::moved_tags::has_tag;
use crate::command::stack::deploy::rollout::Rollout;
use crate::command::stack::diff::{Cluster, ServiceChange, ServiceUpdate};
use crate::command::stack::files;
use crate::fetch;
use anyhow::Context as _;
use weft_deploy::plan::{ended_in_failure, is_paused, is_repeated};
use weft_proto::object::{Service, UpdateState};
use weft_proto::wire;

impl<'a> Deployment<'a> {
    /// Brings a service to what the files say, and returns it; `None` if a dry run leaves it behind.
    pub(super) async fn service(
        &mut self,
        cluster: &Cluster,
        service: &'a weft_stack::Service,
        rollout: &mut Rollout,
    ) -> anyhow::Result<Option<Service>> {
        let name = &service.spec.name;
        let follows_tag = self.follows_tag(&service.spec);
        let cannot_update = || format!("{}: cannot update {name}", service.place);
        let cannot_create = || format!("{}: cannot create {name}", service.place);
        let first_visit = self.visited.insert(&service.name);
        match cluster.change(service) {
            ServiceChange::Keep(old, false)
                if first_visit && self.has_failed(service, old).await? =>
            {
                let what = format!("{name}\n  it has failed, and is not restarted by itself");
                if !self.announce("restart", "service", &what)? {
                    return Ok(None);
                }
                let mut spec = (&old.spec).into();
                force(&mut spec);
                // A job must not get ahead of the services that keep the image they share with it.
                let resolve = follows_tag || has_new_image(old);
                self.update(old, spec, resolve).await.map(Some).with_context(cannot_update)
            }
            ServiceChange::Keep(old, runs) => {
                let renewed = if follows_tag {
                    self.refresh_digest(old).await.with_context(cannot_update)?
                } else {
                    rollout.pinned.push(old.clone());
                    None
                };
                files::print_hints(stopped_hint(old).as_slice());
                if runs && renewed.is_none() {
                    rollout.settled.insert(old.id);
                }
                Ok(Some(renewed.unwrap_or_else(|| old.clone())))
            }
            ServiceChange::Resume(old) => {
                if !self.announce("resume", "the paused update of service", name)? {
                    return Ok(None);
                }
                // The fix for a broken image is often pushed under the same tag.
                let resolve = follows_tag || rolls_out_image(old);
                if !resolve {
                    rollout.pinned.push(old.clone());
                }
                let spec = (&old.spec).into();
                self.update(old, spec, resolve).await.map(Some).with_context(cannot_update)
            }
            ServiceChange::Update(old, mut update) => {
                let image = update.spec.task.as_ref().and_then(|task| task.image.as_ref());
                let keeps = |image: &wire::Image| {
                    let old = old.spec.task.image.as_ref().and_then(|old| old.digest.as_ref());
                    old.is_some_and(|digest| digest.as_str() == image.digest)
                };
                if !follows_tag && image.is_some_and(keeps) {
                    rollout.pinned.push(old.clone());
                }
                // A change of its labels alone would not run it again.
                if self.has_failed(service, old).await? {
                    force(&mut update.spec);
                }
                self.change(old, *update, follows_tag).await.with_context(cannot_update)
            }
            ServiceChange::Replace(old) => {
                let becomes =
                    if old.spec.mode.is_job() { "is no longer a job" } else { "becomes a job" };
                if !self.announce("replace", "service", &format!("{name}\n  it {becomes}"))? {
                    return Ok(None);
                }
                self.remove_and_wait(old).await.with_context(cannot_update)?;
                let created = self
                    .requests
                    .create_service(
                        &cluster.complete_spec(&service.spec, None),
                        old.stopped,
                        self.force,
                    )
                    .await;
                created.map(Some).with_context(cannot_create)
            }
            ServiceChange::Create => {
                if !self.announce("create", "service", name)? {
                    return Ok(None);
                }
                let created = self
                    .requests
                    .create_service(&cluster.complete_spec(&service.spec, None), false, self.force)
                    .await;
                created.map(Some).with_context(cannot_create)
            }
        }
    }

    /// Applies a spec that differs.
    async fn change(
        &mut self,
        old: &Service,
        update: ServiceUpdate,
        resolve: bool,
    ) -> anyhow::Result<Option<Service>> {
        let name = old.spec.name.as_str();
        let keys = update.keys.iter().map(|key| format!("\n  {key}"));
        if !self.announce("update", "service", &(name.to_owned() + &keys.collect::<String>()))? {
            return Ok(None);
        }
        let mut new = self.update(old, update.spec, resolve).await?;
        // Managers take a change of the replicas alone for scaling, which resumes nothing.
        if is_paused(&new) && is_paused(old) {
            self.announce("resume", "the paused update of service", name)?;
            new = self.update(&new, (&new.spec).into(), false).await?;
        }
        Ok(Some(new))
    }

    /// Checks whether a service has failed and stays so, unless the deployment runs it again as
    /// `docker compose up` would. Other jobs may be unsafe to repeat.
    pub(super) async fn has_failed(
        &self,
        service: &weft_stack::Service,
        old: &Service,
    ) -> anyhow::Result<bool> {
        if !is_repeated(old, service.awaited) {
            return Ok(false);
        }
        // The counts do not tell a task that is starting from one that has failed.
        let (tasks, _) = fetch::tasks(self.requests.client, old.id.as_str()).await?;
        Ok(ended_in_failure(old, &Vec::from_iter(&tasks)))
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
        self.requests.update_service(old, spec, resolve, self.force).await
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
}

/// Says that a deployment has not started a service which a user has stopped.
pub(super) fn stopped_hint(service: &Service) -> Option<String> {
    let name = &service.spec.name;
    service.stopped.then(|| {
        format!("service {name} stays stopped: start it with \"weft service start {name}\"")
    })
}

/// Makes an update replace the tasks.
fn force(spec: &mut wire::ServiceSpec) {
    let task = spec.task.get_or_insert_default();
    task.force_update = task.force_update.saturating_add(1);
}

/// Checks whether the last change of a service gave it its image.
pub(super) fn has_new_image(service: &Service) -> bool {
    service.previous.as_ref().is_none_or(|previous| previous.task.image != service.spec.task.image)
}

/// Checks whether the paused update of a service changes its image. A rollback keeps its digest,
/// because the tag may name the very image that it gets away from.
pub(super) fn rolls_out_image(service: &Service) -> bool {
    let forward = service.update.as_ref().is_some_and(|update| update.state == UpdateState::Paused);
    let previous = service.previous.as_ref().map(|previous| &previous.task.image);
    forward && previous.is_some_and(|image| *image != service.spec.task.image)
}

/// Clears the digest, so that the manager resolves the image again.
pub(super) fn clear_digest(spec: &mut wire::ServiceSpec) {
    let image = spec.task.as_mut().and_then(|task| task.image.as_mut());
    if let Some(image) = image {
        image.digest.clear();
        image.processors.clear();
    }
}
