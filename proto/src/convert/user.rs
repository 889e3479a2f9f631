//! Converts users.

use crate::convert::certificate::fingerprint;
use crate::convert::{ConvertError, field, try_from_wire};
use crate::object::{KeyDigest, SessionHolder, User, UserRole, UserSession};
use crate::time::Timestamp;
use crate::wire;
use std::time::Duration;

impl From<&User> for wire::User {
    fn from(user: &User) -> Self {
        wire::User {
            meta: Some(user.meta.into()),
            id: user.id.to_string(),
            name: user.name.to_string(),
            role: wire::UserRole::from(user.role).into(),
            stack: user.stack.as_ref().map(ToString::to_string).unwrap_or_default(),
            certificate_ttl_ms: field::millis(user.certificate_ttl),
            key_sha256: user.key.as_bytes().to_vec(),
            expires_ms: user.expires.as_millis(),
            issuer_sha256: user.issuer.map_or_else(Vec::new, |issuer| issuer.as_bytes().to_vec()),
            allow: user.allow.iter().map(ToString::to_string).collect(),
            password_sha256: user.password.map_or_else(Vec::new, |it| it.as_bytes().to_vec()),
            sessions: user.sessions.iter().map(Into::into).collect(),
            rule: user.rule.as_ref().map(Into::into),
        }
    }
}

impl From<&UserSession> for wire::UserSession {
    fn from(session: &UserSession) -> Self {
        wire::UserSession {
            secret_sha256: session.secret.as_bytes().to_vec(),
            started_ms: session.started.as_millis(),
            expires_ms: session.expires.as_millis(),
            holder: session.holder.as_ref().map(|holder| wire::SessionHolder {
                subject: holder.subject.clone(),
                name: holder.name.clone(),
                aliases: holder.aliases.clone(),
                attempt_sha256: holder.attempt.map_or_else(Vec::new, |it| it.as_bytes().to_vec()),
            }),
        }
    }
}

fn digest(field: &str, bytes: Vec<u8>) -> Result<KeyDigest, ConvertError> {
    let wrong =
        |bytes: Vec<u8>| ConvertError::at(field, format!("has {} bytes, not 32", bytes.len()));
    bytes.try_into().map(KeyDigest::from_bytes).map_err(wrong)
}

fn holder(wire: wire::SessionHolder) -> Result<SessionHolder, ConvertError> {
    let attempt = Some(wire.attempt_sha256).filter(|bytes| !bytes.is_empty());
    Ok(SessionHolder {
        subject: wire.subject,
        name: wire.name,
        aliases: wire.aliases,
        attempt: attempt.map(|bytes| digest("attempt_sha256", bytes)).transpose()?,
    })
}

fn session(wire: wire::UserSession) -> Result<UserSession, ConvertError> {
    Ok(UserSession {
        secret: digest("secret_sha256", wire.secret_sha256)?,
        started: Timestamp::from_millis(wire.started_ms),
        holder: wire.holder.map(holder).transpose()?,
        expires: Timestamp::from_millis(wire.expires_ms),
    })
}

pub(super) fn read(wire: wire::User) -> Result<User, ConvertError> {
    if wire.certificate_ttl_ms == 0 {
        return Err(ConvertError::at(
            "certificate_ttl_ms",
            "is 0: expected a positive validity period",
        ));
    }
    let key = digest("key_sha256", wire.key_sha256)?;
    let password = Some(wire.password_sha256).filter(|bytes| !bytes.is_empty());
    let issuer = match wire.issuer_sha256.as_slice() {
        [] => None,
        bytes => Some(fingerprint("issuer_sha256", bytes)?),
    };
    Ok(User {
        meta: wire.meta.unwrap_or_default().into(),
        id: field::parse("id", &wire.id)?,
        name: field::parse("name", &wire.name)?,
        role: field::enumeration::<wire::UserRole, UserRole>("role", wire.role)?,
        stack: field::optional("stack", &wire.stack, field::parse)?,
        certificate_ttl: Duration::from_millis(wire.certificate_ttl_ms),
        key,
        password: password.map(|bytes| digest("password_sha256", bytes)).transpose()?,
        sessions: field::list("sessions", wire.sessions, session)?,
        rule: wire.rule.map(TryInto::try_into).transpose()?,
        expires: Timestamp::from_millis(wire.expires_ms),
        issuer,
        allow: field::list("allow", wire.allow, |text| field::parse("", &text))?
            .into_iter()
            .collect(),
    })
}

try_from_wire!(User => User, read, "user");
