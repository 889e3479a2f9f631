//! Encrypts data at rest with AES-256-GCM and a data encryption key (DEK).
//!
//! ```text
//! bytes 0..4    key number, u32 LE
//! bytes 4..20   salt: 16 random bytes; a fresh key is derived from it and the DEK (HKDF-SHA-256)
//! bytes 20..32  nonce: 12 random bytes
//! bytes 32..    ciphertext and tag
//! ```
//! Each derived key is used once. With random nonces alone, a key would reach its safe limit after
//! a few billion writes, which a busy manager reaches within months.

use crate::encryption::seal::{EncryptionContext, SealError, Sealer};
use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::hkdf::{HKDF_SHA256, Prk};
use std::fmt;
use zeroize::Zeroizing;

const SALT: usize = 16;
const HEAD: usize = 4 + SALT + NONCE_LEN;
const TAG: usize = 16;
const PURPOSE: &[u8] = b"weft at rest 1";

/// A 256-bit data encryption key (DEK) for everything on a manager's disk.
#[derive(Clone)]
pub struct DataKey {
    id: u32,
    bytes: Zeroizing<[u8; 32]>,
}

impl DataKey {
    /// Creates a key from its number and its bytes.
    pub fn new(id: u32, bytes: [u8; 32]) -> Self {
        DataKey { id, bytes: Zeroizing::new(bytes) }
    }

    /// Generates a random key.
    pub fn generate(id: u32) -> Result<Self, SealError> {
        let mut bytes = Zeroizing::new([0; 32]);
        aws_lc_rs::rand::fill(bytes.as_mut()).map_err(random_source_error)?;
        Ok(DataKey { id, bytes })
    }

    /// Returns the key's number.
    pub fn id(&self) -> u32 {
        self.id
    }

    pub(crate) fn bytes(&self) -> &[u8; 32] {
        &self.bytes
    }

    /// Encrypts `plain`, authenticated together with `context`.
    ///
    /// # Errors
    /// The system's random source failed.
    pub fn seal(&self, context: &[u8], plain: &[u8]) -> Result<Vec<u8>, SealError> {
        let mut sealed = Vec::with_capacity(HEAD + plain.len() + TAG);
        sealed.extend(self.id.to_le_bytes());
        let mut salt_and_nonce = [0; SALT + NONCE_LEN];
        aws_lc_rs::rand::fill(&mut salt_and_nonce).map_err(random_source_error)?;
        sealed.extend(salt_and_nonce);
        sealed.extend(plain);
        let (salt, nonce) = salt_and_nonce.split_at(SALT);
        let failed = |_| SealError::new("sealing failed");
        let nonce = Nonce::try_assume_unique_for_key(nonce).map_err(failed)?;
        let tag = self
            .derive(salt)?
            .seal_in_place_separate_tag(nonce, Aad::from(context), &mut sealed[HEAD..])
            .map_err(failed)?;
        sealed.extend(tag.as_ref());
        Ok(sealed)
    }

    /// Decrypts what [`DataKey::seal`] encrypted.
    ///
    /// # Errors
    /// The data was modified, or sealed with another key or for another context.
    pub fn open(&self, context: &[u8], sealed: &[u8]) -> Result<Vec<u8>, SealError> {
        let (_, rest) = sealed.split_first_chunk::<4>().ok_or_else(short)?;
        let (salt, rest) = rest.split_at_checked(SALT).ok_or_else(short)?;
        let (nonce, rest) = rest.split_at_checked(NONCE_LEN).ok_or_else(short)?;
        let wrong = |_| {
            SealError::new("sealed with another key, by another member, or for another position")
        };
        let nonce = Nonce::try_assume_unique_for_key(nonce).map_err(wrong)?;
        let mut bytes = rest.to_vec();
        let plain = self
            .derive(salt)?
            .open_in_place(nonce, Aad::from(context), &mut bytes)
            .map_err(wrong)?
            .len();
        bytes.truncate(plain);
        Ok(bytes)
    }

    /// Derives the key of one piece of data from its salt.
    fn derive(&self, salt: &[u8]) -> Result<LessSafeKey, SealError> {
        let failed = |_| SealError::new("key derivation failed");
        let prk = Prk::new_less_safe(HKDF_SHA256, self.bytes.as_ref());
        let info = [PURPOSE, salt];
        let okm = prk.expand(&info, &AES_256_GCM).map_err(failed)?;
        Ok(LessSafeKey::new(UnboundKey::from(okm)))
    }
}

impl fmt::Debug for DataKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DataKey({})", self.id)
    }
}

