//! Compares the claims of a verified token with the rule of a user.

use crate::user::oidc::error::{LoginError, shortened};
use serde_json::{Map, Value};
use std::collections::BTreeSet;
use weft_proto::object::{ClaimRule, Issuer, RequiredClaim};

/// The claims that tell one repository from all others, at GitHub and at GitLab.
pub(super) const GITHUB_ID: &str = "repository_id";
pub(super) const GITLAB_ID: &str = "project_id";

pub(super) const EMAIL: &str = "email";
const EMAIL_VERIFIED: &str = "email_verified";

/// Claims that differ from token to token, and are of no use in a rule.
const VOLATILE: [&str; 10] =
    ["at_hash", "auth_time", "c_hash", "exp", "iat", "jti", "nbf", "nonce", "s_hash", "sid"];

/// Maximum number of names of claims that are kept with a refresh token.
const MAX_CLAIM_NAMES: usize = 200;

/// The claims of a verified token.
#[derive(Clone, Debug)]
pub struct Claims(pub(super) Map<String, Value>);

/// Why a token is not good for a user.
#[derive(Debug, thiserror::Error)]
pub(super) enum Mismatch<'a> {
    #[error("the token lacks {0}")]
    Claim(&'a RequiredClaim),
    #[error("the user's claims must include {0}, since anybody can get a token with the others")]
    TooWide(&'static str),
    #[error(
        "the provider has not verified the email address, so verify it there if you can, or match another claim"
    )]
    Unverified,
    #[error(
        "another account has signed in with this email address before, which \"weft user update --claim\" resets"
    )]
    OtherAccount,
}

/// Providers disagree on whether IDs and flags are strings.
fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

impl Claims {
    pub(super) fn get(&self, name: &str) -> Option<String> {
        self.0.get(name).and_then(text)
    }

    pub(super) fn subject(&self) -> String {
        self.get("sub").unwrap_or_default()
    }

    /// Returns the subject as sessions store it. The standard allows 255 characters.
    pub(super) fn short_subject(&self) -> String {
        shortened(&self.subject(), 255)
    }

    /// Returns the names by which an admin may know the person.
    pub(super) fn aliases(&self) -> Vec<String> {
        let names = [EMAIL, "preferred_username"].into_iter().filter_map(|name| self.get(name));
        names.map(|name| shortened(&name, 255)).collect()
    }

    /// Returns how long their token is valid.
    pub(super) fn lifetime_secs(&self) -> Option<u64> {
        self.0.get("exp")?.as_u64()?.checked_sub(self.0.get("iat")?.as_u64()?)
    }

    /// Reads a response of UserInfo.
    pub fn of_user_info(info: Value) -> Self {
        Claims(serde_json::from_value(info).unwrap_or_default())
    }

    pub(super) fn has(&self, name: &str, wanted: &str) -> bool {
        let is_it = |value| text(value).is_some_and(|it| it == wanted);
        // Keycloak nests its roles, and Zitadel has an object for each. Auth0's names have dots.
        let nested = || {
            let (first, rest) = name.split_once('.')?;
            rest.split('.').try_fold(self.0.get(first)?, |value, key| value.get(key))
        };
        self.0.get(name).or_else(nested).is_some_and(|value| {
            is_it(value)
                || value.as_array().into_iter().flatten().any(is_it)
                || value[wanted].is_object()
        })
    }

    fn verified_email(&self) -> Option<String> {
        self.get(EMAIL).filter(|_| self.has(EMAIL_VERIFIED, "true"))
    }

    /// Adds the claims of UserInfo that the token lacks.
    pub fn with_user_info(mut self, info: Value) -> Result<Self, LoginError> {
        let mut info = Claims::of_user_info(info);
        if info.subject() != self.subject() {
            return Err(LoginError::UserInfo);
        }
        // Each of the two vouches only for its own address.
        if self.get(EMAIL) != info.get(EMAIL) {
            let other = if self.0.contains_key(EMAIL) { &mut info } else { &mut self };
            other.0.remove(EMAIL_VERIFIED);
        }
        info.0.extend(self.0);
        Ok(info)
    }

    /// Returns the names in UserInfo, except where it lacks something that these claims have. For those,
    /// a rule may have matched only the ID token.
    pub(super) fn names_confirmed_by(&self, info: &Map<String, Value>) -> BTreeSet<String> {
        let is_confirmed = |name: &str, value: &Value| match (self.0.get(name), value) {
            (Some(Value::Array(own)), Value::Array(all)) => own.iter().all(|it| all.contains(it)),
            (own, _) => own.is_none_or(|own| own == value),
        };
        let confirmed = info.iter().filter(|(name, value)| is_confirmed(name, value));
        confirmed.map(|(name, _)| name.clone()).take(MAX_CLAIM_NAMES).collect()
    }

    pub(super) fn check<'a>(
        &self,
        issuer: &Issuer,
        rule: &'a ClaimRule,
    ) -> Result<(), Mismatch<'a>> {
        if let Some(claim) = rule.claims.iter().find(|it| !self.has(&it.name, &it.value)) {
            return Err(Mismatch::Claim(claim));
        }
        // For a GitHub or GitLab that its discovery document did not reveal.
        let is_left_out = |id: &&str| {
            issuer.client_id.is_none() && self.0.contains_key(*id) && !rule.requires(id)
        };
        if let Some(id) = [GITHUB_ID, GITLAB_ID].into_iter().find(is_left_out) {
            return Err(Mismatch::TooWide(id));
        }
        if rule.requires(EMAIL) && self.verified_email().is_none() {
            return Err(Mismatch::Unverified);
        }
        if rule.subject.as_ref().is_some_and(|first| *first != self.subject()) {
            return Err(Mismatch::OtherAccount);
        }
        Ok(())
    }

    /// Names the person, or the repository and run.
    pub fn holder(&self) -> String {
        let job = |repository, word, number| {
            Some(format!("{} {word} {}", self.get(repository)?, self.get(number)?))
        };
        let name = self
            .verified_email()
            .or_else(|| job("repository", "run", "run_id"))
            .or_else(|| job("project_path", "job", "job_id"))
            .unwrap_or_else(|| {
                // People can often choose these themselves, so the account comes first.
                let chosen = self.get("preferred_username").or_else(|| self.get(EMAIL));
                format!(
                    "sub {}{}",
                    self.subject(),
                    chosen.map(|it| format!(", {it}")).unwrap_or_default()
                )
            });
        shortened(&name, 140)
    }

    /// Lists the claims for their holder. A gRPC status has room for a few kilobytes.
    pub(super) fn describe(&self) -> String {
        let stable = self.0.iter().filter(|(name, _)| !VOLATILE.contains(&name.as_str()));
        let pairs: Vec<_> = stable
            .map(|(name, value)| {
                shortened(
                    &format!("{name}={}", text(value).unwrap_or_else(|| value.to_string())),
                    600,
                )
            })
            .collect();
        let all = pairs.join(", ");
        shortened(&all, all.char_indices().take_while(|(at, _)| *at < 2500).count())
    }
}
