//! Decides the requests that create releases.

use crate::error::ApiError;
use crate::image::registry_login::NewId;
use crate::release::error::ReleaseError;
use crate::release::history::History;
use crate::release::step::Writer;
use crate::release::verdict::Observed;
use crate::release::{listing, rollback, submit};
use std::sync::Arc;
use std::time::Duration;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_proto::convert::ConvertError;
use weft_proto::object::{Author, Data, ReleaseSource, StackRelease};
use weft_proto::time::Timestamp;
use weft_proto::{Name, wire};

/// Maximum length of a message, in characters. Pipelines pass whole commit messages, so a longer one
/// is cut and not refused.
const MAX_MESSAGE: usize = 1000;

/// Reads the name of a stack that the caller may see.
pub fn stack(name: &str, scope: &Scope) -> Result<Name, ApiError> {
    let stack =
        name.parse::<Name>().map_err(|error| ConvertError::at("stack", error.to_string()))?;
    match scope.only().filter(|own| **own != stack) {
        Some(own) => Err(ReleaseError::OtherStack { stack, own: own.clone() }.into()),
        None => Ok(stack),
    }
}

/// Returns the name of the caller, as a history shows it.
pub fn caller_name(state: &State, scope: &Scope) -> String {
    match scope {
        Scope::User(grant) => {
            grant.name(state.user(grant.user).map(|user| user.name.to_string()).unwrap_or_default())
        }
        Scope::Root | Scope::Operators(_) => Author::Root.to_string(),
    }
}

/// Returns the release that an earlier attempt of a request has stored, or else has found under way.
pub fn submitted_by<'a>(
    state: &'a State,
    stack: &Name,
    request_id: &str,
) -> Option<&'a Arc<StackRelease>> {
    let own =
        state.releases_of(stack.as_str()).into_iter().find(|it| it.source.request_id == request_id);
    own.or_else(|| state.open_releases(stack.as_str()).pop())
}

/// A request for a new release of a stack.
#[derive(Debug)]
pub struct NewRelease<'a> {
    scope: &'a Scope,
    /// The stack.
    pub stack: Name,
    source: ReleaseSource,
}

impl<'a> NewRelease<'a> {
    /// Checks that the caller may deploy the stack.
    pub fn read(
        state: &State,
        scope: &'a Scope,
        name: &str,
        message: &str,
        request_id: &str,
        now: Timestamp,
    ) -> Result<Self, ApiError> {
        let stack = stack(name, scope)?;
        let source = ReleaseSource {
            author: scope.author(),
            author_name: caller_name(state, scope),
            at: now,
            message: message.chars().take(MAX_MESSAGE).collect(),
            commit: String::new(),
            request_id: request_id.to_owned(),
        };
        Ok(NewRelease { scope, stack, source })
    }

    /// Queues a deployment, with the registry login that was sent for each service.
    pub fn deploy(
        &self,
        state: &State,
        request: &wire::SubmitReleaseRequest,
        logins: &[Option<Data>],
        seen: &Observed,
        new_id: NewId<'_>,
    ) -> Result<Decision<Deployed>, ApiError> {
        let writer = Writer { scope: self.scope, now: seen.now, new_id };
        let history = History::of(state, &self.stack, seen.now);
        let mut source = self.source.clone();
        source.at = source.at.before(Duration::from_millis(request.age_ms));
        source.commit = request.commit.chars().take(MAX_MESSAGE).collect();
        let mut release = submit::read(state, writer, &history, request, source)?;
        let dry_run = submit::dry_run(state, writer, &mut release)?;
        let newest_seen = request.newest_seen.unwrap_or(u64::MAX);
        submit::check_not_overtaken(state, &history, &release, newest_seen)?;
        let mut changes = submit::store_logins(state, writer, &release, &dry_run, logins)?;
        let queued = submit::enqueue(state, &history, release, &dry_run, seen)?;
        let is_new = !queued.changes.is_empty();
        changes.extend(queued.changes);
        let outcome = Deployed { number: queued.outcome, is_new, warnings: dry_run.warnings };
        Ok(Decision { changes, outcome })
    }

    /// Queues a return to an earlier release.
    pub fn roll_back(
        &self,
        state: &State,
        request: &wire::RollbackStackRequest,
        seen: &Observed,
        new_id: NewId<'_>,
    ) -> Result<Decision<wire::RollbackStackResponse>, ApiError> {
        let writer = Writer { scope: self.scope, now: seen.now, new_id };
        let history = History::of(state, &self.stack, seen.now);
        let target = &rollback::destination(state, &history, request.to, request.with_secrets)?;
        let mut release =
            rollback::release(state, &history, target, self.source.clone(), request.force)?;
        let dry_run = submit::dry_run(state, writer, &mut release)?;
        let queued = match request.dry_run {
            true => Decision { changes: Vec::new(), outcome: 0 },
            false => submit::enqueue(state, &history, release, &dry_run, seen)?,
        };
        let outcome = wire::RollbackStackResponse {
            number: queued.outcome,
            to: target.number,
            changes: listing::changes(&dry_run.taken),
            warnings: [rollback::warnings(state, &history, target), dry_run.warnings].concat(),
        };
        Ok(Decision { changes: queued.changes, outcome })
    }
}

/// The outcome of a deployment.
#[derive(Debug)]
pub struct Deployed {
    /// Number of its release; 0 if the stack is up to date.
    pub number: u64,
    /// The release was not queued already.
    pub is_new: bool,
    /// Warnings for the caller.
    pub warnings: Vec<String>,
}
