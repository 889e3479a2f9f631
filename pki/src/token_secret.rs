//! Generates the secrets of join tokens, and verifies them without storing them.

use std::fmt;

use aws_lc_rs::{constant_time, digest, rand};
use weft_proto::{JoinTokenId, Role};
use zeroize::{Zeroize, ZeroizeOnDrop};

use crate::EntropyError;

/// 144 bits: more than the 128 that make guessing hopeless, and whole groups of base 32.
pub(crate) const SECRET_BYTES: usize = 18;

/// The secret of a join token. Wiped on drop, never shown.
#[derive(Clone, Zeroize, ZeroizeOnDrop)]
pub struct TokenSecret([u8; SECRET_BYTES]);

/// What the cluster stores of a join token: enough to verify it, not enough to use it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct TokenVerifier {
    role: Role,
    sha256: [u8; 32],
}

impl TokenSecret {
    /// Generates a secret.
    pub fn random() -> Result<Self, EntropyError> {
        let mut secret = Self([0; SECRET_BYTES]);
        rand::fill(&mut secret.0).map_err(|_| EntropyError)?;
        Ok(secret)
    }

    /// Restores a secret from its bytes; `None` for a wrong length.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Some(Self(bytes.try_into().ok()?))
    }

    /// Returns the ID of the token with this secret, so that it can be looked up without comparing
    /// secrets. Reveals nothing about the secret or its verifier.
    pub fn id(&self) -> JoinTokenId {
        let mut context = digest::Context::new(&digest::SHA256);
        context.update(b"weft join token id 1\0");
        context.update(&self.0);
        let digest = context.finish();
        let first = digest.as_ref().iter().take(16);
        JoinTokenId::from_entropy(first.fold(0, |bits, byte| bits << 8 | u128::from(*byte)))
    }

    /// Returns the bytes, to send them to a manager whose root was verified.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl TokenVerifier {
    pub(crate) fn of(role: Role, secret: &TokenSecret) -> Self {
        // One round of a fast hash is enough: the secret is random, not a user's password.
        let mut context = digest::Context::new(&digest::SHA256);
        context.update(b"weft join token secret 1\0");
        context.update(role.to_string().as_bytes());
        context.update(b"\0");
        context.update(&secret.0);
        let mut sha256 = [0; 32];
        sha256.copy_from_slice(context.finish().as_ref());
        Self { role, sha256 }
    }

    /// Restores a verifier from the cluster's state.
    pub fn from_parts(role: Role, sha256: [u8; 32]) -> Self {
        Self { role, sha256 }
    }

    /// Returns the role that the token grants.
    pub fn role(&self) -> Role {
        self.role
    }

    /// Returns the hash to store.
    pub fn sha256(&self) -> &[u8; 32] {
        &self.sha256
    }

    /// Verifies the token's secret, in constant time.
    pub fn verify(&self, secret: &TokenSecret) -> bool {
        let presented = Self::of(self.role, secret);
        constant_time::verify_slices_are_equal(&self.sha256, &presented.sha256).is_ok()
    }
}

impl fmt::Debug for TokenSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TokenSecret(..)")
    }
}

impl fmt::Debug for TokenVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenVerifier").field("role", &self.role).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_worker_secret_does_not_pass_as_a_manager_secret() {
        let secret = TokenSecret::random().unwrap();
        let worker = TokenVerifier::of(Role::Worker, &secret);
        assert!(worker.verify(&secret));
        let manager = TokenVerifier::from_parts(Role::Manager, *worker.sha256());
        assert!(!manager.verify(&secret));
    }

    #[test]
    fn two_random_secrets_differ() {
        let one = TokenSecret::random().unwrap();
        let two = TokenSecret::random().unwrap();
        assert_ne!(one.as_bytes(), two.as_bytes());
        assert!(!TokenVerifier::of(Role::Worker, &one).verify(&two));
    }

    #[test]
    fn a_token_id_depends_only_on_its_secret() {
        let secret = TokenSecret::random().unwrap();
        assert_eq!(secret.id(), secret.clone().id());
        assert_ne!(secret.id(), TokenSecret::random().unwrap().id());
    }

    #[test]
    fn neither_secret_nor_verifier_is_shown_by_debug() {
        let secret = TokenSecret([9; SECRET_BYTES]);
        let verifier = TokenVerifier::from_parts(Role::Worker, [9; 32]);
        let shown = format!("{secret:?} {verifier:?}");
        assert!(!shown.contains('9'), "{shown}");
    }
}
