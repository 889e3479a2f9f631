//! Holds the certificate for a port whose clients verify host names, such as Docker's API.
//!
//! Node certificates identify a node rather than a host, so they cannot be used there.

use std::fmt;
use std::sync::Arc;
use std::time::SystemTime;

use rustls::sign::CertifiedKey;

use crate::issue::validity_of;
use crate::{CertificateChain, IssueError, KeyError, PrivateKey, RequestError, tls};

/// A certificate for host names, with its key.
#[derive(Clone)]
pub struct HostCertificate {
    certified: Arc<CertifiedKey>,
    /// The midpoint of its lifetime.
    renew_at: SystemTime,
}

/// Errors of creating a host certificate.
#[derive(Debug, thiserror::Error)]
pub enum HostCertificateError {
    /// The key could not be created.
    #[error("cannot create the key for the port")]
    Key(#[from] KeyError),
    /// The certificate request could not be created.
    #[error("cannot create the certificate request for the port")]
    Request(#[from] RequestError),
    /// The certificate could not be issued.
    #[error("cannot issue the certificate for the port")]
    Issue(#[from] IssueError),
    /// TLS cannot use it.
    #[error("the certificate for the port cannot be used")]
    Tls(#[from] rustls::Error),
}

impl HostCertificate {
    pub(crate) fn new(
        key: &PrivateKey,
        chain: &CertificateChain,
        now: SystemTime,
    ) -> Result<Self, HostCertificateError> {
        let certificates = chain.certificates().to_vec();
        let ends = certificates.first().and_then(validity_of_leaf).unwrap_or(now);
        let left = ends.duration_since(now).unwrap_or_default();
        Ok(Self {
            certified: CertifiedKey::from_der(certificates, key.der(), &tls::provider())?.into(),
            renew_at: now + left / 2,
        })
    }

    /// Reports whether it is due for renewal.
    pub fn is_old(&self, now: SystemTime) -> bool {
        now >= self.renew_at
    }

    pub(crate) fn certified_key(&self) -> &Arc<CertifiedKey> {
        &self.certified
    }
}

fn validity_of_leaf(leaf: &rustls::pki_types::CertificateDer<'_>) -> Option<SystemTime> {
    validity_of(leaf).map(|(_, ends)| ends)
}

/// Omits the key.
impl fmt::Debug for HostCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HostCertificate").field("renew_at", &self.renew_at).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::issue::issue_host;
    use crate::user::Holder;
    use crate::{Root, certificate_request, timestamp};
    use rustls::client::WebPkiServerVerifier;
    use rustls::client::danger::ServerCertVerifier;
    use rustls::pki_types::ServerName;
    use std::collections::BTreeSet;
    use std::time::{Duration, UNIX_EPOCH};
    use weft_proto::ClusterId;

    #[test]
    fn it_names_hosts_and_is_neither_a_node_nor_a_user() {
        let now = UNIX_EPOCH + Duration::from_secs(1_795_184_566);
        let hour = Duration::from_secs(3600);
        let root = Root::create(ClusterId::from_entropy(7), now).unwrap();
        let key = PrivateKey::generate().unwrap();
        let request = certificate_request(&key).unwrap();
        let hosts: BTreeSet<String> = ["192.0.2.1", "n1"].map(str::to_owned).into();
        let chain = issue_host(&root, &request, &hosts, now, hour).unwrap();
        let leaf = &chain.certificates()[0];
        assert!(Holder::from_certificate(leaf).is_err());

        let roots = Arc::new(root.cert().store().unwrap());
        let verifier =
            WebPkiServerVerifier::builder_with_provider(roots, tls::provider()).build().unwrap();
        let verifies = |name: &'static str| {
            let name = ServerName::try_from(name).unwrap();
            let now = timestamp::unix_time(now);
            verifier.verify_server_cert(leaf, &[], &name, &[], now).is_ok()
        };
        assert_eq!(["n1", "192.0.2.1", "n2"].map(verifies), [true, true, false]);

        let certificate = HostCertificate::new(&key, &chain, now).unwrap();
        assert!(!certificate.is_old(now) && certificate.is_old(now + hour));
    }
}
