//! Records the progress of orders, so that a new leader keeps the backoff and stays within rate
//! limits. Pure.

use crate::http_routing::acme::backoff::{RATE_LIMIT_BACKOFF, retry_delay};
use crate::http_routing::acme::{Failure, OrderError};
use crate::http_routing::{account_secret, certificate_secret, find_account, find_certificate};
use crate::store::State;
use std::collections::{BTreeMap, BTreeSet};
use weft_proto::SecretOrConfigId;
use weft_proto::command::Change;
use weft_proto::object::{
    AcmeAccount, AcmeCertificate, AcmeRecord, Data, HttpSettings, Meta, SecretOrConfig,
    SecretOrConfigVersion,
};
use weft_proto::spec::{Labels, SecretOrConfigKind, SecretOrConfigSpec};
use weft_proto::time::Timestamp;

/// Directory of Let's Encrypt.
const LETS_ENCRYPT: &str = "https://acme-v02.api.letsencrypt.org/directory";

/// Returns the ACME directory URL that the cluster uses.
pub fn directory(settings: &HttpSettings) -> &str {
    settings.acme_directory.as_deref().unwrap_or(LETS_ENCRYPT)
}

/// Makes the next attempt due now, and starts the backoff anew.
pub fn request_attempt(certificate: &mut AcmeCertificate) {
    certificate.requested = true;
    certificate.attempts = 0;
    certificate.retry_at = Timestamp::default();
}

/// Records an attempt before it starts: if the leader crashes, the next one backs off as after a
/// failure.
pub fn begin(certificate: &mut AcmeCertificate, directory: &str, now: Timestamp) {
    if certificate.directory != directory {
        directory.clone_into(&mut certificate.directory);
        certificate.attempts = 0;
        certificate.renew_at = None;
    }
    certificate.held_until = Timestamp::default();
    certificate.attempts = certificate.attempts.saturating_add(1);
    certificate.tried_at = now;
    certificate.retry_at = now.after(retry_delay(certificate));
}

/// Records the result of an attempt.
pub fn end(secret: &mut SecretOrConfig, result: &Result<Issued, Failure>, now: Timestamp) {
    let next = secret.current().saturating_add(1);
    let Some(AcmeRecord::Certificate(certificate)) = &mut secret.acme else {
        return;
    };
    match result {
        Ok(issued) => {
            certificate.valid = Some(issued.valid);
            certificate.attempts = 0;
            certificate.retry_at = Timestamp::default();
            certificate.error.clear();
            certificate.renew_at = None;
            certificate.held_until = Timestamp::default();
            certificate.requested = false;
            secret.versions = only_version(next, &issued.data);
        }
        Err(failure) => {
            // Without an attempt, another one was requested while this one was in progress.
            certificate.requested &= certificate.attempts == 0;
            let limited = matches!(failure.error, OrderError::Limited(_));
            if let Some(wait) = failure.retry_after.or(limited.then_some(RATE_LIMIT_BACKOFF)) {
                certificate.retry_at = certificate.retry_at.max(now.after(wait));
            }
            certificate.held_until =
                failure.retry_after.map(|wait| now.after(wait)).unwrap_or_default();
            certificate.error = failure.error.to_string();
        }
    }
}

/// Returns the change that stores a certificate for some of the names of a failed order.
pub fn part_change(
    state: &State,
    hosts: &BTreeSet<String>,
    issued: Issued,
    directory: &str,
    id: SecretOrConfigId,
    now: Timestamp,
) -> Option<Change> {
    let known = find_certificate(state, hosts).map(|(secret, _)| SecretOrConfig::clone(secret));
    let change = if known.is_some() { Change::update } else { Change::create };
    let mut secret = known.or_else(|| certificate_record(hosts.clone(), id))?;
    if let Some(AcmeRecord::Certificate(certificate)) = &mut secret.acme {
        begin(certificate, directory, now);
    }
    end(&mut secret, &Ok(issued), now);
    Some(change(secret))
}

/// Returns the record of a certificate that has not been ordered yet.
pub fn certificate_record(hosts: BTreeSet<String>, id: SecretOrConfigId) -> Option<SecretOrConfig> {
    let name = certificate_secret(&hosts);
    let certificate = AcmeCertificate { hosts, ..AcmeCertificate::default() };
    internal_secret(id, &name, AcmeRecord::Certificate(certificate))
}

/// Returns a new secret of the cluster itself, without data.
pub fn internal_secret(
    id: SecretOrConfigId,
    name: &str,
    acme: AcmeRecord,
) -> Option<SecretOrConfig> {
    Some(SecretOrConfig {
        meta: Meta::default(),
        id,
        kind: SecretOrConfigKind::Secret,
        spec: SecretOrConfigSpec {
            name: name.parse().ok()?,
            labels: Labels::new(),
            template: false,
        },
        versions: BTreeMap::new(),
        acme: Some(acme),
        receiver: None,
        issuer: None,
        grant: None,
        rollouts: BTreeMap::new(),
    })
}

/// The store sets the creation time. Routers serve the previous version until they receive this
/// one.
pub fn only_version(number: u64, data: &Data) -> BTreeMap<u64, SecretOrConfigVersion> {
    let version = SecretOrConfigVersion { at: Timestamp::default(), data: data.clone() };
    BTreeMap::from([(number, version)])
}

/// Returns the change that stores a new account, replacing any previous one.
pub fn account_change(
    state: &State,
    account: AcmeAccount,
    credentials: &Data,
    id: SecretOrConfigId,
) -> Option<Change> {
    let acme = AcmeRecord::Account(account);
    if let Some((known, _)) = find_account(state) {
        return Some(Change::update(SecretOrConfig {
            versions: only_version(known.current().saturating_add(1), credentials),
            acme: Some(acme),
            ..SecretOrConfig::clone(known)
        }));
    }
    let new = internal_secret(id, &account_secret(), acme)?;
    Some(Change::create(SecretOrConfig { versions: only_version(1, credentials), ..new }))
}

/// An issued certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Issued {
    /// Chain and private key, PEM.
    pub data: Data,
    /// Start and end of the validity period.
    pub valid: (Timestamp, Timestamp),
}
