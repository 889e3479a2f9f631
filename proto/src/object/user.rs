//! Defines remote users of the cluster, their roles (RBAC) and their certificates' keys.

use crate::hex::Hex;
use crate::id::UserId;
use crate::name::Name;
use crate::object::{Allowance, ClaimRule, Fingerprint, Meta, SessionHolder};
use crate::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// Role of a user. The calls that each role may make are listed in `manager/src/auth/authz/table.rs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum UserRole {
    /// Read-only access to everything except secrets.
    Viewer,
    /// Manages workloads: services, networks, and the availability of nodes.
    Operator,
    /// Full access, including membership and users.
    Admin,
}

/// Error of parsing a user's role.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown role: expected viewer, operator or admin")]
pub struct ParseUserRoleError;

impl FromStr for UserRole {
    type Err = ParseUserRoleError;

    fn from_str(text: &str) -> Result<Self, ParseUserRoleError> {
        match text {
            "viewer" => Ok(UserRole::Viewer),
            "operator" => Ok(UserRole::Operator),
            "admin" => Ok(UserRole::Admin),
            _ => Err(ParseUserRoleError),
        }
    }
}

impl fmt::Display for UserRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            UserRole::Viewer => "viewer",
            UserRole::Operator => "operator",
            UserRole::Admin => "admin",
        })
    }
}

/// SHA-256 of a public key in its DER form (SubjectPublicKeyInfo, RFC 5280 s. 4.1.2.7). Identifies
/// the key of a certificate; not secret.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(into = "String")]
pub struct KeyDigest([u8; 32]);

impl KeyDigest {
    /// The digest of no key.
    pub const NONE: Self = KeyDigest([0; 32]);

    /// From the digest's bytes.
    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        KeyDigest(bytes)
    }

    /// The digest's bytes.
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl fmt::Display for KeyDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", Hex(&self.0))
    }
}

impl fmt::Debug for KeyDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl From<KeyDigest> for String {
    fn from(digest: KeyDigest) -> String {
        digest.to_string()
    }
}

/// A remote user of the cluster. The client certificate only proves the identity; role and stack
/// are looked up here for every call, so that changes apply immediately.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct User {
    /// Metadata maintained by the store.
    pub meta: Meta,
    /// User ID.
    pub id: UserId,
    /// Unique name, as in the user's certificate.
    pub name: Name,
    /// Role.
    pub role: UserRole,
    /// Restricts the user to objects of this stack; `None`: no restriction.
    pub stack: Option<Name>,
    /// Validity of each certificate issued to the user.
    pub certificate_ttl: Duration,
    /// Digest of the user's public key. Rejects certificates of an earlier user with the same name.
    pub key: KeyDigest,
    /// Expiry of the user's newest certificate.
    pub expires: Timestamp,
    /// Root CA that issued it; `None` if that was not recorded.
    pub issuer: Option<Fingerprint>,
    /// Exceptions for the user's stack. They hold for all its operators, who share its services.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub allow: BTreeSet<Allowance>,
    /// Digest of the password for the console; `None`: the user cannot sign in.
    #[serde(skip)]
    pub password: Option<KeyDigest>,
    /// Sessions, the oldest first. Some may have expired.
    #[serde(skip)]
    pub sessions: Vec<UserSession>,
    /// Set for a user who signs in at an issuer, and has neither a key nor a password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<ClaimRule>,
}

/// A browser that is signed in to the console, or a client that has signed in at an issuer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserSession {
    /// Digest of the secret in its cookie, or of its certificate's key.
    pub secret: KeyDigest,
    /// When the user signed in.
    pub started: Timestamp,
    /// When it ends.
    pub expires: Timestamp,
    /// `None` after a sign-in with a password.
    pub holder: Option<SessionHolder>,
}

impl UserSession {
    /// How long a session lasts: a working day.
    pub const TTL: Duration = Duration::from_secs(12 * 60 * 60);

    /// Returns the number by which a precondition names it.
    pub fn number(&self) -> u64 {
        self.secret.0.first_chunk().copied().map_or(0, u64::from_be_bytes)
    }

    /// Returns the name by which admins end it.
    pub fn id(&self) -> String {
        self.secret.to_string().chars().take(12).collect()
    }
}

impl User {
    /// Returns the stack that the user is limited to, if the user may change it.
    pub fn operated_stack(&self) -> Option<&Name> {
        self.stack.as_ref().filter(|_| self.role == UserRole::Operator)
    }
}
