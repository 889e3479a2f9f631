//! Stores the secrets that routes refer to, and caches the certificates parsed from them.

use super::certificate::{Certificate, CertificateError};
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use weft_proto::SecretOrConfigId;
use weft_proto::object::Data;

/// A secret's ID and version. The data of a version is immutable.
pub(crate) type SecretVersion = (SecretOrConfigId, u64);

/// The secrets that routes refer to.
#[derive(Debug, Default)]
pub(crate) struct Secrets {
    data: BTreeMap<SecretVersion, Data>,
    /// Thousands of services may share one certificate.
    certificates: BTreeMap<Vec<SecretVersion>, Weak<Certificate>>,
}

impl Secrets {
    pub(crate) fn insert(&mut self, secret: SecretVersion, data: Data) {
        self.data.insert(secret, data);
    }

    pub(crate) fn remove(&mut self, secret: SecretVersion) {
        self.data.remove(&secret);
    }

    /// Removes all secrets, and the cached certificates that are no longer in use.
    pub(crate) fn clear(&mut self) {
        self.data.clear();
        self.certificates.retain(|_, certificate| certificate.strong_count() > 0);
    }

    pub(crate) fn get(&self, secret: SecretVersion) -> Option<&Data> {
        self.data.get(&secret)
    }

    /// Parses the certificate in these secrets. Returns `None` if one of them has not arrived yet.
    pub(crate) fn certificate(
        &mut self,
        secrets: &[SecretVersion],
    ) -> Option<Result<Arc<Certificate>, CertificateError>> {
        if let Some(known) = self.certificates.get(secrets).and_then(Weak::upgrade) {
            return Some(Ok(known));
        }
        let texts: Option<Vec<&[u8]>> = secrets
            .iter()
            .map(|secret| self.data.get(secret))
            .map(|data| Some(data?.bytes()))
            .collect();
        let read = Certificate::read(&texts?).map(Arc::new);
        if let Ok(read) = &read {
            self.certificates.insert(secrets.to_vec(), Arc::downgrade(read));
        }
        Some(read)
    }
}