/// A member's data keys: one that seals, and older ones that can still open (key rotation).
#[derive(Clone, Debug)]
pub struct DataKeys {
    sealing: DataKey,
    older: Vec<DataKey>,
}

impl DataKeys {
    /// Seals with the first key, opens with all.
    pub fn new(sealing: DataKey, older: Vec<DataKey>) -> Self {
        DataKeys { sealing, older }
    }

    /// Iterates over all keys, the sealing one first.
    pub(crate) fn all(&self) -> impl Iterator<Item = &DataKey> {
        std::iter::once(&self.sealing).chain(&self.older)
    }
}

impl Sealer for DataKeys {
    fn seal(&self, context: &EncryptionContext, plain: &[u8]) -> Result<Vec<u8>, SealError> {
        self.sealing.seal(&context.associated_data(), plain)
    }

    fn open(&self, context: &EncryptionContext, sealed: &[u8]) -> Result<Vec<u8>, SealError> {
        let id = key_of(sealed)?;
        let key = self
            .all()
            .find(|key| key.id == id)
            .ok_or_else(|| SealError::new(format!("it needs key {id}, which is missing")))?;
        key.open(&context.associated_data(), sealed)
    }
}

/// Returns the number of the key that sealed bytes need.
pub(crate) fn key_of(sealed: &[u8]) -> Result<u32, SealError> {
    let (id, _) = sealed.split_first_chunk::<4>().ok_or_else(short)?;
    Ok(u32::from_le_bytes(*id))
}

fn short() -> SealError {
    SealError::new("too short to be sealed data")
}

fn random_source_error(_: aws_lc_rs::error::Unspecified) -> SealError {
    SealError::new("the system's random source failed")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encryption::seal::{Part, Sealing};
    use crate::records::RecordError;
    use std::sync::Arc;
    use weft_proto::wire;

    fn sealing(keys: DataKeys, cluster: &str, raft_id: u64) -> Sealing {
        Sealing::with(Arc::new(keys))
            .of(&wire::RaftIdentity { cluster: cluster.to_owned(), raft_id })
    }

    fn keys(byte: u8) -> DataKeys {
        DataKeys::new(DataKey::new(1, [byte; 32]), Vec::new())
    }

    const PART: Part = Part::Frame { log: [1; 16], segment: 1, sequence: 7 };

    #[test]
    fn sealed_data_opens_only_with_its_context_and_key() {
        let mine = sealing(keys(1), "a", 1);
        let sealed = mine.seal(PART, b"plain").unwrap().into_owned();
        assert!(!sealed.windows(5).any(|w| w == b"plain"));
        assert_eq!(mine.open(PART, true, &sealed).unwrap().as_ref(), b"plain");
        let elsewhere = [
            Part::Frame { log: [1; 16], segment: 1, sequence: 8 },
            Part::Frame { log: [1; 16], segment: 2, sequence: 7 },
            Part::Frame { log: [2; 16], segment: 1, sequence: 7 },
            Part::Snapshot { term: 1, index: 1, piece: 7 },
            Part::SnapshotEnd,
        ];
        let refused = |sealing: &Sealing, part| {
            matches!(sealing.open(part, true, &sealed), Err(RecordError::Unseal(_)))
        };
        assert!(elsewhere.into_iter().all(|part| refused(&mine, part)));
        for other in [sealing(keys(2), "a", 1), sealing(keys(1), "b", 1), sealing(keys(1), "a", 2)]
        {
            assert!(refused(&other, PART));
        }
    }

    #[test]
    fn every_flipped_bit_and_truncation_is_detected() {
        let mine = sealing(keys(1), "a", 1);
        let sealed = mine.seal(PART, b"plain").unwrap().into_owned();
        for bit in 0..sealed.len() * 8 {
            let mut flipped = sealed.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(mine.open(PART, true, &flipped).is_err(), "bit {bit}");
        }
        for len in 0..sealed.len() {
            assert!(mine.open(PART, true, &sealed[..len]).is_err());
        }
    }

    #[test]
    fn an_older_key_still_opens_what_it_sealed() {
        let old = DataKey::new(1, [1; 32]);
        let before = DataKeys::new(old.clone(), Vec::new());
        let after = DataKeys::new(DataKey::new(2, [2; 32]), vec![old]);
        let sealed = sealing(before, "a", 1).seal(PART, b"plain").unwrap().into_owned();
        let after = sealing(after, "a", 1);
        assert_eq!(after.open(PART, true, &sealed).unwrap().as_ref(), b"plain");
    }
}
