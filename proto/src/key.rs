//! Defines the keys of encrypted networks: pre-shared keys, which are zeroized and never printed,
//! and WireGuard public keys.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use zeroize::Zeroizing;

/// Bytes of a key.
pub const KEY_LEN: usize = 32;

/// A 256-bit secret key. Zeroized on drop, redacted in `Debug`, and not serializable.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretKey(Zeroizing<[u8; KEY_LEN]>);

impl SecretKey {
    /// Wraps the bytes of a key.
    pub fn new(bytes: [u8; KEY_LEN]) -> Self {
        SecretKey(Zeroizing::new(bytes))
    }

    /// Copies a key; `None` if it is not 32 bytes long. The caller has to zeroize the source.
    pub fn from_slice(bytes: &[u8]) -> Option<Self> {
        let mut key = Zeroizing::new([0; KEY_LEN]);
        (bytes.len() == KEY_LEN).then(|| {
            key.copy_from_slice(bytes);
            SecretKey(key)
        })
    }

    /// Exposes the bytes, to encrypt with them or to send them.
    pub fn expose(&self) -> &[u8; KEY_LEN] {
        &self.0
    }
}

impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretKey(..)")
    }
}

/// WireGuard public key (X25519) of a node. Printed in base64, as `wg` does.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct TunnelKey([u8; KEY_LEN]);

/// Error of reading a WireGuard public key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid tunnel public key: expected 32 bytes that are not all zero")]
pub struct TunnelKeyError;

impl TunnelKey {
    /// The 32 bytes.
    pub fn as_bytes(&self) -> &[u8; KEY_LEN] {
        &self.0
    }
}

impl TryFrom<&[u8]> for TunnelKey {
    type Error = TunnelKeyError;

    fn try_from(bytes: &[u8]) -> Result<Self, TunnelKeyError> {
        let bytes: [u8; KEY_LEN] = bytes.try_into().map_err(|_| TunnelKeyError)?;
        // An all-zero key comes from an empty field or a failed computation; it has no private key.
        if bytes == [0; KEY_LEN] {
            return Err(TunnelKeyError);
        }
        Ok(TunnelKey(bytes))
    }
}

impl FromStr for TunnelKey {
    type Err = TunnelKeyError;

    fn from_str(text: &str) -> Result<Self, TunnelKeyError> {
        let bytes = BASE64_STANDARD.decode(text).map_err(|_| TunnelKeyError)?;
        TunnelKey::try_from(bytes.as_slice())
    }
}

impl TryFrom<String> for TunnelKey {
    type Error = TunnelKeyError;

    fn try_from(text: String) -> Result<Self, TunnelKeyError> {
        text.parse()
    }
}

impl From<TunnelKey> for String {
    fn from(key: TunnelKey) -> String {
        key.to_string()
    }
}

impl fmt::Display for TunnelKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&BASE64_STANDARD.encode(self.0))
    }
}

impl fmt::Debug for TunnelKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_key_is_never_printed() {
        let key = SecretKey::new([0xab; KEY_LEN]);
        assert_eq!(format!("{key:?}"), "SecretKey(..)");
    }

    #[test]
    fn a_public_key_is_written_as_wireguard_writes_it() {
        // RFC 7748 s. 6.1: Alice's public key.
        let bytes = [
            0x85, 0x20, 0xf0, 0x09, 0x89, 0x30, 0xa7, 0x54, 0x74, 0x8b, 0x7d, 0xdc, 0xb4, 0x3e,
            0xf7, 0x5a, 0x0d, 0xbf, 0x3a, 0x0d, 0x26, 0x38, 0x1a, 0xf4, 0xeb, 0xa4, 0xa9, 0x8e,
            0xaa, 0x9b, 0x4e, 0x6a,
        ];
        let key = TunnelKey::try_from(bytes.as_slice()).unwrap();
        let text = "hSDwCYkwp1R0i33ctD73Wg2/Og0mOBr066SpjqqbTmo=";
        assert_eq!(key.to_string(), text);
        assert_eq!(text.parse(), Ok(key));
    }

    #[test]
    fn invalid_public_keys_are_rejected() {
        for bytes in [&[][..], &[1; 31], &[1; 33], &[0; 32]] {
            assert_eq!(TunnelKey::try_from(bytes), Err(TunnelKeyError));
        }
        assert_eq!("no base64!".parse::<TunnelKey>(), Err(TunnelKeyError));
    }
}
