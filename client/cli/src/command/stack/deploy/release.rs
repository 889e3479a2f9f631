//! Submits the services of a stack as a release, which the leader rolls out.

use crate::command::stack::deploy::deployment::Deployment;
use crate::command::stack::diff::ServiceChange;
use crate::fetch::{self, Deployed};
use crate::multi_target::collect_together;
use crate::output;
use anyhow::anyhow;
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Stdio;
use tokio::process::Command;
use tokio::time::Instant;
use weft_client::{Client, Control, release};
use weft_proto::object::{Service, UpdateState};
use weft_proto::spec::FailureAction;
use weft_proto::{window, wire};
use weft_stack::{Condition, Dependency, Stack};

/// How things stood when the command began, before any build.
#[derive(Debug)]
pub(super) struct Beginning {
    at: Instant,
    /// The stack's newest release.
    pub(super) newest: Option<wire::ReleaseListing>,
    commit: String,
}

impl Beginning {
    pub(super) async fn now(
        client: &Client,
        stack: &Stack,
        at: Instant,
    ) -> anyhow::Result<Beginning> {
        let file = stack.services.first().map(|service| Path::new(&*service.place.file));
        let dir = file.and_then(Path::parent).filter(|dir| dir.is_dir()).unwrap_or(Path::new("."));
        let (newest, commit) = tokio::join!(release::newest(client, &stack.name), commit(dir));
        let commit = commit.unwrap_or_default();
        Ok(Beginning { at, newest: newest?, commit })
    }
}

/// Returns the git commit of a directory, with `-dirty` if tracked files differ from it.
async fn commit(dir: &Path) -> Option<String> {
    let args = ["describe", "--always", "--dirty", "--abbrev=40", "--exclude=*"];
    let output =
        Command::new("git").args(args).current_dir(dir).stdin(Stdio::null()).output().await.ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// A release that the managers have accepted.
#[derive(Debug)]
pub(super) struct Submitted {
    /// `None` if the stack is up to date and works.
    pub(super) number: Option<u64>,
    /// Services that keep the digest of their image, wherever its tag points now.
    pub(super) pinned: Vec<Service>,
}

/// Refuses a stack that is certain to be too large for the cluster, before anything is built or changed.
pub(super) fn check_size(deployed: &Deployed, stack: &Stack) -> anyhow::Result<()> {
    let specs = stack.services.iter().map(|service| {
        let old = deployed.service(&stack.name, &service.spec.name);
        (&service.spec, old.map(|(old, _)| &old.spec))
    });
    if deployed.migration.is_some() && !window::may_fit_release(specs) {
        return Err(too_large(deployed, stack));
    }
    Ok(())
}

fn too_large(deployed: &Deployed, stack: &Stack) -> anyhow::Error {
    let name = &stack.name;
    if deployed.migration.is_none() {
        return anyhow!(
            "no service was changed: stack {name} is too large for a release; split it into several \
             stacks"
        );
    }
    anyhow!(
        "no service was changed: stack {name} is too large for a release until the cluster's upgrade \
         is finalized; upgrade all nodes, with \"weft node upgrade\", and deploy again"
    )
}

/// How the services of a stack depend on each other, by their names in the file.
struct Dependencies<'a> {
    /// Their names in the cluster.
    names: BTreeMap<&'a str, &'a str>,
    /// Those that others depend on, and whether any of those requires it.
    required: BTreeMap<&'a str, bool>,
}

impl<'a> Dependencies<'a> {
    fn of(stack: &'a Stack) -> Self {
        let names = stack.services.iter().map(|it| (it.name.as_str(), it.spec.name.as_str()));
        let mut required: BTreeMap<&str, bool> = BTreeMap::new();
        for dependency in stack.services.iter().flat_map(|service| &service.after) {
            *required.entry(dependency.service.as_str()).or_default() |= dependency.required;
        }
        Dependencies { names: names.collect(), required }
    }

    /// Checks whether others depend on a service, but all can do without it.
    fn is_optional(&self, service: &weft_stack::Service) -> bool {
        self.required.get(service.name.as_str()) == Some(&false)
    }

    fn submitted(&self, dependency: &Dependency) -> Option<wire::StepDependency> {
        Some(wire::StepDependency {
            service: (*self.names.get(dependency.service.as_str())?).to_owned(),
            waits: dependency.condition != Condition::Started,
            required: dependency.required,
        })
    }
}

