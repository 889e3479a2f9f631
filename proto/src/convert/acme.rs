//! Converts the stored state of ACME accounts and certificates.

use crate::convert::{ConvertError, try_from_wire};
use crate::object::{
    AcmeAccount, AcmeCertificate, AcmeChallenge, AcmeDnsRecord, AcmeOrder, AcmeRecord,
};
use crate::time::Timestamp;
use crate::wire;
use crate::wire::acme_record::Kind;

impl From<&AcmeRecord> for wire::AcmeRecord {
    fn from(record: &AcmeRecord) -> Self {
        let kind = match record {
            AcmeRecord::Account(account) => Kind::Account(account.into()),
            AcmeRecord::Certificate(certificate) => Kind::Certificate(certificate.into()),
            AcmeRecord::Dns(records) => {
                Kind::Dns(wire::AcmeDns { records: records.iter().map(Into::into).collect() })
            }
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
        Some(Kind::Dns(dns)) => {
            Ok(AcmeRecord::Dns(dns.records.into_iter().map(read_dns_record).collect()))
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
            orders: account.orders.iter().map(Into::into).collect(),
        }
    }
}

fn read_account(wire: wire::AcmeAccount) -> AcmeAccount {
    AcmeAccount {
        directory: wire.directory,
        email: wire.email,
        challenges: wire.challenges.into_iter().map(read_challenge).collect(),
        orders: wire.orders.into_iter().map(read_order).collect(),
    }
}

impl From<&AcmeOrder> for wire::AcmeOrder {
    fn from(order: &AcmeOrder) -> Self {
        wire::AcmeOrder {
            at_ms: order.at.as_millis(),
            stack: order.stack.clone().unwrap_or_default(),
            new_certificate: order.new_certificate,
        }
    }
}

fn read_order(wire: wire::AcmeOrder) -> AcmeOrder {
    AcmeOrder {
        at: Timestamp::from_millis(wire.at_ms),
        stack: Some(wire.stack).filter(|stack| !stack.is_empty()),
        new_certificate: wire.new_certificate,
    }
}

impl From<&AcmeDnsRecord> for wire::AcmeDnsRecord {
    fn from(record: &AcmeDnsRecord) -> Self {
        wire::AcmeDnsRecord {
            name: record.name.clone(),
            value: record.value.clone(),
            created_at_ms: record.created_at.as_millis(),
        }
    }
}

fn read_dns_record(wire: wire::AcmeDnsRecord) -> AcmeDnsRecord {
    let created_at = Timestamp::from_millis(wire.created_at_ms);
    AcmeDnsRecord { name: wire.name, value: wire.value, created_at }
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
            renew_at_ms: certificate.renew_at.unwrap_or_default().as_millis(),
            held_until_ms: certificate.held_until.as_millis(),
            requested: certificate.requested,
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
        renew_at: (wire.renew_at_ms != 0).then(|| at(wire.renew_at_ms)),
        held_until: at(wire.held_until_ms),
        requested: wire.requested,
    })
}

try_from_wire!(AcmeCertificate => AcmeCertificate, read_certificate, "certificate");
