//! Keeps people's refresh tokens, and ends the sessions that an issuer's answer no longer supports.

use crate::user::oidc::answer::Answer;
use crate::user::oidc::claims::Claims;
use crate::user::oidc::issuers::{self, Stored};
use serde_json::Value;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;
use weft_core::http_routing::acme::only_version;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_proto::SecretOrConfigId;
use weft_proto::command::Change;
use weft_proto::convert::ConvertError;
use weft_proto::object::{
    Data, Issuer, Meta, Object, RefreshGrant, SecretOrConfig, User, UserSession,
};
use weft_proto::spec::{Labels, SecretOrConfigKind, SecretOrConfigSpec};
use weft_proto::time::Timestamp;

/// Time between two checks of a person. The longest leaves room for retries within 15 minutes.
const INTERVALS: RangeInclusive<Duration> = Duration::from_secs(5)..=Duration::from_secs(10 * 60);

/// Maximum size of a refresh token, in bytes. Entra ID's have about 2,000.
const MAX_TOKEN_BYTES: usize = 16 << 10;

/// A grant, and the internal secret that holds its token.
pub type Granted<'a> = (&'a SecretOrConfig, &'a RefreshGrant);

/// What a person's sign-in gives for later checks.
#[derive(Debug)]
pub struct NewGrant {
    /// ID of its secret.
    pub id: SecretOrConfigId,
    /// The refresh token.
    pub token: Data,
    /// See [`interval`].
    pub interval: Duration,
    /// What UserInfo has returned, if anything.
    pub user_info: Option<Value>,
}

/// Returns the refresh token in a response of the token endpoint.
pub fn refresh_token(response: &Value) -> Option<Data> {
    let token = response["refresh_token"].as_str()?;
    (1..=MAX_TOKEN_BYTES).contains(&token.len()).then(|| Data::new(token.into()))
}

/// Returns the time until the next check, which comes before the tokens of this response expire.
pub fn interval(response: &Value, id_token: Option<&Claims>) -> Duration {
    // Entra ID has sent it as a string.
    let expires_in = &response["expires_in"];
    let access = expires_in.as_u64().or_else(|| expires_in.as_str()?.parse().ok());
    // Keycloak's idle timeout, or 0 for none.
    let refresh = response["refresh_expires_in"].as_u64().filter(|secs| *secs > 0);
    let lifetime =
        access.into_iter().chain(refresh).chain(id_token.and_then(Claims::lifetime_secs)).min();
    let interval = lifetime.map_or(Duration::MAX, |secs| Duration::from_secs(secs) / 4 * 3);
    interval.clamp(*INTERVALS.start(), *INTERVALS.end())
}

/// Lists all grants.
pub fn list(state: &State) -> impl Iterator<Item = Granted<'_>> {
    state.secret_records().filter_map(|it| Some((&**it, it.grant.as_deref()?)))
}

/// Finds a grant by the ID of its secret.
pub fn find(state: &State, id: SecretOrConfigId) -> Option<Granted<'_>> {
    let secret = state.secret_or_config(id)?;
    Some((secret, secret.grant.as_deref()?))
}

/// Returns the issuer that a grant's token may be sent to.
pub fn issuer_of<'a>(state: &'a State, grant: &RefreshGrant) -> Option<Stored<'a>> {
    issuers::list(state).into_iter().find(|(_, issuer)| grant.is_of(issuer))
}

/// Checks whether it is time to ask the issuer. An earlier leader's clock may have been ahead.
pub fn is_due(grant: &RefreshGrant, now: Timestamp) -> bool {
    grant.checked.is_none_or(|checked| now.since(checked).max(checked.since(now)) >= grant.interval)
}

fn removal(secret: &SecretOrConfig) -> Change {
    Change::remove(secret.clone().without_data())
}

