//! Encrypts the backup file of a cluster with its unlock key, so that it reveals no more than the disk of
//! a locked manager.
//!
//! ```text
//! 8 bytes    "weftbakL": the magic number of backups, with a version that earlier releases refuse
//! 8 bytes    derived from the key, which tells another key from a damaged file
//! the rest   nonce, the backup encrypted with AES-256-GCM, and the tag
//! ```

use crate::{EntropyError, LocalKey, UnlockKey};
use aws_lc_rs::hmac;

const MAGIC: &[u8] = b"weftbakL";
const CHECK_BYTES: usize = 8;

/// Why an encrypted backup cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// It was encrypted with another key.
    #[error(
        "it has another unlock key: use the one that the cluster had when the backup was taken"
    )]
    OtherKey,
    /// It was changed or cut.
    #[error("it is truncated or corrupt: use another copy")]
    Damaged,
}

/// Checks whether a file is an encrypted backup.
pub fn is_locked(file: &[u8]) -> bool {
    file.starts_with(MAGIC)
}

/// Encrypts a backup.
///
/// # Errors
/// The system's random source failed.
pub fn seal(key: &UnlockKey, backup: &[u8]) -> Result<Vec<u8>, EntropyError> {
    let mut file = head(key);
    let sealed = file_key(key).seal(&file, backup)?;
    file.extend(sealed);
    Ok(file)
}

/// Decrypts a backup.
///
/// # Errors
/// The file is not one that [`seal`] has returned for this key.
pub fn open(key: &UnlockKey, file: &[u8]) -> Result<Vec<u8>, OpenError> {
    let own = head(key);
    let (head, sealed) = file.split_at_checked(own.len()).ok_or(OpenError::Damaged)?;
    if head != own {
        return Err(OpenError::OtherKey);
    }
    file_key(key).open(head, sealed).ok_or(OpenError::Damaged)
}

fn head(key: &UnlockKey) -> Vec<u8> {
    let check = derive(key, b"weft backup file check 1");
    MAGIC.iter().chain(check.as_ref().iter().take(CHECK_BYTES)).copied().collect()
}

fn file_key(key: &UnlockKey) -> LocalKey {
    LocalKey::from_tag(&derive(key, b"weft backup file key 1"))
}

fn derive(key: &UnlockKey, purpose: &[u8]) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes()), purpose)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_locked_backup_shows_nothing_and_opens_only_whole_and_with_its_key() {
        let [key, other] = [1, 2].map(|byte| UnlockKey::from_bytes(&[byte; 32]).unwrap());
        let backup = b"weftbak3 with a canary";
        let file = seal(&key, backup).unwrap();
        assert!(is_locked(&file) && !is_locked(backup));
        assert!(!file.windows(6).any(|bytes| bytes == b"canary"));
        assert_eq!(open(&key, &file).unwrap(), backup);
        assert_eq!(open(&other, &file), Err(OpenError::OtherKey));
        for length in 0..file.len() {
            assert_eq!(open(&key, &file[..length]), Err(OpenError::Damaged));
        }
    }
}
