//! Submits the services of a stack as a release, which the leader rolls out.

use crate::command::stack::deploy::deployment::Deployment;
use crate::command::stack::deploy::services::{clear_digest, has_new_image, rolls_out_image};
use crate::command::stack::diff::ServiceChange;
use crate::output;
use std::path::Path;
use std::process::Stdio;
use tokio::process::Command;
use tokio::time::Instant;
use weft_client::{Client, Control, release};
use weft_proto::object::Service;
use weft_proto::spec::FailureAction;
use weft_proto::wire;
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
        let (history, commit) = tokio::join!(release::history(client, &stack.name), commit(dir));
        let commit = commit.unwrap_or_default();
        Ok(Beginning { at, newest: history?.releases.pop(), commit })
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

impl Deployment<'_> {
    /// Submits the release; `None` if the stack is too large for one.
    pub(super) async fn submit(&self, beginning: &Beginning) -> anyhow::Result<Option<Submitted>> {
        let mut services = Vec::new();
        let mut pinned = Vec::new();
        for service in &self.stack.services {
            let submitted = self.submitted(service).await?;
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
        let response = match self.requests.client.send(&request, Control::submit_release).await {
            // It exceeds the size of a gRPC message.
            Err(error) if error.code() == tonic::Code::OutOfRange => return Ok(None),
            response => response?,
        };
        output::warnings(&response.warnings);
        let number = Some(response.number).filter(|number| *number != 0);
        Ok((!response.too_large).then_some(Submitted { number, pinned }))
    }

    async fn submitted(
        &self,
        service: &weft_stack::Service,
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
        let mut spec = self.cluster.complete_spec(&service.spec, old);
        self.cluster.clear_unsent_versions(&mut spec);
        if resolve_image && old.is_some() {
            clear_digest(&mut spec);
        }
        let dependents = self.stack.services.iter().flat_map(|other| &other.after);
        let required: Vec<bool> =
            dependents.filter(|it| it.service == service.name).map(|it| it.required).collect();
        let is_optional = !required.is_empty() && !required.contains(&true);
        Ok(wire::SubmittedService {
            keeps_digest: has_digest(&spec) && !has_digest(&service.spec),
            spec: Some(spec),
            after: service.after.iter().filter_map(|it| self.dependency(it)).collect(),
            awaited: service.awaited,
            resolve_image,
            stays_on_failure: is_optional
                || service.failure_action.is_some_and(|it| it != FailureAction::Rollback),
            monitor_ms: service.monitor.map(|it| it.as_millis().try_into()).transpose()?,
        })
    }

    fn dependency(&self, dependency: &Dependency) -> Option<wire::StepDependency> {
        let other = self.stack.services.iter().find(|other| other.name == dependency.service)?;
        Some(wire::StepDependency {
            service: other.spec.name.clone(),
            waits: dependency.condition != Condition::Started,
            required: dependency.required,
        })
    }
}

fn has_digest(spec: &wire::ServiceSpec) -> bool {
    spec.task.iter().flat_map(|task| &task.image).any(|image| !image.digest.is_empty())
}
