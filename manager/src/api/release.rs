//! Handles the RPCs about the releases of a stack.

use crate::api::blocking::block_in_place_if;
use crate::api::control_service::{ControlService, RpcResult};
use crate::consensus::propose::retry::{Committed, Idempotent};
use crate::request_context;
use std::collections::BTreeSet;
use weft_commands::error::ApiError;
use weft_commands::idempotency::RequestId;
use weft_commands::image::registry_login;
use weft_commands::release::error::ReleaseError;
use weft_commands::release::history::History;
use weft_commands::release::requests::{NewRelease, caller_name, stack, submitted_by};
use weft_commands::release::verdict::Observed;
use weft_commands::release::{commands, listing, members, rollback};
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::object::ReleaseStep;
use weft_proto::protocol::NotFinalized;
use weft_proto::wire::update_release_request::Action;
use weft_proto::{window, wire};

/// Deciding on a release with more services than this would hold up the other calls of its thread.
const MANY_SERVICES: usize = 50;

impl ControlService {
    pub(super) fn observed(&self) -> Observed {
        Observed::at(self.now(), self.applied())
    }
}

pub(super) async fn submit(
    api: &ControlService,
    scope: &Scope,
    mut request: wire::SubmitReleaseRequest,
) -> RpcResult<wire::SubmitReleaseResponse> {
    let id = RequestId::read(&request.request_id)?.command("submit release");
    let new = NewRelease::read(
        &*api.view().await?,
        scope,
        &request.stack,
        &request.message,
        &request.request_id,
        api.now(),
    )?;
    let stack = &new.stack;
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
        let decision = block_in_place_if(request.services.len() > MANY_SERVICES, || {
            new.deploy(state, &request, &logins, &api.observed(), &|| api.bits())
        })?;
        if decision.outcome.is_new {
            let number = decision.outcome.number;
            request_context::set_summary(format!("deployed release {number} of stack {stack}"));
        }
        Ok(decision)
    };
    let (number, more) = match api.commit(id, decide).await {
        Ok(Idempotent::Applied(Committed { outcome, .. })) => (outcome.number, outcome.warnings),
        Ok(Idempotent::Duplicate(view)) => {
            (submitted_by(&view, stack, &request.request_id).map_or(0, |it| it.number), Vec::new())
        }
        Err(error) if needs_upgrade(api, &error) => {
            let action = format!("store a release as large as that of stack {stack}");
            return window::large_release(&request)
                .ok_or_else(|| ApiError::from(NotFinalized { action }).into());
        }
        Err(error) => return Err(error.into()),
    };
    warnings.extend(more);
    warnings.dedup();
    Ok(wire::SubmitReleaseResponse { number, too_large: false, warnings })
}

/// Checks whether a release is refused for a size that the previous release of Weft cannot store.
fn needs_upgrade(api: &ControlService, error: &ApiError) -> bool {
    matches!(error.downcast_ref(), Some(ReleaseError::TooLarge(_)))
        && !api.proposer.local_view().is_finalized()
}

pub(super) async fn roll_back(
    api: &ControlService,
    scope: &Scope,
    request: wire::RollbackStackRequest,
) -> RpcResult<wire::RollbackStackResponse> {
    let id = RequestId::read(&request.request_id)?.command("roll back stack");
    let new = NewRelease::read(
        &*api.view().await?,
        scope,
        &request.stack,
        &request.message,
        &request.request_id,
        api.now(),
    )?;
    let stack = &new.stack;
    let decide = |state: &State| {
        let decision = new.roll_back(state, &request, &api.observed(), &|| api.bits())?;
        let to = decision.outcome.to;
        request_context::set_summary(format!("rolled back stack {stack} to release {to}"));
        Ok(decision)
    };
    Ok(match api.commit(id, decide).await? {
        Idempotent::Applied(committed) => committed.outcome,
        Idempotent::Duplicate(view) => {
            let release = submitted_by(&view, stack, &request.request_id)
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
        let history = History::of(state, &stack, api.now());
        let decision = commands::apply(
            state,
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
    let number = match api.commit(id, decide).await? {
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
    let describe = if request.without_changes { listing::progress } else { listing::release };
    Ok(wire::ListReleasesResponse {
        releases: releases.iter().map(|it| describe(&view, &history, it, &seen)).collect(),
        supported: true,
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
    let from = rollback::destination(&view, &history, request.from, false)
        .map_or(request.from, |it| it.number);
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
    let (from, before) = content(from)?;
    let after = match request.to {
        0 => members::of_stack(&view, &stack).into_iter().map(|service| &service.spec).collect(),
        number => content(number)?.1,
    };
    Ok(wire::DiffReleasesResponse { from, changes: listing::differences(&before, &after) })
}
