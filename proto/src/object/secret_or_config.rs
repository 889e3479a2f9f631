//! Defines secrets and configs: named, versioned data that is mounted into tasks as files.

use crate::id::SecretOrConfigId;
use crate::object::{AcmeRecord, Issuer, Meta, ObjectKey, Receiver, RefreshGrant};
use crate::spec::{SecretOrConfigKind, SecretOrConfigSpec};
use crate::time::Timestamp;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use zeroize::Zeroizing;

/// A secret or a config.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SecretOrConfig {
    /// Metadata maintained by the store.
    pub meta: Meta,
    /// ID.
    pub id: SecretOrConfigId,
    /// Secret or config.
    pub kind: SecretOrConfigKind,
    /// Name, labels and options.
    pub spec: SecretOrConfigSpec,
    /// Versions of the data by number, from 1. The last one is current; older ones are kept while
    /// tasks use them or a rollback may return to them.
    pub versions: BTreeMap<u64, SecretOrConfigVersion>,
    /// The versions that have too many users for one transaction, while the leader gives them to those.
    /// Each has the names of the services that keep theirs.
    #[serde(skip)]
    pub rollouts: BTreeMap<u64, BTreeSet<String>>,
    /// Its purpose, if the cluster created it for internal use; `None`: a user created it.
    #[serde(skip)]
    pub acme: Option<AcmeRecord>,
    /// The receiver of notifications whose URL it holds. Such a secret is internal too.
    #[serde(skip)]
    pub receiver: Option<Box<Receiver>>,
    /// The issuer whose client secret it holds. Such a secret is internal too.
    #[serde(skip)]
    pub issuer: Option<Box<Issuer>>,
    /// Set for the internal secret whose data is a person's refresh token.
    #[serde(skip)]
    pub grant: Option<Box<RefreshGrant>>,
}

/// One version of the data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SecretOrConfigVersion {
    /// Time of its creation.
    pub at: Timestamp,
    /// The data; empty when redacted.
    #[serde(skip)]
    pub data: Data,
}

impl SecretOrConfig {
    /// Whether the cluster keeps it for itself, so that users can neither see nor mount it: a record
    /// of ACME, a receiver of notifications, an issuer, or the registry login of a service.
    pub fn is_internal(&self) -> bool {
        self.acme.is_some()
            || self.receiver.is_some()
            || self.issuer.is_some()
            || self.grant.is_some()
            || self.login_service().is_some()
    }

    /// The key of this object.
    pub fn key(&self) -> ObjectKey {
        ObjectKey::SecretOrConfig(self.kind, self.id)
    }

    /// Number of the current version; 0 if there is none.
    pub fn current(&self) -> u64 {
        self.versions.last_key_value().map_or(0, |(number, _)| *number)
    }

    /// Data of the current version.
    pub fn data(&self) -> Option<&Data> {
        self.versions.values().next_back().map(|last| &last.data)
    }

    /// Redacts the data of all versions.
    #[must_use]
    pub fn without_data(mut self) -> Self {
        for version in self.versions.values_mut() {
            version.data = Data::default();
        }
        self
    }
}

/// Secret bytes: redacted in `Debug`, and zeroized when the last reference is dropped.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Data(Arc<Zeroizing<Vec<u8>>>);

impl Data {
    /// Takes ownership of the bytes.
    pub fn new(bytes: Vec<u8>) -> Self {
        Data(Arc::new(Zeroizing::new(bytes)))
    }

    /// The bytes.
    pub fn bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for Data {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "({} bytes)", self.0.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_is_never_shown() {
        let version = SecretOrConfigVersion {
            at: Timestamp::default(),
            data: Data::new(b"hunter2".to_vec()),
        };
        let shown = format!("{version:?} {version:#?}");
        assert!(shown.contains("7 bytes") && !shown.contains("hunter2"), "{shown}");
    }
}
