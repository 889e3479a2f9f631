//! The cluster's public key infrastructure: the root CA, node and user certificates, join tokens,
//! and mutual TLS.
//!
//! `init` creates a [`Root`], whose digest is in each [`JoinToken`]. A joining node generates a
//! [`PrivateKey`], sends a certificate request over an [`enrol_channel`], and receives a chain from
//! [`issue`]. From then on it uses mutual TLS 1.3: [`serve_incoming`] on the server side,
//! [`channel`] on the client side. A renewed certificate is used from the next connection on.
#![forbid(unsafe_code)]

mod authority;
mod base32;
mod credentials;
mod entropy;
pub mod host_certificate;
mod identity;
mod issue;
mod key;
mod keystore;
mod local_key;
pub mod locked_backup;
mod peer_cert_error;
pub mod proof;
pub mod renewal;
mod request;
mod revocation_list;
mod root;
pub mod root_rotation_stages;
mod timestamp;
mod tls;
mod token;
mod token_secret;
mod transport;
mod trust_bundle;
pub mod tunnel;
mod unlock_key;
mod user;
mod verify;

pub use authority::{Authority, AuthorityError, policy};
pub use credentials::{Credentials, CredentialsError, LiveCredentials};
pub use entropy::EntropyError;
pub use identity::{IdentityError, NodeIdentity};
pub use issue::{
    CLOCK_SKEW_ALLOWANCE, CertificateChain, ChainError, IssueError, check_request, issue,
    issue_user, requested_key_bits,
};
pub use key::{KeyError, PrivateKey};
pub use keystore::{KeySeal, Keystore, KeystoreError};
pub use local_key::LocalKey;
pub use peer_cert_error::PeerCertError;
pub use request::{RequestError, certificate_request};
pub use root::{Root, RootCert, RootDigest, RootError};
pub use token::{JoinToken, ParseTokenError};
pub use token_secret::{TokenSecret, TokenVerifier};
pub use transport::{
    AddressBook, Alternative, ConnectError, Expect, InProcessStream, NEXT_MANAGER_AFTER,
    PeerIdentity, ServerStream, channel, channel_as, connect_error, consensus_channel,
    enrol_channel, explain, first_success, is_removed_status, login_channel, peer_of,
    removed_status, serve_hosts, serve_incoming, server, server_with_max_connection_age,
    source_network, user_channel, user_channel_to_any, user_channel_with_failover,
};
pub use trust_bundle::{TrustBundle, TrustBundleError};
pub use unlock_key::{ParseUnlockKeyError, UnlockKey};
pub use user::{UserCredentials, UserIdentity, UserProof, key_digest};
