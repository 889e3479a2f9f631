//! Records the progress of orders, so that a new leader keeps the backoff and stays within rate
//! limits. Pure.

use crate::acme::backoff::{RATE_LIMIT_BACKOFF, retry_delay};
use crate::acme::error::OrderError;
use crate::acme::protocol::Issued;
use crate::http_routing::{account_secret, find_account};
use crate::store::State;
use std::collections::BTreeMap;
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

/// Records an attempt before it starts: if the leader crashes, the next one backs off as after a
/// failure.
pub fn begin(certificate: &mut AcmeCertificate, directory: &str, now: Timestamp) {
    if certificate.directory != directory {
        directory.clone_into(&mut certificate.directory);
        certificate.attempts = 0;
    }
    certificate.attempts = certificate.attempts.saturating_add(1);
    certificate.tried_at = now;
    certificate.retry_at = now.after(retry_delay(certificate));
}

/// Records the result of an attempt.
pub fn end(secret: &mut SecretOrConfig, result: &Result<Issued, OrderError>, now: Timestamp) {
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
            secret.versions = only_version(next, &issued.data);
        }
        Err(error) => {
            if matches!(error, OrderError::Limited(_)) {
                certificate.retry_at = certificate.retry_at.max(now.after(RATE_LIMIT_BACKOFF));
            }
            certificate.error = error.to_string();
        }
    }
}

/// The store sets the creation time. Routers serve the previous version until they receive this
/// one.
fn only_version(number: u64, data: &Data) -> BTreeMap<u64, SecretOrConfigVersion> {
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
    let acme = Some(AcmeRecord::Account(account));
    if let Some((known, _)) = find_account(state) {
        return Some(Change::update(SecretOrConfig {
            versions: only_version(known.current().saturating_add(1), credentials),
            acme,
            ..SecretOrConfig::clone(known)
        }));
    }
    Some(Change::create(SecretOrConfig {
        meta: Meta::default(),
        id,
        kind: SecretOrConfigKind::Secret,
        spec: SecretOrConfigSpec {
            name: account_secret().parse().ok()?,
            labels: Labels::new(),
            template: false,
        },
        versions: only_version(1, credentials),
        acme,
    }))
}
