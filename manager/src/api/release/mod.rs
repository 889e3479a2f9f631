//! Handles the RPCs about the releases of a stack.

pub(super) mod leader_loop;

use crate::api::control_service::{ControlService, RpcResult};
use crate::consensus::propose::retry::{Consistency, Idempotent};
use crate::request_context;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use weft_commands::error::ApiError;
use weft_commands::feature_gate;
use weft_commands::idempotency::RequestId;
use weft_commands::image::registry_login;
use weft_commands::release::error::ReleaseError;
use weft_commands::release::history::History;
use weft_commands::release::requests::{MAX_MESSAGE, caller_name, stack, submitted_by};
use weft_commands::release::step::Writer;
use weft_commands::release::verdict::Observed;
use weft_commands::release::{commands, listing, members, rollback, submit};
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_proto::convert::ConvertError;
use weft_proto::object::{Author, Feature, ReleaseSource, ReleaseStep, StackRelease};
use weft_proto::wire::update_release_request::Action;
use weft_proto::{Name, wire};

impl ControlService {
    pub(super) fn observed(&self) -> Observed {
        Observed { now: self.now(), applied: self.applied(), ..Observed::default() }
    }

    async fn release_source(
        &self,
        scope: &Scope,
        message: &str,
        request_id: &str,
    ) -> Result<ReleaseSource, ApiError> {
        let view = self.view().await?;
        feature_gate::check(&view, Feature::Releases)?;
        Ok(ReleaseSource {
            author: scope.author(),
            author_name: caller_name(&view, scope),
            at: self.now(),
            message: message.chars().take(MAX_MESSAGE).collect(),
            commit: String::new(),
            request_id: request_id.to_owned(),
        })
    }
}

pub(super) async fn submit(
    api: &ControlService,
    scope: &Scope,
    mut request: wire::SubmitReleaseRequest,
) -> RpcResult<wire::SubmitReleaseResponse> {
    let id = RequestId::read(&request.request_id)?.command("submit release");
    let stack = stack(&request.stack, scope)?;
    let mut source = api.release_source(scope, &request.message, &request.request_id).await?;
    source.at = source.at.before(Duration::from_millis(request.age_ms));
    source.commit = request.commit.chars().take(MAX_MESSAGE).collect();
    let mut logins = Vec::new();
    let mut warnings = Vec::new();
    for sent in &mut request.services {
        let spec = sent.spec.as_mut().ok_or(ApiError::Incomplete("service spec"))?;
        let (name, login) = (spec.name.clone(), registry_login::take_sent(spec, scope)?);
        warnings.extend(
            api.pin_image(scope, spec, Some(&name), sent.resolve_image, login.as_ref()).await,
        );
        logins.push(login);
    }
    let decide = |state: &State| {
        let writer = Writer { scope, now: api.now(), new_id: &|| api.bits() };
        let history = History::of(state, &stack, writer.now);
        let mut release = submit::read(state, writer, &history, &request, source.clone())?;
        let mut dry_run = submit::dry_run(state, writer, &mut release)?;
        submit::check_not_overtaken(&history, &release, request.newest_seen.unwrap_or(u64::MAX))?;
        let mut changes = submit::store_logins(state, writer, &release, &dry_run, &logins)?;
        let queued = submit::enqueue(state, &history, release, &dry_run, &api.observed())?;
        if !queued.changes.is_empty() {
            request_context::set_summary(format!(
                "deployed release {} of stack {stack}",
                queued.outcome
            ));
        }
        if logins.iter().any(Option::is_some) {
            dry_run.warnings.extend(registry_login::not_stored_warning(state));
        }
        changes.extend(queued.changes);
        Ok(Decision { changes, outcome: (queued.outcome, dry_run.warnings) })
    };
    let (number, more) = match api.transact_idempotent(id, Consistency::Linearizable, decide).await
    {
        Ok(Idempotent::Applied(committed)) => committed.outcome,
        Ok(Idempotent::Duplicate(view)) => {
            (submitted_by(&view, &stack, &request.request_id).map_or(0, |it| it.number), Vec::new())
        }
        Err(error) if matches!(error.downcast_ref(), Some(ReleaseError::TooLarge(_))) => {
            return Ok(wire::SubmitReleaseResponse { too_large: true, ..Default::default() });
        }
        Err(error) => return Err(error.into()),
    };
    warnings.extend(more);
    warnings.dedup();
    Ok(wire::SubmitReleaseResponse { number, too_large: false, warnings })
}

