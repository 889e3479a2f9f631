//! Bundle of a user's credentials and the cluster's addresses, in one file.

use serde::{Deserialize, Serialize};
use std::io::Write;
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};
use tonic::transport::Channel;
use weft_pki::{CertificateChain, PrivateKey, RootCert, UserCredentials, user_channel_to_any};
use zeroize::Zeroizing;

/// Version of the file format.
const FORMAT_VERSION: u32 = 1;
/// Maximum number of managers: more than any cluster has.
const MAX_MANAGERS: usize = 64;

/// Credentials of a user, with the addresses of the managers.
#[derive(Clone, Debug)]
pub struct Bundle {
    /// Key, certificate and trusted roots.
    pub credentials: Arc<UserCredentials>,
    /// Never empty.
    pub managers: Vec<SocketAddr>,
}

impl Bundle {
    /// Returns a channel that fails over between the managers; `None` if there are none.
    pub fn channel(&self) -> Option<Channel> {
        let (first, others) = self.managers.split_first()?;
        let credentials = self.credentials.clone();
        Some(user_channel_to_any(*first, others.to_vec(), credentials))
    }
}

/// Reason why a bundle is invalid.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the error messages document the variants")]
pub enum BundleError {
    #[error("not a bundle of \"weft user create\"")]
    Json(#[source] serde_json::Error),
    #[error("unsupported layout version {0}: use a newer weft")]
    Layout(u32),
    #[error("expected 1 to {MAX_MANAGERS} managers")]
    Managers,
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
    managers: Vec<SocketAddr>,
    certificate: String,
    key: String,
    roots: String,
}

#[derive(Serialize)]
struct Written<'a> {
    layout: u32,
    /// Informational only.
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
        if managers.is_empty() || managers.len() > MAX_MANAGERS {
            return Err(BundleError::Managers);
        }
        let credentials = Arc::new(UserCredentials::new(key, chain, roots)?);
        Ok(Bundle { credentials, managers })
    }

    /// Parses the output of [`Bundle::to_text`].
    pub fn from_text(text: &str) -> Result<Self, BundleError> {
        let read: Read = serde_json::from_str(text).map_err(BundleError::Json)?;
        if read.layout != FORMAT_VERSION {
            return Err(BundleError::Layout(read.layout));
        }
        let key = Zeroizing::new(read.key);
        let roots = CertificateChain::from_pem(&read.roots)?;
        let roots = roots.certificates().iter();
        let roots = roots.map(|der| RootCert::from_der(der.clone()));
        Bundle::new(
            PrivateKey::from_pem(&key)?,
            CertificateChain::from_pem(&read.certificate)?,
            roots.collect::<Result<_, _>>()?,
            read.managers,
        )
    }

    /// Serializes the bundle to JSON, with the private key.
    pub fn to_text(&self) -> Zeroizing<String> {
        let credentials = &self.credentials;
        let key = credentials.key().to_pem();
        let roots = credentials.roots().iter().map(RootCert::to_pem);
        let written = Written {
            layout: FORMAT_VERSION,
            user: credentials.identity().name.as_str(),
            cluster: credentials.identity().cluster.as_str(),
            managers: &self.managers,
            certificate: credentials.chain().to_pem(),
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
    use weft_pki::{Root, UserIdentity, certificate_request, issue_user};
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
        assert_eq!(read.credentials.chain(), made.credentials.chain());
        assert_eq!(*read.to_text(), text);
        assert!(write_new(&path, &made).is_err(), "nothing is written over");
        let key = made.credentials.key().to_pem();
        let secret = key.lines().nth(1).unwrap();
        assert!(text.contains(secret) && !format!("{made:?}").contains(secret));
    }

    #[test]
    fn an_inconsistent_bundle_is_rejected() {
        let (one, other) = (bundle("alice"), bundle("bob"));
        let text = one.to_text();
        let key = |of: &Bundle| of.credentials.key().to_pem().replace('\n', "\\n");
        let mixed = text.replace(&key(&one), &key(&other));
        assert!(matches!(Bundle::from_text(&mixed), Err(BundleError::Credentials(_))));
        let newer = text.replace("\"layout\": 1", "\"layout\": 9");
        assert!(matches!(Bundle::from_text(&newer), Err(BundleError::Layout(9))));
        let nowhere = text.replace("\"192.0.2.1:2377\"", "");
        assert!(matches!(Bundle::from_text(&nowhere), Err(BundleError::Managers)));
        for garbage in ["", "{}", "[]", "\u{0}"] {
            assert!(Bundle::from_text(garbage).is_err(), "{garbage:?}");
        }
    }
}
