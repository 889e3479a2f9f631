//! Explains why a request about a release is refused.

use crate::error_kind::{Classify, ErrorKind, Rejection};
use weft_proto::Name;
use weft_proto::spec::SecretOrConfigName;

/// Explains why a request about releases is refused.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum ReleaseError {
    #[error("you are limited to stack {own}, and have no access to stack {stack}")]
    OtherStack { stack: Name, own: Name },
    #[error("service {service} does not belong to stack {stack}")]
    ForeignService { stack: Name, service: Name },
    #[error(
        "stack {stack} has no release {number}: \"weft stack history {stack}\" lists those that are kept"
    )]
    Unknown { stack: Name, number: u64 },
    #[error("stack {0} has no earlier good release: see \"weft stack history {0}\"")]
    NoEarlier(Name),
    #[error(
        "the earlier good releases of stack {stack} differ only in secrets, which a rollback keeps: to \
         get those of release {number}, run \"weft stack rollback {stack} {number} --with-secrets\""
    )]
    OnlySecretsDiffer { stack: Name, number: u64 },
    #[error(
        "this is a former value of secret {0}, which \"weft secret update\" has replaced, perhaps \
         after a leak: deploy the new value, or bring this one back with --force"
    )]
    ReplacedValue(SecretOrConfigName),
    #[error(
        "release {number} gives {service} plain text in place of secret {secret}, whose value was \
         replaced since: deploy the earlier files instead, or bring the old value back with \
         --with-secrets"
    )]
    ReplacedPlainValue { number: u64, service: Name, secret: SecretOrConfigName },
    #[error(
        "cannot roll back to release {number}, because {why}: choose another from \"weft stack \
         history {stack}\""
    )]
    CannotReturn { stack: Name, number: u64, why: String },
    #[error(
        "no service was changed: release {number} by {author} began after this deployment, so it \
         is probably newer; deploy again to replace it"
    )]
    Overtaken { number: u64, author: String },
    #[error("too many releases of stack {0} are waiting: see \"weft stack history {0}\"")]
    TooManyWaiting(Name),
    #[error("stack {0} is too large for a release: split it into several stacks")]
    TooLarge(Name),
    #[error("no release of stack {0} is in progress: see \"weft stack history {0}\"")]
    NotRunning(Name),
    #[error("release {0} is not a canary, so there is nothing to promote")]
    NoCanary(u64),
    #[error("release {0} has not started, so it cannot be compared")]
    NotStarted(u64),
    #[error("release {0} is current: only earlier ones can be forgotten")]
    Current(u64),
    #[error("its author {0} may no longer deploy this stack")]
    AuthorGone(String),
    #[error("service {service}: {refusal}")]
    Refused { service: String, refusal: Rejection },
}

impl Classify for ReleaseError {
    fn kind(&self) -> ErrorKind {
        match self {
            ReleaseError::OtherStack { .. } | ReleaseError::AuthorGone(_) => {
                ErrorKind::PermissionDenied
            }
            ReleaseError::Unknown { .. } | ReleaseError::NotRunning(_) => ErrorKind::NotFound,
            ReleaseError::Refused { refusal, .. } => refusal.kind,
            ReleaseError::ForeignService { .. }
            | ReleaseError::NoEarlier(_)
            | ReleaseError::OnlySecretsDiffer { .. }
            | ReleaseError::ReplacedValue(_)
            | ReleaseError::ReplacedPlainValue { .. }
            | ReleaseError::CannotReturn { .. }
            | ReleaseError::Overtaken { .. }
            | ReleaseError::TooManyWaiting(_)
            | ReleaseError::TooLarge(_)
            | ReleaseError::NotStarted(_)
            | ReleaseError::NoCanary(_)
            | ReleaseError::Current(_) => ErrorKind::FailedPrecondition,
        }
    }
}
