//! Stores the encryption keys of a manager's disk, which autolock can lock in turn.
//!
//! A single file next to the log holds all keys: those of log and snapshots, and the one that
//! encrypts the node's private key. With autolock the file itself is encrypted with the cluster's
//! unlock key, which only running managers and administrators have. So one write locks a manager,
//! unlocks it permanently, or rotates the unlock key, and a crash leaves either the old file or the
//! new one.

#[cfg(test)]
mod tests;

use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, io};
use weft_pki::{KeySeal, UnlockKey};
use weft_raft::{
    EncryptionContext, KeyFileError, KeySet, KeyWrap, PlainKeyWrap, SealError, Sealer,
    UnlockKeyWrap,
};
use zeroize::Zeroizing;

/// Associated data that the node's encrypted private key is bound to.
const IDENTITY: &[u8] = b"weft node key 1";

/// Returns the key file of the log in `dir`: remove both or none. Copies of a log whose names only
/// differ in their extension share it.
pub fn key_file(dir: &Path) -> PathBuf {
    dir.with_extension("key")
}

/// Holds a manager's keys. Everything on its disk is encrypted and decrypted through this.
pub struct Vault {
    path: PathBuf,
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    /// `None` while locked or not loaded.
    keys: Option<Arc<KeySet>>,
    /// Key that the file is locked with, or will be once it exists.
    lock: Option<UnlockKey>,
}

impl Vault {
    /// Creates the vault of the log in `dir`, without loading the keys.
    pub fn beside(dir: &Path) -> Self {
        Vault { path: key_file(dir), inner: Mutex::default() }
    }

    /// Loads the key file, if there is one. Blocks on disk I/O.
    ///
    /// # Errors
    /// The file is locked, also with another key, or unreadable.
    pub fn open(&self, key: Option<&UnlockKey>) -> Result<(), KeyFileError> {
        let mut inner = self.inner.lock();
        if inner.keys.is_none()
            && let Some((keys, lock)) = self.read(key)?
        {
            inner.keys = Some(keys);
            inner.lock = lock;
        }
        Ok(())
    }

    /// Loads the keys, or creates them. If `needed`, data was encrypted with existing keys, so they
    /// must not be replaced. Blocks on disk I/O.
    ///
    /// # Errors
    /// As for [`Vault::open`], or the file is missing.
    pub fn ready(&self, needed: bool) -> Result<(), KeyFileError> {
        self.keys(needed).map(|_| ())
    }

    /// Returns the key that the file is locked with, if it is locked.
    pub fn lock(&self) -> Option<UnlockKey> {
        self.inner.lock().lock.clone()
    }

    /// Locks the file with this key, or unlocks it. Also rotates the data key: new data is
    /// encrypted with one that was never in the file under the former lock. Applies to a new file
    /// too. Blocks on disk I/O.
    ///
    /// # Errors
    /// The disk failed; the file is unchanged.
    pub fn lock_with(&self, key: Option<UnlockKey>) -> Result<(), KeyFileError> {
        let mut inner = self.inner.lock();
        if let Some(keys) = inner.keys.clone() {
            // An old copy of the file only decrypts data from before.
            let fresh = keys.rotated().map_err(|error| self.unwritable(error))?;
            self.write(&fresh, key.as_ref())?;
            inner.keys = Some(Arc::new(fresh));
        }
        inner.lock = key;
        Ok(())
    }

    /// Returns the data keys that are no longer used for new data.
    pub fn old_keys(&self) -> BTreeSet<u32> {
        let keys = self.inner.lock().keys.clone();
        keys.map(|keys| keys.older()).unwrap_or_default()
    }

    /// Deletes the old data keys that are not in use, and returns how many are left. Blocks on disk
    /// I/O.
    ///
    /// # Errors
    /// The disk failed; the file is unchanged.
    pub fn retire(&self, in_use: &BTreeSet<u32>) -> Result<usize, KeyFileError> {
        let mut inner = self.inner.lock();
        let Some(keys) = inner.keys.clone() else {
            return Ok(0);
        };
        let left = keys.retaining(in_use);
        let count = left.older().len();
        if count < keys.older().len() {
            self.write(&left, inner.lock.as_ref())?;
            inner.keys = Some(Arc::new(left));
        }
        Ok(count)
    }

