//! Bundle of a user's credentials and the cluster's addresses, in one file.

use serde::{Deserialize, Serialize};
use std::io::Write;
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};
use tonic::transport::Channel;
use weft_pki::{
    CertificateChain, PrivateKey, RootCert, UserCredentials, UserIdentity, login_channel,
    user_channel_to_any,
};
use weft_proto::{Name, wire};
use zeroize::Zeroizing;

/// Version of the file format.
const FORMAT_VERSION: u32 = 1;

/// That of a user who signs in.
const SIGN_IN_VERSION: u32 = 2;
/// Maximum number of managers: more than any cluster has.
pub(super) const MAX_MANAGERS: usize = 64;

/// Credentials of a user, with the addresses of the managers.
#[derive(Clone, Debug)]
pub struct Bundle {
    /// The user and the cluster.
    pub identity: UserIdentity,
    /// Trusted roots.
    pub roots: Vec<RootCert>,
    /// Whether the user gets certificates by signing in at an issuer.
    pub signs_in: bool,
    /// Key and certificate; `None` until such a user has signed in.
    pub credentials: Option<Arc<UserCredentials>>,
    /// Never empty.
    pub managers: Vec<SocketAddr>,
}

impl Bundle {
    /// Returns a channel that fails over between the managers; without credentials, one for signing in.
    pub fn channel(&self) -> Option<Channel> {
        let (first, others) = self.managers.split_first()?;
        Some(match self.credentials.clone() {
            Some(credentials) => user_channel_to_any(*first, others.to_vec(), credentials),
            None => {
                login_channel(*first, others.to_vec(), self.roots.clone(), self.identity.cluster)
            }
        })
    }

    /// Returns it without a key.
    #[must_use]
    pub fn signed_out(&self) -> Bundle {
        Bundle { credentials: None, ..self.clone() }
    }
}

