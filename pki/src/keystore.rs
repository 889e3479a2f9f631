//! Stores a node's private key and certificates on disk, replaced atomically and synced (fsync).
//!
//! ```text
//! DIR/current -> 7        a symbolic link, replaced atomically
//! DIR/7/node.key          0600; the directories are 0700
//! DIR/7/node.key.sealed   instead of node.key, if a [`KeySeal`] encrypts it
//! DIR/7/node.crt          the chain, leaf first
//! DIR/7/root.crt          the root this node trusts; two during a root rotation
//! ```
//!
//! Key and certificate must match, so they are replaced together: a whole new directory is written
//! and synced, then `current` is switched to it. A crash leaves the old identity or the new one,
//! never a mixture. The cluster's root key is never stored here.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use parking_lot::Mutex;
use zeroize::Zeroizing;

use crate::{
    CertificateChain, ChainError, Credentials, CredentialsError, IdentityError, KeyError,
    NodeIdentity, PrivateKey, TrustBundle, TrustBundleError,
};

const CURRENT: &str = "current";
const CURRENT_NEW: &str = "current.new";
const KEY: &str = "node.key";
const SEALED: &str = "node.key.sealed";
const CHAIN: &str = "node.crt";
const ROOT: &str = "root.crt";

/// The store of one node's identity. Used by one process at a time, through clones of one value.
#[derive(Clone, Debug)]
pub struct Keystore {
    dir: PathBuf,
    seal: Option<Arc<dyn KeySeal>>,
    /// Serializes changes.
    turn: Arc<Mutex<()>>,
}

/// Encrypts the private key on the disk.
pub trait KeySeal: Send + Sync + std::fmt::Debug {
    /// Returns the encrypted key; `None` if it may be stored unencrypted.
    ///
    /// # Errors
    /// It must be encrypted, but there is no key for that.
    fn seal(&self, pem: &str) -> io::Result<Option<Vec<u8>>>;

    /// Decrypts the key.
    ///
    /// # Errors
    /// It was modified or sealed with another key, or no key is available.
    fn open(&self, sealed: &[u8]) -> io::Result<Zeroizing<String>>;
}

/// Errors of storing or loading an identity.
#[derive(Debug, thiserror::Error)]
pub enum KeystoreError {
    /// There is no identity.
    #[error("this node belongs to no cluster ({} does not exist): run `weft init` or `weft join`", path.display())]
    Absent {
        /// Path that does not exist.
        path: PathBuf,
    },
    /// A file could not be read.
    #[error("cannot read {}: check that the daemon runs as the owner of that file", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// A file could not be written.
    #[error("cannot write {}: check free space and that the daemon owns the directory", path.display())]
    Write {
        /// The file or directory.
        path: PathBuf,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// Users other than the owner can read the key.
    #[error(
        "{} can be read by others (mode {mode:o}): if it was not compromised, run `chmod 600` on \
         it; otherwise remove this node and join it again",
        path.display()
    )]
    KeyExposed {
        /// The key file.
        path: PathBuf,
        /// Its permission bits.
        mode: u32,
    },
    /// The key file is damaged.
    #[error("{} is damaged: restore it, or remove the directory and join again with a token", path.display())]
    Key {
        /// The file.
        path: PathBuf,
        /// Cause.
        #[source]
        source: KeyError,
    },
    /// The certificate file is damaged.
    #[error("{} is damaged: restore it, or remove the directory and join again with a token", path.display())]
    Chain {
        /// The file.
        path: PathBuf,
        /// Cause.
        #[source]
        source: ChainError,
    },
    /// The root file is damaged.
    #[error("{} is damaged: restore it, or remove the directory and join again with a token", path.display())]
    Root {
        /// The file.
        path: PathBuf,
        /// Cause.
        #[source]
        source: TrustBundleError,
    },
    /// The files do not match each other.
    #[error(
        "the files in {} do not match each other: restore them, or remove the directory and join \
         again with a token",
        dir.display()
    )]
    Mismatch {
        /// Their directory.
        dir: PathBuf,
        /// Mismatch.
        #[source]
        source: CredentialsError,
    },
}

impl Keystore {
    /// Returns a store in `dir`. [`Keystore::store`] creates the directory, accessible only to its
    /// owner.
    pub fn new(dir: impl Into<PathBuf>) -> Self {
        Self { dir: dir.into(), seal: None, turn: Arc::default() }
    }

