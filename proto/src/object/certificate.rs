//! Defines the stored state of node certificates and of a root CA rotation.

use crate::hex::Hex;
use crate::named_enum::named_enum;
use crate::secret_text::SecretText;
use crate::time::Timestamp;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;
use std::str::FromStr;

/// SHA-256 of a root certificate's DER form, written in hexadecimal.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fingerprint([u8; 32]);

/// Error of parsing a fingerprint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid SHA-256 fingerprint: expected 64 hexadecimal digits")]
pub struct ParseFingerprintError;

/// A node's certificate, as last reported by its agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeCertificate {
    /// Root CA that issued it.
    pub issuer: Fingerprint,
    /// Root CAs that the node trusts, in order.
    pub trusted: Vec<Fingerprint>,
    /// Expiry.
    pub not_after: Timestamp,
}

named_enum! {
    /// Stage of a root CA rotation.
    RotationStage {
        /// The new root is being added to the trust bundles of all nodes; the old one still issues.
        Spreading = "spreading",
        /// The new root issues certificates; nodes trust both.
        Issuing = "issuing",
        /// Aborted: the old root issues again; nodes trust both until no certificate of the new one is
        /// in use.
        Returning = "returning",
    }
}

/// A root CA rotation in progress.
#[derive(Clone, PartialEq, Eq)]
pub struct RootRotation {
    /// Stage.
    pub stage: RotationStage,
    /// Certificate of the new root, DER.
    pub certificate: Vec<u8>,
    /// Private key of the new root, PEM.
    pub key: SecretText,
    /// The new root cross-signed by the old one, DER.
    pub cross: Vec<u8>,
    /// Time at which the rotation was requested.
    pub started: Timestamp,
}

/// The root CA before the last rotation, kept for users whose certificates it issued.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PreviousRoot {
    /// Its certificate, DER.
    pub certificate: Vec<u8>,
    /// The current root, cross-signed by it, DER.
    pub cross: Vec<u8>,
}

impl Fingerprint {
    /// Wraps the 32 bytes of a SHA-256 digest.
    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        Fingerprint(bytes)
    }

    /// The 32 bytes.
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&Hex(&self.0).to_string())
    }
}

impl fmt::Debug for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl FromStr for Fingerprint {
    type Err = ParseFingerprintError;

    fn from_str(text: &str) -> Result<Self, ParseFingerprintError> {
        let digits = text
            .chars()
            .map(|c| c.to_digit(16).and_then(|digit| u8::try_from(digit).ok()))
            .collect::<Option<Vec<u8>>>()
            .ok_or(ParseFingerprintError)?;
        let (pairs, rest) = digits.as_chunks::<2>();
        let bytes: Vec<u8> = pairs.iter().map(|[high, low]| high << 4 | low).collect();
        match (<[u8; 32]>::try_from(bytes), rest) {
            (Ok(bytes), []) => Ok(Fingerprint(bytes)),
            (Ok(_) | Err(_), _) => Err(ParseFingerprintError),
        }
    }
}

impl Serialize for Fingerprint {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Fingerprint {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(D::Error::custom)
    }
}

impl fmt::Debug for RootRotation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RootRotation")
            .field("stage", &self.stage)
            .field("started", &self.started)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fingerprint_survives_a_round_trip_through_text() {
        let print = Fingerprint::from_bytes(std::array::from_fn(|n| u8::try_from(n * 7).unwrap()));
        assert_eq!(print.to_string().parse(), Ok(print));
        assert_eq!(print.to_string().len(), 64);
        for wrong in ["", "00", &"0".repeat(63), &"0".repeat(66), &"g".repeat(64)] {
            assert_eq!(wrong.parse::<Fingerprint>(), Err(ParseFingerprintError));
        }
    }
}