/// Reason why a bundle is invalid.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the error messages document the variants")]
pub enum BundleError {
    // serde's error is no source, since it names Rust's types and may quote the key.
    #[error("expected the whole file that \"weft user create NAME --out FILE\" has written")]
    Json(serde_json::Error),
    #[error("unsupported layout version {0}: use a newer weft")]
    Layout(u32),
    #[error("expected 1 to {MAX_MANAGERS} managers")]
    Managers,
    #[error("it names no valid user, or has no root certificate")]
    Identity,
    #[error(transparent)]
    Key(#[from] weft_pki::KeyError),
    #[error(transparent)]
    Chain(#[from] weft_pki::ChainError),
    #[error(transparent)]
    Root(#[from] weft_pki::RootError),
    #[error(transparent)]
    Credentials(#[from] weft_pki::CredentialsError),
}

#[derive(Deserialize)]
struct Read {
    layout: u32,
    #[serde(default)]
    user: String,
    managers: Vec<SocketAddr>,
    certificate: String,
    key: String,
    roots: String,
}

#[derive(Serialize)]
struct Written<'a> {
    layout: u32,
    /// Read only if there is no certificate.
    user: &'a str,
    cluster: &'a str,
    managers: &'a [SocketAddr],
    certificate: String,
    key: &'a str,
    roots: String,
}

impl Bundle {
    /// Builds a bundle, and checks that key, certificate and roots match.
    pub fn new(
        key: PrivateKey,
        chain: CertificateChain,
        roots: Vec<RootCert>,
        managers: Vec<SocketAddr>,
    ) -> Result<Self, BundleError> {
        let credentials = UserCredentials::new(key, chain, roots.clone())?;
        let keyless = Bundle::keyless(credentials.identity().name.clone(), roots, managers)?;
        Ok(Bundle { credentials: Some(Arc::new(credentials)), signs_in: false, ..keyless })
    }

    fn keyless(
        name: Name,
        roots: Vec<RootCert>,
        managers: Vec<SocketAddr>,
    ) -> Result<Self, BundleError> {
        if managers.is_empty() || managers.len() > MAX_MANAGERS {
            return Err(BundleError::Managers);
        }
        let identity =
            UserIdentity { cluster: roots.first().ok_or(BundleError::Identity)?.cluster(), name };
        Ok(Bundle { identity, roots, signs_in: true, credentials: None, managers })
    }

    /// Builds a bundle from a manager's response. Without a certificate in that, the key is dropped.
    pub fn issued(
        name: &Name,
        key: PrivateKey,
        response: wire::UserCertificate,
    ) -> Result<Self, BundleError> {
        let roots = response
            .root_der
            .into_iter()
            .map(|der| RootCert::from_der(der.into()))
            .collect::<Result<_, _>>()?;
        let managers = response
            .manager_addrs
            .iter()
            .map(|addr| addr.parse().map_err(|_| BundleError::Managers))
            .collect::<Result<_, _>>()?;
        if response.chain_der.is_empty() {
            return Bundle::keyless(name.clone(), roots, managers);
        }
        Bundle::new(key, CertificateChain::from_der(response.chain_der)?, roots, managers)
    }

    /// Parses the output of [`Bundle::to_text`].
    pub fn from_text(text: &str) -> Result<Self, BundleError> {
        let read: Read = serde_json::from_str(text).map_err(BundleError::Json)?;
        let signs_in = read.layout == SIGN_IN_VERSION;
        if read.layout != FORMAT_VERSION && !signs_in {
            return Err(BundleError::Layout(read.layout));
        }
        let key = Zeroizing::new(read.key);
        let roots = CertificateChain::from_pem(&read.roots)?;
        let roots = roots.certificates().iter();
        let roots = roots.map(|der| RootCert::from_der(der.clone())).collect::<Result<_, _>>()?;
        if signs_in && key.is_empty() {
            return Bundle::keyless(
                read.user.parse().map_err(|_| BundleError::Identity)?,
                roots,
                read.managers,
            );
        }
        let chain = CertificateChain::from_pem(&read.certificate)?;
        Ok(Bundle {
            signs_in,
            ..Bundle::new(PrivateKey::from_pem(&key)?, chain, roots, read.managers)?
        })
    }

    /// Serializes the bundle to JSON, with the private key.
    pub fn to_text(&self) -> Zeroizing<String> {
        let (key, certificate) = self
            .credentials
            .as_ref()
            .map(|it| (it.key().to_pem(), it.chain().to_pem()))
            .unwrap_or_default();
        let roots = self.roots.iter().map(RootCert::to_pem);
        let written = Written {
            layout: if self.signs_in { SIGN_IN_VERSION } else { FORMAT_VERSION },
            user: self.identity.name.as_str(),
            cluster: self.identity.cluster.as_str(),
            managers: &self.managers,
            certificate,
            key: &key,
            roots: roots.collect(),
        };
        // Strings and numbers only, which always serialize.
        Zeroizing::new(serde_json::to_string_pretty(&written).unwrap_or_default() + "\n")
    }
}

/// Writes a bundle to a new file. Only the owner can read it.
pub fn write_new(path: &Path, bundle: &Bundle) -> io::Result<()> {
    let mut file = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    file.write_all(bundle.to_text().as_bytes())?;
    file.sync_all()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use std::time::Duration;
    use weft_pki::{Root, certificate_request, issue_user};
    use weft_proto::ClusterId;
    use weft_proto::time::{Clock, SystemClock};

    pub(crate) fn bundle(name: &str) -> Bundle {
        let cluster = ClusterId::from_entropy(7);
        let now = SystemClock.now();
        let root = Root::create(cluster, now).unwrap();
        let key = PrivateKey::generate().unwrap();
        let identity = UserIdentity { cluster, name: name.parse().unwrap() };
        let csr = certificate_request(&key).unwrap();
        let day = Duration::from_secs(86_400);
        let chain = issue_user(&root, &csr, &identity, now, day).unwrap();
        let managers = vec!["192.0.2.1:2377".parse().unwrap()];
        Bundle::new(key, chain, vec![root.cert().clone()], managers).unwrap()
    }

    #[test]
    fn a_bundle_round_trips_and_its_key_is_redacted() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("alice.weft");
        let made = bundle("alice");
        write_new(&path, &made).unwrap();
        let text = fs::read_to_string(&path).unwrap();
        let read = Bundle::from_text(&text).unwrap();
        assert_eq!(
            read.credentials.as_ref().unwrap().chain(),
            made.credentials.as_ref().unwrap().chain()
        );
        assert_eq!(*read.to_text(), text);
        assert!(write_new(&path, &made).is_err(), "nothing is written over");
        let key = made.credentials.as_ref().unwrap().key().to_pem();
        let secret = key.lines().nth(1).unwrap();
        assert!(text.contains(secret) && !format!("{made:?}").contains(secret));
    }

    #[test]
    fn a_bundle_for_signing_in_round_trips_with_and_without_its_session() {
        let session = Bundle { signs_in: true, ..bundle("devs") };
        for (made, has_key) in [(session.signed_out(), false), (session, true)] {
            let read = Bundle::from_text(&made.to_text()).unwrap();
            assert_eq!(
                (read.signs_in, &read.identity, read.credentials.is_some()),
                (true, &made.identity, has_key)
            );
            assert_eq!(made.to_text().contains("PRIVATE KEY"), has_key);
        }
    }

    #[test]
    fn an_inconsistent_bundle_is_rejected() {
        let (one, other) = (bundle("alice"), bundle("bob"));
        let text = one.to_text();
        let key =
            |of: &Bundle| of.credentials.as_ref().unwrap().key().to_pem().replace('\n', "\\n");
        let mixed = text.replace(&key(&one), &key(&other));
        assert!(matches!(Bundle::from_text(&mixed), Err(BundleError::Credentials(_))));
        let newer = text.replace("\"layout\": 1", "\"layout\": 9");
        assert!(matches!(Bundle::from_text(&newer), Err(BundleError::Layout(9))));
        let nowhere = text.replace("\"192.0.2.1:2377\"", "");
        assert!(matches!(Bundle::from_text(&nowhere), Err(BundleError::Managers)));
        for garbage in ["", "{}", "[]", "\u{0}"] {
            assert!(matches!(Bundle::from_text(garbage), Err(BundleError::Json(_))), "{garbage:?}");
        }
    }
}
