//! Loads or generates the node's WireGuard key pair.

use std::fs::DirBuilder;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::{fs, io};
use tracing::warn;
use weft_kernel::durable;
use weft_pki::tunnel::{TunnelKeyError, TunnelSecret};
use zeroize::Zeroizing;

/// File name of the private key. It is in the directory of the saved assignments, so that it is
/// deleted with them when the node leaves.
const FILE: &str = "tunnel.key";

/// Errors of loading or generating the key pair.
#[derive(Debug, thiserror::Error)]
pub enum OwnKeyError {
    /// The file cannot be read.
    #[error("cannot read {}: check that the daemon runs as the owner of that file", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// The file cannot be written.
    #[error("cannot write {}: check free space", path.display())]
    Write {
        /// The file.
        path: PathBuf,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// The key cannot be generated.
    #[error(transparent)]
    Make(#[from] TunnelKeyError),
}

/// Loads the key pair of the node whose state is in `state_dir`, or generates it. A key that is
/// damaged, or that other users could read, is replaced; the other nodes learn the new one. Blocks
/// on disk I/O.
///
/// # Errors
/// Fails on an I/O error, or if no randomness is available.
pub fn own_key(state_dir: &Path) -> Result<TunnelSecret, OwnKeyError> {
    let dir = state_dir.join("agent");
    let path = dir.join(FILE);
    if let Some(key) = load(&path)? {
        return Ok(key);
    }
    let key = TunnelSecret::generate()?;
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&dir)
        .and_then(|()| durable::replace(&path, key.expose().expose()))
        .map_err(|source| OwnKeyError::Write { path, source })?;
    Ok(key)
}

fn load(path: &Path) -> Result<Option<TunnelSecret>, OwnKeyError> {
    let failed = |source| OwnKeyError::Read { path: path.to_owned(), source };
    let mode = match fs::metadata(path) {
        Ok(metadata) => metadata.permissions().mode() & 0o7777,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(source) => return Err(failed(source)),
    };
    if mode & 0o077 != 0 {
        warn!(file = %path.display(), mode = format!("{mode:o}"), "this key was readable by other users; generating a new one");
        return Ok(None);
    }
    let bytes = Zeroizing::new(fs::read(path).map_err(failed)?);
    match TunnelSecret::from_bytes(&bytes) {
        Ok(key) => Ok(Some(key)),
        Err(error) => {
            warn!(file = %path.display(), %error, "this key is damaged; generating a new one");
            Ok(None)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_key_is_the_same_after_a_restart_and_for_the_owner_only() {
        let dir = tempfile::tempdir().unwrap();
        let key = own_key(dir.path()).unwrap();
        assert_eq!(own_key(dir.path()).unwrap(), key);
        let path = dir.path().join("agent").join(FILE);
        let mode = |path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!(mode(path.as_path()), 0o600);
        assert_eq!(mode(path.parent().unwrap()), 0o700);
    }

    #[test]
    fn a_damaged_or_world_readable_key_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let first = own_key(dir.path()).unwrap();
        let path = dir.path().join("agent").join(FILE);
        fs::write(&path, [1; 7]).unwrap();
        let second = own_key(dir.path()).unwrap();
        assert_ne!(first.public(), second.public());
        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
        let third = own_key(dir.path()).unwrap();
        assert_ne!(second.public(), third.public());
        assert_eq!(own_key(dir.path()).unwrap(), third);
    }
}
