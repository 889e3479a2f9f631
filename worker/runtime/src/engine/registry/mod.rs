//! Decides how a registry is asked for an image: with which logins, and when.

mod credential_helper;
mod failure;
mod logins;
pub(super) mod pull_backoff;

pub use credential_helper::CredentialHelpers;
pub use failure::{Failure, FailureKind};
pub(super) use logins::{ARCHITECTURE_ADVICE, WRONG_ARCHITECTURE};
pub use logins::{Refusal, with_logins};

use futures::future::BoxFuture;
use std::time::Duration;
use weft_proto::login::Credentials;
use weft_proto::spec::ImageRef;

/// Asks a registry how long to wait before the next request for an image. Engines do not pass on
/// the `Retry-After` header.
pub type RetryAfter = fn(ImageRef, Option<Credentials>) -> BoxFuture<'static, Option<Duration>>;

/// The ways in which a node deals with registries besides its engine.
#[derive(Clone, Debug)]
pub struct RegistryConfig {
    /// Provides fresh credentials.
    pub helpers: CredentialHelpers,
    /// Provides the pause that a registry asks for.
    pub retry_after: RetryAfter,
}
