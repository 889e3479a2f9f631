//! Issues client certificates for users. Pure, except for the randomness of serial numbers.

use crate::user::Certified;
use crate::user::change::NewUser;
use crate::user::error::UserError;
use crate::user::oidc::issuers;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use weft_core::membership::managers::client_addrs;
use weft_core::store::State;
use weft_pki::{Authority, CertificateChain, UserIdentity, key_digest};
use weft_proto::object::{Cluster, Fingerprint, KeyDigest, Meta, User};
use weft_proto::time::Timestamp;
use weft_proto::{Name, UserId, wire};

const DAY: Duration = Duration::from_secs(24 * 3600);

/// Default lifetime of a user's certificate: 30 days. Permissions are looked up at every call and
/// end with the user's removal, so this only limits how long a lost bundle is useful; and renewing
/// takes one command.
pub(crate) const DEFAULT_TTL: Duration = DAY.saturating_mul(30);
/// Allowed lifetimes: from the time it takes to hand over a bundle, to a year.
pub(crate) const TTLS: RangeInclusive<Duration> =
    Duration::from_secs(300)..=DAY.saturating_mul(366);

/// Builds a new user with a certificate for the key in `request`.
pub fn create(
    state: &State,
    id: UserId,
    wanted: &NewUser,
    request: &[u8],
    now: SystemTime,
) -> Result<Certified, UserError> {
    let user = User {
        meta: Meta::default(),
        id,
        name: wanted.name.clone(),
        role: wanted.role,
        stack: wanted.stack.clone(),
        certificate_ttl: wanted.ttl,
        key: KeyDigest::NONE,
        expires: Timestamp::default(),
        issuer: None,
        allow: wanted.allow.clone(),
        password: None,
        sessions: Vec::new(),
        rule: wanted.rule.as_ref().map(|rule| issuers::read_rule(state, rule, None)).transpose()?,
    };
    rekey(state, &user, request, now)
}

/// Issues a certificate for another key, which replaces the user's. A user of an issuer only gets the
/// current roots.
pub fn rekey(
    state: &State,
    user: &User,
    request: &[u8],
    now: SystemTime,
) -> Result<Certified, UserError> {
    if user.rule.is_some() {
        return Ok((User { issuer: Some(issuer(state)?), ..user.clone() }, None));
    }
    let chain = issue(state, &user.name, request, now, user.certificate_ttl)?;
    let user = User {
        key: key_of(&chain)?,
        expires: expires(&chain),
        issuer: Some(issuer(state)?),
        ..user.clone()
    };
    Ok((user, Some(chain)))
}

/// Issues another certificate for the user's existing key.
pub fn reissue(
    state: &State,
    user: &Arc<User>,
    request: &[u8],
    now: SystemTime,
) -> Result<Certified, UserError> {
    let (new, chain) = rekey(state, user, request, now)?;
    if new.key != user.key {
        return Err(UserError::OtherKey(new.name));
    }
    Ok((new, chain))
}

/// Builds the response: certificate, root CAs, and manager addresses.
pub fn response(
    state: &State,
    chain: Option<&CertificateChain>,
) -> Result<wire::UserCertificate, UserError> {
    let authority = authority(cluster(state)?)?;
    let chain_der = chain.into_iter().flat_map(CertificateChain::certificates);
    // Both roots during a rotation, so that the bundle is valid before and after it.
    let roots = authority.trust().roots();
    let managers = client_addrs(state);
    Ok(wire::UserCertificate {
        chain_der: chain_der.map(|der| der.as_ref().to_vec()).collect(),
        root_der: roots.map(|root| root.der().to_vec()).collect(),
        manager_addrs: managers.iter().map(ToString::to_string).collect(),
        expires_ms: chain.map_or(0, |chain| expires(chain).as_millis()),
    })
}

pub(super) fn issue(
    state: &State,
    name: &Name,
    request: &[u8],
    now: SystemTime,
    ttl: Duration,
) -> Result<CertificateChain, UserError> {
    let cluster = cluster(state)?;
    let identity = UserIdentity { cluster: cluster.id, name: name.clone() };
    Ok(authority(cluster)?.issue_user(request, &identity, now, ttl)?)
}

fn cluster(state: &State) -> Result<&Cluster, UserError> {
    let cluster = state.cluster().ok_or(UserError::NoCluster)?;
    Ok(cluster)
}

fn authority(cluster: &Cluster) -> Result<Authority, UserError> {
    Authority::of(cluster).map_err(UserError::Authority)
}

/// Returns the root that issues certificates now.
fn issuer(state: &State) -> Result<Fingerprint, UserError> {
    let authority = authority(cluster(state)?)?;
    Ok(authority.trust().first().digest().into())
}

pub(super) fn key_of(chain: &CertificateChain) -> Result<KeyDigest, UserError> {
    let leaf = chain.certificates().first().ok_or(weft_pki::IdentityError::NotACertificate)?;
    Ok(key_digest(leaf)?)
}

fn expires(chain: &CertificateChain) -> Timestamp {
    chain.not_after().map(Timestamp::from).unwrap_or_default()
}
