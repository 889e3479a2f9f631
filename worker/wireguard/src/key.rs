//! Defines WireGuard keys. Secret ones are wiped from memory when dropped.

use serde::{Deserialize, Serialize};
use std::fmt;
use zeroize::Zeroizing;

/// Length of a key in bytes.
pub const KEY_LEN: usize = 32;

/// A private or pre-shared key. It is wiped when dropped, and `Debug` does not show it. Serialized
/// only for the control socket.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "[u8; KEY_LEN]", into = "[u8; KEY_LEN]")]
pub struct Secret(Zeroizing<[u8; KEY_LEN]>);

impl Secret {
    /// Wraps the bytes of a key.
    pub fn new(bytes: [u8; KEY_LEN]) -> Self {
        Secret(Zeroizing::new(bytes))
    }

    /// Returns the bytes of the key.
    pub fn expose(&self) -> &[u8; KEY_LEN] {
        &self.0
    }
}

impl From<[u8; KEY_LEN]> for Secret {
    fn from(bytes: [u8; KEY_LEN]) -> Self {
        Secret::new(bytes)
    }
}

impl From<Secret> for [u8; KEY_LEN] {
    fn from(secret: Secret) -> Self {
        *secret.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

/// A peer's public key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PublicKey(pub [u8; KEY_LEN]);

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for byte in self.0.iter().take(4) {
            write!(f, "{byte:02x}")?;
        }
        f.write_str("..")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_shown_nowhere() {
        assert_eq!(format!("{:?}", Secret::new([7; KEY_LEN])), "Secret(..)");
    }
}
