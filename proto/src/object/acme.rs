//! Defines the stored state of the certificates that the cluster obtains through ACME (RFC 8555).

use crate::time::Timestamp;
use std::collections::BTreeSet;

/// The purpose of an internal secret. Users can neither see nor use such secrets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AcmeRecord {
    /// The account with the CA. The secret's data holds its credentials.
    Account(AcmeAccount),
    /// A certificate. The secret's data holds its chain and private key in PEM; it has no version
    /// until the first certificate is issued.
    Certificate(AcmeCertificate),
    /// The DNS provider, with the records that it may still have to delete. The secret's data holds
    /// its credentials, if it needs any.
    Dns(Vec<AcmeDnsRecord>),
}

/// The TXT record of a DNS-01 challenge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcmeDnsRecord {
    /// Its name, with a trailing dot.
    pub name: String,
    /// Its text.
    pub value: String,
    /// When the provider was asked to create it.
    pub created_at: Timestamp,
}

/// An order that counts toward rate limits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcmeOrder {
    /// When it was placed.
    pub at: Timestamp,
    /// The stack whose allowance it counts toward, if only that stack's users asked for it.
    pub stack: Option<String>,
    /// A certificate was issued for a set of names that had none.
    pub new_certificate: bool,
}

/// An account with an ACME CA.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AcmeAccount {
    /// The CA's directory URL; empty: the CA no longer knows the account.
    pub directory: String,
    /// Email address registered with the CA.
    pub email: String,
    /// Challenges that routers respond to while an order is in progress.
    pub challenges: Vec<AcmeChallenge>,
    /// Recent orders, oldest first.
    pub orders: Vec<AcmeOrder>,
}

/// An HTTP-01 challenge, which proves that a host name points to the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcmeChallenge {
    /// Host name.
    pub host: String,
    /// Last segment of the path that the CA requests.
    pub token: String,
    /// The response (key authorization).
    pub answer: String,
}

/// A certificate that the cluster manages, and the status of its issuance.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AcmeCertificate {
    /// Its host names.
    pub hosts: BTreeSet<String>,
    /// Directory URL of the CA that was last used; empty: none yet.
    pub directory: String,
    /// Start and end of its validity; `None`: not issued yet.
    pub valid: Option<(Timestamp, Timestamp)>,
    /// Attempts since it was last issued, including one in progress.
    pub attempts: u32,
    /// When the last attempt started.
    pub tried_at: Timestamp,
    /// Earliest time of the next attempt.
    pub retry_at: Timestamp,
    /// Why the last attempt failed; empty if it did not.
    pub error: String,
    /// When the CA suggests renewing it (RFC 9773).
    pub renew_at: Option<Timestamp>,
    /// The CA asked for no attempt before this time (`Retry-After`).
    pub held_until: Timestamp,
    /// A user asked for an attempt, which has not ended.
    pub requested: bool,
}