    /// Encrypts the private key with `seal` from now on.
    #[must_use]
    pub fn sealed_by(self, seal: Arc<dyn KeySeal>) -> Self {
        Self { seal: Some(seal), ..self }
    }

    /// Reports whether the stored private key is encrypted.
    pub fn is_sealed(&self) -> bool {
        self.dir.join(CURRENT).join(SEALED).exists()
    }

    /// Returns the stored certificate, without reading the key, which may be sealed.
    pub fn chain(&self) -> Result<CertificateChain, KeystoreError> {
        let path = self.dir.join(CURRENT).join(CHAIN);
        CertificateChain::from_pem(&read(&path)?)
            .map_err(|source| KeystoreError::Chain { path, source })
    }

    /// Returns the identity in the stored certificate, without reading the key, which may be
    /// sealed.
    pub fn identity(&self) -> Result<NodeIdentity, KeystoreError> {
        let dir = self.dir.join(CURRENT);
        let chain = self.chain()?;
        chain
            .certificates()
            .first()
            .ok_or(IdentityError::NotACertificate)
            .and_then(NodeIdentity::from_certificate)
            .map_err(|source| KeystoreError::Mismatch {
                dir,
                source: CredentialsError::Identity(source),
            })
    }

    /// Stores the identity again if the encryption of its key does not match the current seal.
    /// Returns whether it did. Blocks on the disk.
    pub fn reseal(&self) -> Result<bool, KeystoreError> {
        let _turn = self.turn.lock();
        if !self.exists() {
            return Ok(false);
        }
        let credentials = self.load()?;
        let (name, _) = self.key_file(&credentials)?;
        if self.is_sealed() == (name == SEALED) {
            return Ok(false);
        }
        self.write(&credentials).map(|()| true)
    }

    /// Reports whether an identity is stored, readable or not.
    pub fn exists(&self) -> bool {
        fs::symlink_metadata(self.dir.join(CURRENT)).is_ok()
    }

    /// Loads the identity, expired or not.
    pub fn load(&self) -> Result<Credentials, KeystoreError> {
        if !self.exists() {
            return Err(KeystoreError::Absent { path: self.dir.join(CURRENT) });
        }
        let dir = self.dir.join(CURRENT);
        let sealed = dir.join(SEALED);
        let (path, key) = if sealed.exists() {
            let key = self.open(&sealed)?;
            (sealed, key)
        } else {
            let path = dir.join(KEY);
            let key = read_key(&path)?;
            (path, key)
        };
        let key =
            PrivateKey::from_pem(&key).map_err(|source| KeystoreError::Key { path, source })?;
        let path = dir.join(CHAIN);
        let chain = CertificateChain::from_pem(&read(&path)?)
            .map_err(|source| KeystoreError::Chain { path, source })?;
        let path = dir.join(ROOT);
        let trust = TrustBundle::from_pem(&read(&path)?)
            .map_err(|source| KeystoreError::Root { path, source })?;
        Credentials::new(key, chain, trust)
            .map_err(|source| KeystoreError::Mismatch { dir, source })
    }

    /// Replaces the stored identity with `credentials`, atomically and durably: on error, the old
    /// one remains. Blocks on the disk.
    pub fn store(&self, credentials: &Credentials) -> Result<(), KeystoreError> {
        let _turn = self.turn.lock();
        self.write(credentials)
    }

    /// Returns the name of the key file and its content.
    fn key_file(
        &self,
        credentials: &Credentials,
    ) -> Result<(&'static str, Zeroizing<Vec<u8>>), KeystoreError> {
        let pem = credentials.key().to_pem();
        let sealed = self
            .seal
            .as_ref()
            .map(|seal| seal.seal(&pem))
            .transpose()
            .map_err(|source| KeystoreError::Write { path: self.dir.join(SEALED), source })?;
        Ok(match sealed.flatten() {
            Some(sealed) => (SEALED, Zeroizing::new(sealed)),
            None => (KEY, Zeroizing::new(pem.as_bytes().to_vec())),
        })
    }

