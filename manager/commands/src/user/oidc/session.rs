//! Starts a session for the holder of a verified token.

use crate::error::ApiError;
use crate::user::certificate;
use crate::user::oidc::claims::{Claims, EMAIL, Mismatch};
use crate::user::oidc::error::{LoginError, shortened};
use crate::user::oidc::grants::{self, NewGrant};
use crate::user::oidc::issuers::Stored;
use crate::user::sign_in::{MAX_SESSIONS, sha256};
use std::time::{Duration, SystemTime};
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_proto::command::{Change, Precondition};
use weft_proto::console_caller::SessionToken;
use weft_proto::object::{KeyDigest, SessionHolder, User, UserSession};
use weft_proto::time::Timestamp;
use weft_proto::wire;

/// How long the session of a pipeline lasts: enough for a build and a release.
const PIPELINE_TTL: Duration = Duration::from_secs(60 * 60);

/// Sessions of all people or jobs of one user. Each sign-in writes them all, about 200 bytes each.
pub(super) const MAX_SHARED_SESSIONS: usize = 500;

/// Someone whom an issuer vouches for.
#[derive(Debug)]
pub struct Applicant<'a> {
    /// The issuer.
    pub issuer: Stored<'a>,
    /// What it says.
    pub claims: Claims,
    /// The attempt of a person; `None` for a pipeline.
    pub attempt: Option<KeyDigest>,
    /// Why the claims of UserInfo are missing.
    pub incomplete: Option<String>,
    /// Set if the issuer can be asked about them again.
    pub grant: Option<NewGrant>,
}

impl Applicant<'_> {
    /// Returns the users that match, of all or of the `wanted` one.
    pub fn users<'a>(&self, state: &'a State, wanted: &str) -> Result<Vec<&'a User>, LoginError> {
        let (_, issuer) = self.issuer;
        let (mut users, mut mismatches) = (Vec::new(), Vec::new());
        let mut reason = match wanted {
            "" => "no user of this cluster matches you".to_owned(),
            name => format!("you do not match the claims of user {}", shortened(name, 80)),
        };
        for user in state.users().filter(|user| wanted.is_empty() || user.name.as_str() == wanted) {
            let Some(rule) = user.rule.as_ref().filter(|rule| rule.is_of(issuer)) else { continue };
            let Err(mismatch) = self.claims.check(issuer, rule) else {
                users.push(&**user);
                continue;
            };
            mismatches.push(format!("{}: {mismatch}", user.name));
            // Strangers do not learn what a rule asks for.
            if !matches!(mismatch, Mismatch::Claim(_)) {
                reason = mismatch.to_string();
            }
        }
        if users.is_empty() {
            if self.claims.0.contains_key("_claim_names") {
                reason += ", and the provider has left claims out, as for someone in too many groups: \
                           have it send only this application's groups or roles";
            }
            reason.extend(
                self.incomplete.iter().map(|why| format!(", and UserInfo is missing ({why})")),
            );
            if self.attempt.is_some() {
                // Not every provider offers a choice of accounts when it is asked to.
                reason += ". To use another account, sign out at the provider first";
            }
            return Err(LoginError::NoMatch {
                reason,
                claims: self.claims.describe(),
                mismatches: shortened(&mismatches.join("; "), 2000),
            });
        }
        users.sort_by_key(|user| &user.name);
        Ok(users)
    }

    /// Starts a session, if exactly one user matches.
    pub fn start_session(
        &self,
        state: &State,
        request: &wire::FinishLoginRequest,
        now: SystemTime,
    ) -> Result<Decision<wire::FinishLoginResponse>, ApiError> {
        let (stored, issuer) = self.issuer;
        state.secret_or_config(stored.id).ok_or(LoginError::NoIssuer)?;
        let mut holders = state.users().flat_map(|user| &user.sessions).flat_map(|it| &it.holder);
        if self.attempt.is_some() && holders.any(|it| it.attempt == self.attempt) {
            return Err(LoginError::Reused.into());
        }
        let users = self.users(state, request.login.as_ref().map_or("", |login| &login.user))?;
        let mut outcome = wire::FinishLoginResponse {
            users: users.iter().map(|user| user.name.to_string()).collect(),
            holder: self.claims.holder(),
            certificate: None,
        };
        let [user] = users[..] else { return Ok(Decision { changes: Vec::new(), outcome }) };
        let ttl = if self.attempt.is_some() { UserSession::TTL } else { PIPELINE_TTL };
        let secret = match SessionToken::new(user.name.clone(), &request.secret) {
            Some(token) => sha256(token.secret()),
            None => {
                let chain = certificate::issue(state, &user.name, &request.csr_der, now, ttl)?;
                outcome.certificate = Some(certificate::response(state, Some(&chain))?);
                certificate::key_of(&chain)?
            }
        };
        let user = self.with_session(user.clone(), secret, now.into(), ttl)?;
        let guard =
            Change::Guard { key: stored.key(), expect: Precondition::Version(stored.meta.version) };
        let mut changes = vec![guard, Change::update(user)];
        if let Some(grant) = &self.grant {
            changes.extend(grants::replace(state, issuer, &self.claims, grant)?);
        }
        Ok(Decision { changes, outcome })
    }

    fn with_session(
        &self,
        mut user: User,
        secret: KeyDigest,
        now: Timestamp,
        ttl: Duration,
    ) -> Result<User, LoginError> {
        if let Some(rule) = user.rule.as_mut().filter(|rule| rule.requires(EMAIL)) {
            rule.subject = Some(self.claims.subject());
        }
        let subject = self.claims.short_subject();
        user.sessions.retain(|old| old.expires > now && old.secret != secret);
        // Only a person's own sessions make room. Jobs share their subject, and may all be running.
        let is_own = |old: &UserSession| {
            old.holder.as_ref().is_some_and(|it| it.attempt.is_some() && it.subject == subject)
        };
        if user.sessions.iter().filter(|old| is_own(old)).count() >= MAX_SESSIONS
            && let Some(oldest) = user.sessions.iter().position(is_own)
        {
            user.sessions.remove(oldest);
        }
        if user.sessions.len() >= MAX_SHARED_SESSIONS {
            return Err(LoginError::TooManySessions(user.name, MAX_SHARED_SESSIONS));
        }
        let holder = Some(SessionHolder {
            subject,
            name: self.claims.holder(),
            attempt: self.attempt,
            aliases: self.claims.aliases(),
        });
        user.sessions.push(UserSession { secret, started: now, expires: now.after(ttl), holder });
        Ok(user)
    }
}
