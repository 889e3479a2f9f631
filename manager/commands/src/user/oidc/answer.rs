//! Reads what an issuer's answer to a refresh token says about its person.
//!
//! An issuer that is down, or that refuses Weft's own credentials, has said nothing about them.

use crate::user::oidc::claims::Claims;
use crate::user::oidc::error::shortened;
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;
use weft_proto::object::{RefreshGrant, User};

/// How long UserInfo may fail to find a person. That outlasts a restart of the provider's directory,
/// and a leaver is still out 15 minutes after their last check.
const MAX_ABSENCE: Duration = Duration::from_secs(5 * 60);

/// The same in intervals between checks: a provider with very short tokens wants leavers out sooner.
const MAX_ABSENT_INTERVALS: u32 = 10;

/// Standard claims that come from a person's account.
const PROFILE: [&str; 5] = ["email", "family_name", "given_name", "name", "preferred_username"];

/// Checks whether a refusal of a grant's token is about its person. `body` is null if it was empty.
pub fn is_revocation(grant: &RefreshGrant, status: u16, body: &Value) -> bool {
    let error = body["error"].as_str();
    match error {
        _ if !matches!(status, 400 | 401 | 403) => false,
        // RFC 6749, section 5.2. Entra ID uses the errors of an interactive sign-in too.
        Some("invalid_grant" | "interaction_required" | "login_required" | "consent_required") => {
            true
        }
        Some(
            "invalid_client"
            | "unauthorized_client"
            | "unsupported_grant_type"
            | "invalid_scope"
            | "server_error"
            | "temporarily_unavailable",
        ) => false,
        // Dex has an error of its own, and Glewlwyd none. They would answer a client that may not use
        // refresh tokens in the same way, so the token must have worked before.
        Some(_) => status != 401 && grant.checked.is_some(),
        None => status == 400 && body.is_null() && grant.checked.is_some(),
    }
}

/// What an issuer says about a person now.
#[derive(Debug)]
pub enum Answer {
    /// It refuses their token, for this reason.
    Revoked(String),
    /// It accepts their token.
    Confirmed(Confirmation),
}

/// The claims that came with an accepted refresh token.
#[derive(Debug)]
pub struct Confirmation {
    /// Those of a new ID token, which a provider need not send.
    pub id_token: Option<Claims>,
    /// Those of UserInfo, if it has answered.
    pub user_info: Option<Claims>,
    /// See [`interval`].
    pub interval: Duration,
}

impl Answer {
    /// Explains a [revocation](is_revocation). A record of the audit log has room for 256 bytes.
    pub fn revoked(body: &Value) -> Self {
        const REVOKED: &str = "the provider has revoked their sign-in";
        Answer::Revoked(match body["error_description"].as_str().or(body["error"].as_str()) {
            // Dex's words for every token that it has dropped.
            Some(why) if why.contains("claimed by another client") => format!(
                "{REVOKED}, as Dex does at another sign-in with the same client: register a client \
                 for each cluster"
            ),
            Some(why) => format!("{REVOKED} ({})", shortened(why, 100)),
            None => REVOKED.to_owned(),
        })
    }

    /// Returns the answer to act on, or `None` if it is too early to tell a leaver from an outage of the
    /// provider's directory. `absent_for` is the time since the first of such answers in a row.
    pub fn settle(self, grant: &RefreshGrant, absent_for: Duration) -> Option<Answer> {
        if !matches!(&self, Answer::Confirmed(confirmation) if confirmation.lacks_person(grant)) {
            return Some(self);
        }
        let limit = grant.interval.saturating_mul(MAX_ABSENT_INTERVALS).min(MAX_ABSENCE);
        let reason = "the provider cannot find them: they were removed or disabled there, or its \
                      directory is down";
        (absent_for >= limit).then(|| Answer::Revoked(reason.to_owned()))
    }
}

impl Confirmation {
    /// Returns the ID token and UserInfo, as far as they are about the grant's person.
    fn sources(&self, grant: &RefreshGrant) -> [Option<&Claims>; 2] {
        [&self.id_token, &self.user_info]
            .map(|source| source.as_ref().filter(|it| it.short_subject() == grant.subject))
    }

    /// Checks whether UserInfo has answered without the person's account. Authelia then repeats the old
    /// ID token, less the profile. If the scopes give no profile, only the token's `iss` shows that.
    fn lacks_person(&self, grant: &RefreshGrant) -> bool {
        let [_, Some(info)] = self.sources(grant) else { return false };
        let had = |name: &str| grant.user_info_claims.contains(name);
        let has = |name: &str| info.0.contains_key(name);
        let repeats_token = had("sub") && !had("iss") && has("iss");
        !PROFILE.into_iter().any(has) && (PROFILE.into_iter().any(had) || repeats_token)
    }

    /// Returns the claims that UserInfo decides from now on. It may have failed at the sign-in.
    pub(super) fn user_info_claims(&self, grant: &RefreshGrant) -> BTreeSet<String> {
        match self.sources(grant) {
            [Some(token), Some(info)] if grant.user_info_claims.is_empty() => {
                token.names_confirmed_by(&info.0)
            }
            _ => grant.user_info_claims.clone(),
        }
    }

    /// Returns a claim of this user that the person has lost. That is known only if the source that
    /// had it at the sign-in was read again.
    pub(super) fn lost_claim(&self, grant: &RefreshGrant, user: &User) -> Option<String> {
        let [id_token, user_info] = self.sources(grant);
        let lost = user.rule.as_ref()?.claims.iter().find(|claim| {
            let lacks = |claims: &Claims| !claims.has(&claim.name, &claim.value);
            let outermost = claim.name.split('.').next().unwrap_or_default();
            let names = &grant.user_info_claims;
            if names.contains(&claim.name) || names.contains(outermost) {
                // A new ID token may repeat the claims of the sign-in, as Authelia's does.
                user_info.is_some_and(lacks)
            } else {
                id_token.is_some_and(lacks) && user_info.is_none_or(lacks)
            }
        })?;
        Some(format!("the claim {lost} is gone"))
    }
}
