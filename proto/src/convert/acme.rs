//! Converts the stored state of ACME accounts and certificates.

use crate::convert::{ConvertError, try_from_wire};
use crate::object::{AcmeAccount, AcmeCertificate, AcmeChallenge, AcmeRecord};
use crate::time::Timestamp;
use crate::wire;
use crate::wire::acme_record::Kind;

impl From<&AcmeRecord> for wire::AcmeRecord {
    fn from(record: &AcmeRecord) -> Self {
        let kind = match record {
            AcmeRecord::Account(account) => Kind::Account(account.into()),
            AcmeRecord::Certificate(certificate) => Kind::Certificate(certificate.into()),
        };
        wire::AcmeRecord { kind: Some(kind) }
    }
}

pub(super) fn read_record(wire: wire::AcmeRecord) -> Result<AcmeRecord, ConvertError> {
    match wire.kind {
        Some(Kind::Account(account)) => Ok(AcmeRecord::Account(read_account(account))),
        Some(Kind::Certificate(certificate)) => {
            Ok(AcmeRecord::Certificate(read_certificate(certificate)?))
        }
        None => Err(ConvertError::at("kind", "is missing")),
    }
}

impl From<&AcmeAccount> for wire::AcmeAccount {
    fn from(account: &AcmeAccount) -> Self {
        wire::AcmeAccount {
            directory: account.directory.clone(),
            email: account.email.clone(),
            challenges: account.challenges.iter().map(Into::into).collect(),
        }
    }
}

fn read_account(wire: wire::AcmeAccount) -> AcmeAccount {
    AcmeAccount {
        directory: wire.directory,
        email: wire.email,
        challenges: wire.challenges.into_iter().map(read_challenge).collect(),
    }
}

impl From<&AcmeChallenge> for wire::AcmeChallenge {
    fn from(challenge: &AcmeChallenge) -> Self {
        wire::AcmeChallenge {
            host: challenge.host.clone(),
            token: challenge.token.clone(),
            answer: challenge.answer.clone(),
        }
    }
}

pub(super) fn read_challenge(wire: wire::AcmeChallenge) -> AcmeChallenge {
    AcmeChallenge { host: wire.host, token: wire.token, answer: wire.answer }
}

impl From<&AcmeCertificate> for wire::AcmeCertificate {
    fn from(certificate: &AcmeCertificate) -> Self {
        let valid = certificate.valid.unwrap_or_default();
        wire::AcmeCertificate {
            hosts: certificate.hosts.iter().cloned().collect(),
            directory: certificate.directory.clone(),
            issued: certificate.valid.is_some(),
            valid_from_ms: valid.0.as_millis(),
            valid_until_ms: valid.1.as_millis(),
            attempts: certificate.attempts,
            tried_at_ms: certificate.tried_at.as_millis(),
            retry_at_ms: certificate.retry_at.as_millis(),
            error: certificate.error.clone(),
        }
    }
}

fn read_certificate(wire: wire::AcmeCertificate) -> Result<AcmeCertificate, ConvertError> {
    if wire.hosts.is_empty() {
        return Err(ConvertError::at("hosts", "is empty"));
    }
    let at = Timestamp::from_millis;
    let valid = (at(wire.valid_from_ms), at(wire.valid_until_ms));
    Ok(AcmeCertificate {
        hosts: wire.hosts.into_iter().collect(),
        directory: wire.directory,
        valid: wire.issued.then_some(valid),
        attempts: wire.attempts,
        tried_at: at(wire.tried_at_ms),
        retry_at: at(wire.retry_at_ms),
        error: wire.error,
    })
}

try_from_wire!(AcmeCertificate => AcmeCertificate, read_certificate, "certificate");
