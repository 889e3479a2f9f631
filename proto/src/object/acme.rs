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
}