pub(super) async fn roll_back(
    api: &ControlService,
    scope: &Scope,
    request: wire::RollbackStackRequest,
) -> RpcResult<wire::RollbackStackResponse> {
    let id = RequestId::read(&request.request_id)?.command("roll back stack");
    let stack = stack(&request.stack, scope)?;
    let source = api.release_source(scope, &request.message, &request.request_id).await?;
    let decide = |state: &State| {
        let writer = Writer { scope, now: api.now(), new_id: &|| api.bits() };
        let history = History::of(state, &stack, writer.now);
        let target = rollback::target(&history, request.to)?;
        let mut release = rollback::release(state, &history, target, source.clone())?;
        release.force = request.force;
        let dry_run = submit::dry_run(state, writer, &mut release)?;
        let queued = match request.dry_run {
            true => Decision { changes: Vec::new(), outcome: 0 },
            false => submit::enqueue(state, &history, release, &dry_run, &api.observed())?,
        };
        request_context::set_summary(format!(
            "rolled back stack {stack} to release {}",
            target.number
        ));
        let outcome = wire::RollbackStackResponse {
            number: queued.outcome,
            to: target.number,
            changes: listing::changes(&dry_run.taken),
            warnings: [rollback::warnings(state, &history, target), dry_run.warnings].concat(),
        };
        Ok(Decision { changes: queued.changes, outcome })
    };
    Ok(match api.transact_idempotent(id, Consistency::Linearizable, decide).await? {
        Idempotent::Applied(committed) => committed.outcome,
        Idempotent::Duplicate(view) => {
            let release = submitted_by(&view, &stack, &request.request_id)
                .ok_or(ApiError::CreatedButRemoved("release"))?;
            let to = release.restores.unwrap_or_default();
            wire::RollbackStackResponse { number: release.number, to, ..Default::default() }
        }
    })
}

pub(super) async fn update(
    api: &ControlService,
    scope: &Scope,
    request: wire::UpdateReleaseRequest,
) -> RpcResult<wire::UpdateReleaseResponse> {
    let id = RequestId::read(&request.request_id)?.command("update release");
    let stack = stack(&request.stack, scope)?;
    let decide = |state: &State| {
        feature_gate::check(state, Feature::Releases)?;
        let history = History::of(state, &stack, api.now());
        let decision = commands::apply(
            &history,
            request.number,
            request.action(),
            &caller_name(state, scope),
        )?;
        let verb = match request.action() {
            Action::Promote => "promoted",
            Action::Cancel | Action::Unspecified => "cancelled",
            Action::Forget => "forgot the history up to",
        };
        request_context::set_summary(format!(
            "{verb} release {} of stack {stack}",
            decision.outcome
        ));
        Ok(decision)
    };
    let number = match api.transact_idempotent(id, Consistency::Linearizable, decide).await? {
        Idempotent::Applied(committed) => committed.outcome,
        Idempotent::Duplicate(_) if request.number != 0 => request.number,
        Idempotent::Duplicate(view) => {
            History::of(&view, &stack, api.now()).current().map_or(0, |it| it.number)
        }
    };
    Ok(wire::UpdateReleaseResponse { number })
}

pub(super) async fn list(
    api: &ControlService,
    scope: &Scope,
    request: wire::ListReleasesRequest,
) -> RpcResult<wire::ListReleasesResponse> {
    let stack = stack(&request.stack, scope)?;
    let (view, seen) = (api.view().await?, api.observed());
    let history = History::of(&view, &stack, seen.now);
    let releases = match request.number {
        0 => history.releases.iter().collect(),
        number => vec![rollback::target(&history, number).map_err(ApiError::from)?],
    };
    let specs = releases.iter().flat_map(|release| release.specs());
    let files: BTreeSet<String> =
        specs.flat_map(|(_, spec)| &spec.task.files).map(|it| it.name.to_string()).collect();
    Ok(wire::ListReleasesResponse {
        releases: releases.iter().map(|it| listing::release(&view, &history, it, &seen)).collect(),
        supported: feature_gate::check(&view, Feature::Releases).is_ok(),
        files: files.into_iter().collect(),
    })
}

pub(super) async fn diff(
    api: &ControlService,
    scope: &Scope,
    request: wire::DiffReleasesRequest,
) -> RpcResult<wire::DiffReleasesResponse> {
    let stack = stack(&request.stack, scope)?;
    let view = api.view().await?;
    let history = History::of(&view, &stack, api.now());
    let content = |number| {
        let release = rollback::target(&history, number)?;
        if !release.started {
            return Err(ApiError::from(ReleaseError::NotStarted(number)));
        }
        Ok((
            release.number,
            Vec::from_iter(release.services.iter().filter_map(ReleaseStep::content)),
        ))
    };
    let (from, before) = content(request.from)?;
    let after = match request.to {
        0 => members::of_stack(&view, &stack).into_iter().map(|service| &service.spec).collect(),
        number => content(number)?.1,
    };
    Ok(wire::DiffReleasesResponse { from, changes: listing::differences(&before, &after) })
}
