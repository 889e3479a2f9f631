//! Decides the requests that create releases.

use crate::error::ApiError;
use crate::release::error::ReleaseError;
use std::sync::Arc;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::Name;
use weft_proto::convert::ConvertError;
use weft_proto::object::{Author, StackRelease};

/// Maximum length of a message, in characters. Pipelines pass whole commit messages, so a longer one
/// is cut and not refused.
pub const MAX_MESSAGE: usize = 1000;

/// Reads the name of a stack that the caller may see.
pub fn stack(name: &str, scope: &Scope) -> Result<Name, ApiError> {
    let stack =
        name.parse::<Name>().map_err(|error| ConvertError::at("stack", error.to_string()))?;
    match scope.only().filter(|own| **own != stack) {
        Some(own) => Err(ReleaseError::OtherStack { stack, own: own.clone() }.into()),
        None => Ok(stack),
    }
}

pub fn caller_name(state: &State, scope: &Scope) -> String {
    match scope.author() {
        Some(Author::User(id)) => {
            state.user(id).map(|user| user.name.to_string()).unwrap_or_default()
        }
        Some(Author::Root) | None => Author::Root.to_string(),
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
