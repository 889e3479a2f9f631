//! Manages users: their roles, and the client certificates that they authenticate with.
//!
//! Users create their own key and send a certificate request. A certificate only contains the name;
//! the permissions are in the state and looked up at every call. The state also has the digest of
//! the user's key, so the certificate of a removed user is worthless even if a new one has the same
//! name.

pub mod certificate;
pub mod change;
pub mod error;
pub mod oidc;
pub mod sign_in;

use weft_pki::CertificateChain;
use weft_proto::object::User;

pub use sign_in::find_session;

/// Maximum number of users of a cluster: more than any team has, and few enough to scan at every
/// list.
pub const MAX_USERS: usize = 1000;

/// A user and their certificate chain, unless they sign in at an issuer.
pub type Certified = (User, Option<CertificateChain>);