    fn open(&self, path: &Path) -> Result<Zeroizing<String>, KeystoreError> {
        fs::read(path)
            .and_then(|sealed| match &self.seal {
                Some(seal) => seal.open(&sealed),
                None => Err(io::Error::other("it is sealed")),
            })
            .map_err(|source| KeystoreError::Read { path: path.to_owned(), source })
    }

    fn write(&self, credentials: &Credentials) -> Result<(), KeystoreError> {
        let (key_name, key) = self.key_file(credentials)?;
        let write = |path: &Path| {
            let path = path.to_owned();
            |source| KeystoreError::Write { path, source }
        };
        create_private_dir(&self.dir).map_err(write(&self.dir))?;
        let generations = self.generations().map_err(write(&self.dir))?;
        let next = generations.iter().max().map_or(1, |last| last + 1);
        let dir = self.dir.join(next.to_string());
        create_private_dir(&dir).map_err(write(&dir))?;
        for (name, mode, bytes) in [
            (key_name, 0o600, key),
            (CHAIN, 0o644, credentials.chain().to_pem().into_bytes().into()),
            (ROOT, 0o644, credentials.trust().to_pem().into_bytes().into()),
        ] {
            let path = dir.join(name);
            write_synced(&path, mode, &bytes).map_err(write(&path))?;
        }
        sync_dir(&dir).map_err(write(&dir))?;
        self.switch_to(&next.to_string()).map_err(write(&self.dir.join(CURRENT)))?;
        for old in generations {
            // The switch has happened; a leftover is removed the next time.
            let _ = fs::remove_dir_all(self.dir.join(old.to_string()));
        }
        Ok(())
    }

    /// Removes the identity of a node that has left its cluster. Nothing else in the directory is
    /// touched.
    pub fn remove(&self) -> Result<(), KeystoreError> {
        let removed = || {
            for link in [CURRENT, CURRENT_NEW] {
                absent_is_fine(fs::remove_file(self.dir.join(link)))?;
            }
            for generation in self.generations()? {
                fs::remove_dir_all(self.dir.join(generation.to_string()))?;
            }
            sync_dir(&self.dir)
        };
        absent_is_fine(removed())
            .map_err(|source| KeystoreError::Write { path: self.dir.clone(), source })
    }

    fn generations(&self) -> io::Result<Vec<u64>> {
        let mut found = Vec::new();
        for entry in fs::read_dir(&self.dir)? {
            let name = entry?.file_name();
            found.extend(name.to_str().and_then(|name| name.parse::<u64>().ok()));
        }
        Ok(found)
    }

    /// Switches to another directory. This is the commit point: `rename` replaces the link
    /// atomically.
    fn switch_to(&self, generation: &str) -> io::Result<()> {
        let link = self.dir.join(CURRENT_NEW);
        absent_is_fine(fs::remove_file(&link))?;
        symlink(generation, &link)?;
        sync_dir(&self.dir)?;
        fs::rename(&link, self.dir.join(CURRENT))?;
        sync_dir(&self.dir)
    }
}

/// Creates a directory with mode 0700, or corrects the mode of an existing one.
fn create_private_dir(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    fs::set_permissions(dir, fs::Permissions::from_mode(0o700))?;
    dir.parent().map_or(Ok(()), sync_dir)
}

fn absent_is_fine(removed: io::Result<()>) -> io::Result<()> {
    match removed {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

fn write_synced(path: &Path, mode: u32, bytes: &[u8]) -> io::Result<()> {
    // The directory is new, so a file that exists is not ours.
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

fn sync_dir(dir: &Path) -> io::Result<()> {
    // The parent of a relative name is the empty path.
    let dir = if dir.as_os_str().is_empty() { Path::new(".") } else { dir };
    File::open(dir)?.sync_all()
}

fn read(path: &Path) -> Result<String, KeystoreError> {
    fs::read_to_string(path).map_err(|source| KeystoreError::Read { path: path.to_owned(), source })
}

fn read_key(path: &Path) -> Result<Zeroizing<String>, KeystoreError> {
    let metadata = fs::metadata(path)
        .map_err(|source| KeystoreError::Read { path: path.to_owned(), source })?;
    let mode = metadata.permissions().mode() & 0o7777;
    if mode & 0o077 != 0 {
        return Err(KeystoreError::KeyExposed { path: path.to_owned(), mode });
    }
    read(path).map(Zeroizing::new)
}