    /// Stops encrypting the node's private key, because the node stops being a manager.
    pub fn release(&self) {
        self.inner.lock().lock = None;
    }

    /// Deletes the keys: everything encrypted with them is lost.
    ///
    /// # Errors
    /// The disk failed.
    pub fn destroy(&self) -> io::Result<()> {
        let mut inner = self.inner.lock();
        *inner = Inner::default();
        match std::fs::remove_file(&self.path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    fn keys(&self, needed: bool) -> Result<Arc<KeySet>, KeyFileError> {
        let mut inner = self.inner.lock();
        if let Some(keys) = &inner.keys {
            return Ok(keys.clone());
        }
        let wanted = inner.lock.clone();
        let keys = match self.read(wanted.as_ref())? {
            Some((keys, lock)) => {
                inner.lock = lock;
                keys
            }
            None if needed => {
                return Err(KeyFileError::Missing { path: self.path.clone() });
            }
            None => {
                let keys = KeySet::generate().map_err(|error| self.unwritable(error))?;
                self.write(&keys, wanted.as_ref())?;
                Arc::new(keys)
            }
        };
        inner.keys = Some(keys.clone());
        Ok(keys)
    }

    /// Reads the keys, and the key that the file is locked with.
    #[allow(clippy::type_complexity, reason = "two things that belong together")]
    fn read(
        &self,
        key: Option<&UnlockKey>,
    ) -> Result<Option<(Arc<KeySet>, Option<UnlockKey>)>, KeyFileError> {
        let found = match (KeySet::read(&self.path, &[&PlainKeyWrap]), key) {
            (Err(KeyFileError::Locked { .. }), Some(key)) => {
                let locked = self.locked(key)?;
                let keys = KeySet::read(&self.path, &[&locked])?;
                keys.map(|keys| (keys, Some(key.clone())))
            }
            (found, _) => found?.map(|keys| (keys, None)),
        };
        Ok(found.map(|(keys, lock)| (Arc::new(keys), lock)))
    }

    fn write(&self, keys: &KeySet, lock: Option<&UnlockKey>) -> Result<(), KeyFileError> {
        let locked = lock.map(|key| self.locked(key)).transpose()?;
        let path: &dyn KeyWrap = match &locked {
            Some(locked) => locked,
            None => &PlainKeyWrap,
        };
        keys.write(&self.path, path)
    }

    fn locked(&self, key: &UnlockKey) -> Result<UnlockKeyWrap, KeyFileError> {
        UnlockKeyWrap::new(key.as_bytes()).map_err(|error| self.unwritable(error))
    }

    fn unwritable(&self, error: SealError) -> KeyFileError {
        KeyFileError::Write { path: self.path.clone(), source: io::Error::other(error) }
    }

    fn opened(&self) -> Result<Arc<KeySet>, SealError> {
        let keys = self.inner.lock().keys.clone();
        keys.ok_or_else(|| SealError::new("this manager's keys are not open"))
    }
}

impl Sealer for Vault {
    fn seal(&self, place: &EncryptionContext, plain: &[u8]) -> Result<Vec<u8>, SealError> {
        self.opened()?.data.seal(place, plain)
    }

    fn open(&self, place: &EncryptionContext, sealed: &[u8]) -> Result<Vec<u8>, SealError> {
        self.opened()?.data.open(place, sealed)
    }
}

/// Encrypts the node's private key only while the key file is locked: next to an unlocked one it
/// would be no safer than in clear text.
impl KeySeal for Vault {
    fn seal(&self, pem: &str) -> io::Result<Option<Vec<u8>>> {
        if self.lock().is_none() {
            return Ok(None);
        }
        let keys = self.keys(false).map_err(io::Error::other)?;
        keys.identity.seal(IDENTITY, pem.as_bytes()).map(Some).map_err(io::Error::other)
    }

    fn open(&self, sealed: &[u8]) -> io::Result<Zeroizing<String>> {
        let keys = self.keys(true).map_err(io::Error::other)?;
        let pem = keys.identity.open(IDENTITY, sealed);
        String::from_utf8(pem.map_err(io::Error::other)?)
            .map(Zeroizing::new)
            .map_err(io::Error::other)
    }
}

impl fmt::Debug for Vault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Vault").field("path", &self.path).finish_non_exhaustive()
    }
}
