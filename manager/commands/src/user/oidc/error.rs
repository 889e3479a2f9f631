//! Defines why a sign-in is refused. No message has a token or a code.

use crate::error_kind::{Classify, ErrorKind};
use weft_proto::Name;

/// Describes a refused sign-in.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum LoginError {
    #[error("invalid request to sign in: {0}")]
    Request(&'static str),
    #[error("there is no such user with an issuer, or its issuer was removed: ask an admin")]
    NoIssuer,
    #[error(
        "issuer {0} has no client ID, so it is for pipelines: set WEFT_ID_TOKEN, or give the job \
         of GitHub Actions the permission \"id-token: write\""
    )]
    ForPipelines(Name),
    #[error(
        "issuer {0} has a client ID, so it takes no tokens of pipelines: unset WEFT_ID_TOKEN, and run \"weft login\""
    )]
    ForPeople(Name),
    #[error("cannot use the identity provider: {0}")]
    Provider(String),
    #[error("the identity provider refused the sign-in: {0}")]
    Denied(String),
    #[error("this address belongs to another sign-in (wrong state): start again")]
    State,
    #[error("this sign-in was used already: start again")]
    Reused,
    #[error("the response comes from another provider than the one that was asked")]
    MixUp,
    #[error("the token was issued for another sign-in (wrong nonce): start again")]
    Nonce,
    #[error("the token is not a signed JWT: expected an ID token")]
    Malformed,
    #[error(
        "the token is signed with a shared secret: have the provider use a signing key, as with RS256"
    )]
    Symmetric,
    #[error("the token is not signed by any of the keys of {0}")]
    Key(String),
    #[error("the token was not issued by {0}")]
    Issuer(String),
    #[error("the token is for another audience: expected {0}")]
    Audience(String),
    #[error("the token has no valid claim {0}")]
    Missing(String),
    #[error("the token expired {0} s ago: get a new one, or correct the manager's clock")]
    Expired(u64),
    #[error(
        "the token is not valid for another {0} s: correct the clock of the manager or the provider"
    )]
    Early(u64),
    #[error("the provider's UserInfo is about another account than the token")]
    UserInfo,
    /// `mismatches` is for the manager's log, since it tells about the rules.
    #[error("no access: {reason}. Show an admin the claims of your token: {claims}")]
    NoMatch { reason: String, claims: String, mismatches: String },
    #[error(
        "user {0} has {1} sessions already: wait, or have an admin run \"weft user sign-out {0}\""
    )]
    TooManySessions(Name, usize),
}

impl Classify for LoginError {
    fn kind(&self) -> ErrorKind {
        if matches!(self, LoginError::Provider(_) | LoginError::TooManySessions(..)) {
            // Not `Unavailable`, with which clients would wait for a leader.
            ErrorKind::FailedPrecondition
        } else {
            ErrorKind::PermissionDenied
        }
    }
}

/// Makes a provider's text fit for one line of a message.
pub(super) fn shortened(text: &str, max: usize) -> String {
    let more = text.chars().nth(max).map(|_| '…');
    text.chars().take(max).map(|c| if c.is_control() { ' ' } else { c }).chain(more).collect()
}
