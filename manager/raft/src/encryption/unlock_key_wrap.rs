//! Wraps data keys with the operator's unlock key (autolock in Swarm mode).
//!
//! ```text
//! bytes 0..32   salt; the wrapping key is derived from it and the unlock key (HKDF-SHA-256)
//! bytes 32..44  nonce
//! bytes 44..    the key, encrypted with AES-256-GCM, and tag
//! ```

use crate::encryption::key_file::KeyWrap;
use crate::encryption::seal::SealError;
use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::hkdf::{HKDF_SHA256, KeyType, Prk};
use std::fmt;
use zeroize::Zeroizing;

/// Prefix of this wrapping scheme's name.
pub(crate) const LOCKED: &str = "locked-";
const SALT: usize = 32;
const PURPOSE: &[u8] = b"weft unlock 1";
const MARK_PURPOSE: &[u8] = b"weft unlock key mark 1";

/// Wraps keys with a key-encryption key derived from the unlock key. The name contains a 32-bit
/// fingerprint of the unlock key, to detect a wrong key; it reveals nothing useful about a key of
/// 256 random bits.
pub struct UnlockKeyWrap {
    secret: Prk,
    name: String,
}

impl UnlockKeyWrap {
    /// Derives the key-encryption secret and the fingerprint from an unlock key.
    ///
    /// # Errors
    /// The key derivation failed, which should not happen.
    pub fn new(unlock_key: &[u8; 32]) -> Result<Self, SealError> {
        let secret = Prk::new_less_safe(HKDF_SHA256, unlock_key);
        let mut mark = [0; 4];
        let info = [MARK_PURPOSE];
        secret
            .expand(&info, Bytes(mark.len()))
            .and_then(|okm| okm.fill(&mut mark))
            .map_err(|_| SealError::new("cannot derive the key's fingerprint"))?;
        let name = format!("{LOCKED}{:08x}", u32::from_be_bytes(mark));
        Ok(UnlockKeyWrap { secret, name })
    }

    fn key(&self, salt: &[u8]) -> Result<LessSafeKey, SealError> {
        let failed = |_| SealError::new("key derivation failed");
        let info = [PURPOSE, salt];
        let okm = self.secret.expand(&info, &AES_256_GCM).map_err(failed)?;
        Ok(LessSafeKey::new(UnboundKey::from(okm)))
    }
}

struct Bytes(usize);

impl KeyType for Bytes {
    fn len(&self) -> usize {
        self.0
    }
}

impl KeyWrap for UnlockKeyWrap {
    fn name(&self) -> &str {
        &self.name
    }

    fn wrap(&self, number: u32, key: &[u8; 32]) -> Result<Vec<u8>, SealError> {
        let mut salt_and_nonce = [0; SALT + NONCE_LEN];
        aws_lc_rs::rand::fill(&mut salt_and_nonce)
            .map_err(|_| SealError::new("the system's random source failed"))?;
        let (salt, nonce) = salt_and_nonce.split_at(SALT);
        let failed = |_| SealError::new("wrapping failed");
        let nonce = Nonce::try_assume_unique_for_key(nonce).map_err(failed)?;
        let mut wrapped = salt_and_nonce.to_vec();
        let mut secret = Zeroizing::new(key.to_vec());
        let tag = self
            .key(salt)?
            .seal_in_place_separate_tag(nonce, Aad::from(number.to_be_bytes()), &mut secret)
            .map_err(failed)?;
        wrapped.extend_from_slice(&secret);
        wrapped.extend_from_slice(tag.as_ref());
        Ok(wrapped)
    }

    fn unwrap(&self, number: u32, wrapped: &[u8]) -> Result<Zeroizing<[u8; 32]>, SealError> {
        let wrong = || SealError::new("it was modified, or wrapped with another key");
        let (salt, rest) = wrapped.split_at_checked(SALT).ok_or_else(wrong)?;
        let (nonce, rest) = rest.split_at_checked(NONCE_LEN).ok_or_else(wrong)?;
        let nonce = Nonce::try_assume_unique_for_key(nonce).map_err(|_| wrong())?;
        let mut bytes = Zeroizing::new(rest.to_vec());
        let plain = self
            .key(salt)?
            .open_in_place(nonce, Aad::from(number.to_be_bytes()), &mut bytes)
            .map_err(|_| wrong())?;
        let key = <[u8; 32]>::try_from(&*plain).map_err(|_| wrong())?;
        Ok(Zeroizing::new(key))
    }
}

impl fmt::Debug for UnlockKeyWrap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("UnlockKeyWrap").field(&self.name).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrapped_key_opens_with_its_unlock_key_and_under_its_number_only() {
        let mine = UnlockKeyWrap::new(&[1; 32]).unwrap();
        let wrapped = mine.wrap(3, &[9; 32]).unwrap();
        assert_eq!(*mine.unwrap(3, &wrapped).unwrap(), [9; 32]);
        assert!(mine.unwrap(4, &wrapped).is_err());
        let other = UnlockKeyWrap::new(&[2; 32]).unwrap();
        assert_ne!(mine.name(), other.name());
        assert!(other.unwrap(3, &wrapped).is_err());
        let again = mine.wrap(3, &[9; 32]).unwrap();
        assert_ne!(wrapped, again, "no two wrappings are alike");
    }

    #[test]
    fn every_flipped_bit_and_truncation_of_a_wrapped_key_is_detected() {
        let mine = UnlockKeyWrap::new(&[1; 32]).unwrap();
        let wrapped = mine.wrap(1, &[9; 32]).unwrap();
        for bit in 0..wrapped.len() * 8 {
            let mut flipped = wrapped.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(mine.unwrap(1, &flipped).is_err(), "bit {bit}");
        }
        for len in 0..wrapped.len() {
            assert!(mine.unwrap(1, &wrapped[..len]).is_err());
        }
    }
}
