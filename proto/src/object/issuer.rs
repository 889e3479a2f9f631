//! Defines OpenID Connect providers, and the claims by which users sign in at them.

use crate::object::{KeyDigest, User, UserSession};
use crate::time::Timestamp;
use crate::{ClusterId, Name};
use serde::Serialize;
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// A provider that the cluster trusts. It is part of an internal secret, which holds its client secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Issuer {
    /// Unique name.
    pub name: Name,
    /// Exactly as in the claim `iss`.
    pub url: String,
    /// With it, people sign in through their browser. Without, pipelines bring a token.
    pub client_id: Option<String>,
    /// What a browser asks for.
    pub scopes: Vec<String>,
    /// Roots of its HTTPS certificate; `None`: those that the manager trusts.
    pub ca_pem: Option<String>,
    /// The claim that every rule must have, since the provider issues tokens to anybody.
    pub required_claim: Option<String>,
}

impl Issuer {
    /// Start of the path to which a browser returns. The issuer's name follows, so that one provider
    /// cannot get another's codes (RFC 9700, section 4.4.2.2).
    pub const CALLBACK_PATH: &str = "/sign-in/";

    /// The port on which `weft login` waits for the browser. Most providers accept only the one that
    /// was registered.
    pub const LOGIN_PORT: u16 = 8377;

    /// The scope that asks for a refresh token.
    pub const OFFLINE_ACCESS: &str = "offline_access";

    /// Checks whether it is asked for refresh tokens. Some providers issue them unasked.
    pub fn has_offline_access(&self) -> bool {
        self.scopes.iter().any(|scope| scope == Self::OFFLINE_ACCESS)
    }

    /// Returns the audience of the tokens of pipelines.
    pub fn audience(cluster: ClusterId) -> String {
        format!("weft:{cluster}")
    }
}

/// A claim and the value that it must have or contain, as in `groups=dev`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct RequiredClaim {
    /// Name of the claim.
    pub name: String,
    /// Compared exactly.
    pub value: String,
}

/// Error of parsing a [`RequiredClaim`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected NAME=VALUE of at most 1024 bytes, such as groups=dev")]
pub struct ParseClaimError;

impl FromStr for RequiredClaim {
    type Err = ParseClaimError;

    fn from_str(text: &str) -> Result<Self, ParseClaimError> {
        let (name, value) = text.split_once('=').ok_or(ParseClaimError)?;
        if name.is_empty() || value.is_empty() || text.len() > 1024 {
            return Err(ParseClaimError);
        }
        Ok(RequiredClaim { name: name.to_owned(), value: value.to_owned() })
    }
}

impl fmt::Display for RequiredClaim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.value)
    }
}

/// Says whose tokens are good for a user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ClaimRule {
    /// Name of the issuer.
    pub issuer: Name,
    /// Its URL, so that the rule does not pass to another provider with that name.
    pub issuer_url: String,
    /// All must match. Never empty.
    pub claims: BTreeSet<RequiredClaim>,
    /// The account that first signed in with the rule's email address. Addresses change hands.
    pub subject: Option<String>,
}

impl ClaimRule {
    /// Checks whether it was made for this issuer.
    pub fn is_of(&self, issuer: &Issuer) -> bool {
        self.issuer == issuer.name && self.issuer_url == issuer.url
    }

    /// Checks whether it has a claim of this name.
    pub fn requires(&self, name: &str) -> bool {
        self.claims.iter().any(|claim| claim.name == name)
    }
}

/// Who has signed in at an issuer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionHolder {
    /// The claim `sub`.
    pub subject: String,
    /// The person, or the repository and run, for display.
    pub name: String,
    /// Digest of the browser's `state`, which is good for one session; `None` for a pipeline.
    pub attempt: Option<KeyDigest>,
    /// A person's email address and user name, by which admins find the session. People may be able to
    /// choose them, so they prove nothing.
    pub aliases: Vec<String>,
}

/// Lets the leader ask an issuer whether a person still has access. It is part of an internal secret,
/// which holds the refresh token.
///
/// All sessions of a person share it, since some providers honor only their newest token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefreshGrant {
    /// Name of the issuer.
    pub issuer: Name,
    /// Its URL, so that the token does not pass to another provider with that name.
    pub issuer_url: String,
    /// The client that the token was issued to.
    pub client_id: String,
    /// As in [`SessionHolder::subject`].
    pub subject: String,
    /// Names of the claims that UserInfo had at the sign-in, unless the ID token had another value.
    pub user_info_claims: BTreeSet<String>,
    /// When the issuer last accepted the token; `None` before the first check, which follows at once.
    pub checked: Option<Timestamp>,
    /// Time between two checks.
    pub interval: Duration,
}

impl RefreshGrant {
    /// Checks whether its token was issued by this issuer, to the client that it has now.
    pub fn is_of(&self, issuer: &Issuer) -> bool {
        self.issuer == issuer.name
            && self.issuer_url == issuer.url
            && issuer.client_id.as_ref() == Some(&self.client_id)
    }

    /// Checks whether a session of this user belongs to the grant's person.
    pub fn covers(&self, user: &User, session: &UserSession) -> bool {
        let is_of_issuer =
            |rule: &ClaimRule| rule.issuer == self.issuer && rule.issuer_url == self.issuer_url;
        user.rule.as_ref().is_some_and(is_of_issuer)
            && session.holder.as_ref().is_some_and(|holder| holder.subject == self.subject)
    }
}