impl Deployment<'_> {
    /// Submits the release.
    pub(super) async fn submit(&self, beginning: &Beginning) -> anyhow::Result<Submitted> {
        let dependencies = Dependencies::of(self.stack);
        let mut services = Vec::new();
        let mut pinned = Vec::new();
        let prepare =
            async |service: &weft_stack::Service| self.submitted(service, &dependencies).await;
        let prepared = collect_together(&self.stack.services, prepare).await?;
        for (service, submitted) in self.stack.services.iter().zip(prepared) {
            let old = self.cluster.existing(&service.spec.name);
            pinned.extend(old.filter(|_| submitted.keeps_digest).cloned());
            services.push(submitted);
        }
        let request = wire::SubmitReleaseRequest {
            stack: self.stack.name.clone(),
            services,
            unselected: self.stack.unselected().cloned().collect(),
            prune: self.args.prune,
            force: self.force,
            knows_kept_labels: true,
            canary: self.args.canary,
            message: self.args.message.clone().unwrap_or_default(),
            commit: beginning.commit.clone(),
            newest_seen: Some(beginning.newest.as_ref().map_or(0, |newest| newest.number)),
            age_ms: beginning.at.elapsed().as_millis().try_into()?,
            request_id: self.requests.context.request_id(),
        };
        let client = self.requests.client;
        let response = match client.send(&request, Control::submit_release).await {
            // It exceeds the size of a gRPC message.
            Err(error) if error.code() == tonic::Code::OutOfRange => None,
            response => Some(response?).filter(|response| !response.too_large),
        };
        let Some(response) = response else {
            return Err(too_large(&fetch::deployed(client).await?, self.stack));
        };
        output::warnings(&response.warnings);
        Ok(Submitted { number: Some(response.number).filter(|number| *number != 0), pinned })
    }

    async fn submitted(
        &self,
        service: &weft_stack::Service,
        dependencies: &Dependencies<'_>,
    ) -> anyhow::Result<wire::SubmittedService> {
        let (old, is_retry) = match self.cluster.change(service) {
            ServiceChange::Create | ServiceChange::Replace(_) => (None, false),
            ServiceChange::Update(old, _) | ServiceChange::Keep(old, true) => (Some(old), false),
            ServiceChange::Resume(old) => (Some(old), rolls_out_image(old)),
            // A job must not get ahead of the services that keep the image they share with it.
            ServiceChange::Keep(old, false) => {
                (Some(old), has_new_image(old) && self.has_failed(service, old).await?)
            }
        };
        // The fix for a broken image is often pushed under the same tag.
        let resolve_image =
            self.follows_tag(&service.spec) || is_retry && !has_digest(&service.spec);
        let mut spec = self.cluster.complete_spec(&self.cluster.ordered_spec(service), old);
        self.cluster.clear_unsent_versions(&mut spec);
        if resolve_image && old.is_some() {
            clear_digest(&mut spec);
        }
        let seen = self.cluster.existing(&service.spec.name);
        Ok(wire::SubmittedService {
            keeps_digest: has_digest(&spec) && !has_digest(&service.spec),
            keeps_replicas: !service.states_replicas && spec.replicated.is_some(),
            orders_networks: !service.network_priorities.is_empty(),
            seen_version: Some(seen.map_or(0, |seen| seen.meta.version)),
            spec: Some(spec),
            after: service.after.iter().filter_map(|it| dependencies.submitted(it)).collect(),
            awaited: service.awaited,
            resolve_image,
            stays_on_failure: dependencies.is_optional(service)
                || service.failure_action.is_some_and(|it| it != FailureAction::Rollback),
            monitor_ms: service.monitor.map(|it| it.as_millis().try_into()).transpose()?,
        })
    }
}

fn has_digest(spec: &wire::ServiceSpec) -> bool {
    spec.task.iter().flat_map(|task| &task.image).any(|image| !image.digest.is_empty())
}

/// Says that a deployment has not started a service which a user has stopped.
pub(super) fn stopped_hint(service: &Service) -> Option<String> {
    let name = &service.spec.name;
    service.stopped.then(|| {
        format!("service {name} stays stopped: start it with \"weft service start {name}\"")
    })
}

/// Checks whether the last change of a service gave it its image.
fn has_new_image(service: &Service) -> bool {
    service.previous.as_ref().is_none_or(|previous| previous.task.image != service.spec.task.image)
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