/// Stores a person's grant in place of their earlier ones.
pub(super) fn replace(
    state: &State,
    issuer: &Issuer,
    claims: &Claims,
    new: &NewGrant,
) -> Result<Vec<Change>, ConvertError> {
    let user_info = new.user_info.as_ref().and_then(Value::as_object);
    let grant = RefreshGrant {
        issuer: issuer.name.clone(),
        issuer_url: issuer.url.clone(),
        client_id: issuer.client_id.clone().unwrap_or_default(),
        subject: claims.short_subject(),
        user_info_claims: user_info.map(|it| claims.names_confirmed_by(it)).unwrap_or_default(),
        checked: None,
        interval: new.interval,
    };
    let name = format!("weft.sign-in.{}", new.id)
        .parse()
        .map_err(|_| ConvertError::at("name", "is invalid"))?;
    let mut changes: Vec<_> = list(state)
        .filter(|(_, old)| old.issuer == grant.issuer && old.subject == grant.subject)
        .map(|(secret, _)| removal(secret))
        .collect();
    changes.push(Change::create(SecretOrConfig {
        meta: Meta::default(),
        id: new.id,
        kind: SecretOrConfigKind::Secret,
        spec: SecretOrConfigSpec { name, labels: Labels::new(), template: false },
        versions: only_version(1, &new.token),
        acme: None,
        receiver: None,
        issuer: None,
        grant: Some(Box::new(grant)),
        rollouts: Default::default(),
    }));
    Ok(changes)
}

/// Removes the grants that no session needs, and those whose issuer is gone.
pub fn remove_unused(state: &State, now: Timestamp) -> Vec<Change> {
    let mut signed_in = BTreeSet::new();
    for user in state.users() {
        let open = user.sessions.iter().filter(|session| session.expires > now);
        for (rule, holder) in open.filter_map(|it| user.rule.as_ref().zip(it.holder.as_ref())) {
            signed_in.insert((&rule.issuer, &holder.subject));
        }
    }
    let issuers = issuers::list(state);
    list(state)
        .filter(|(_, grant)| {
            !signed_in.contains(&(&grant.issuer, &grant.subject))
                || !issuers.iter().any(|(_, issuer)| grant.is_of(issuer))
        })
        .map(|(secret, _)| removal(secret))
        .collect()
}

/// Stores the token that an issuer has given in exchange for the grant's.
pub fn rotate(state: &State, id: SecretOrConfigId, token: &Data) -> Vec<Change> {
    let rotated = find(state, id).map(|(secret, _)| {
        let versions = only_version(secret.current().saturating_add(1), token);
        Change::update(SecretOrConfig { versions, ..secret.clone() })
    });
    Vec::from_iter(rotated)
}

/// Ends the sessions that an answer no longer supports, with a sentence for each user, and schedules the
/// next check. The answer must be [settled](Answer::settle). `None` if a new sign-in has replaced the grant.
pub fn apply(
    state: &State,
    id: SecretOrConfigId,
    answer: &Answer,
    now: Timestamp,
) -> Option<Decision<Vec<String>>> {
    let (secret, grant) = find(state, id)?;
    let mut changes = vec![match answer {
        Answer::Revoked(_) => removal(secret),
        Answer::Confirmed(confirmation) => {
            let grant = RefreshGrant {
                user_info_claims: confirmation.user_info_claims(grant),
                checked: Some(now),
                interval: confirmation.interval,
                ..grant.clone()
            };
            Change::update(SecretOrConfig { grant: Some(Box::new(grant)), ..secret.clone() })
        }
    }];
    let mut ended = Vec::new();
    for user in state.users() {
        let is_theirs = |session: &UserSession| grant.covers(user, session);
        let Some(holder) = user.sessions.iter().rfind(|it| is_theirs(it)).map(|it| &it.holder)
        else {
            continue;
        };
        let reason = match answer {
            Answer::Revoked(reason) => Some(reason.clone()),
            Answer::Confirmed(confirmation) => confirmation.lost_claim(grant, user),
        };
        if let (Some(reason), Some(holder)) = (reason, holder) {
            ended.push(format!("signed out {} as user {}: {reason}", holder.name, user.name));
            let sessions = user.sessions.iter().filter(|it| !is_theirs(it)).cloned().collect();
            changes.push(Change::update(User { sessions, ..User::clone(user) }));
        }
    }
    Some(Decision { changes, outcome: ended })
}

/// Leaves the refresh tokens out of a backup. Their sessions go too: a restored cluster could not
/// check them.
pub fn leave_out_of_backup(state: &State, objects: &mut Vec<Object>) {
    objects.retain(|it| !matches!(it, Object::SecretOrConfig(secret) if secret.grant.is_some()));
    let grants: Vec<_> = list(state).map(|(_, grant)| grant).collect();
    for object in objects {
        if let Object::User(user) = object {
            let mut sessions = std::mem::take(&mut user.sessions);
            sessions.retain(|session| !grants.iter().any(|grant| grant.covers(user, session)));
            user.sessions = sessions;
        }
    }
}
