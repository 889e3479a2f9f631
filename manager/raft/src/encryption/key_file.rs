//! Reads and writes a manager's key file, which is next to its data directory.
//!
//! ```text
//! weft data keys 1
//! 0 plain <64 hexadecimal digits>             the key that the node's identity is sealed with
//! <number> plain <64 hexadecimal digits>      one line for each data key; the last one seals
//! ```
//! The second word is the wrapping scheme, the same on every line: `plain`, so that anyone who can
//! read the file can decrypt the log; or `locked-` and a fingerprint of the required unlock key.

use crate::disk::sync_dir;
use crate::encryption::cipher::{DataKey, DataKeys};
use crate::encryption::seal::SealError;
use crate::encryption::unlock_key_wrap::LOCKED;
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs::OpenOptions;
use std::io;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use weft_proto::Hex;
use zeroize::Zeroizing;

const HEADER: &str = "weft data keys 1";
/// Number of the key that the node's identity is sealed with.
const IDENTITY: u32 = 0;

/// Wraps the keys in a key file.
pub trait KeyWrap {
    /// Returns the name of this wrapping scheme in the file.
    fn name(&self) -> &str;

    /// Wraps the key of this number.
    fn wrap(&self, number: u32, key: &[u8; 32]) -> Result<Vec<u8>, SealError>;

    /// Unwraps a key.
    fn unwrap(&self, number: u32, wrapped: &[u8]) -> Result<Zeroizing<[u8; 32]>, SealError>;
}

/// Stores the keys unencrypted.
#[derive(Clone, Copy, Debug)]
pub struct PlainKeyWrap;

impl KeyWrap for PlainKeyWrap {
    fn name(&self) -> &str {
        "plain"
    }

    fn wrap(&self, _: u32, key: &[u8; 32]) -> Result<Vec<u8>, SealError> {
        Ok(key.to_vec())
    }

    fn unwrap(&self, _: u32, wrapped: &[u8]) -> Result<Zeroizing<[u8; 32]>, SealError> {
        <[u8; 32]>::try_from(wrapped)
            .map(Zeroizing::new)
            .map_err(|_| SealError::new("a key has 32 bytes"))
    }
}

/// The keys in a key file.
#[derive(Clone, Debug)]
pub struct KeySet {
    /// Seals the node's identity.
    pub identity: DataKey,
    /// Seals its log and snapshots.
    pub data: DataKeys,
}

/// Errors of reading or writing a key file.
#[derive(Debug, thiserror::Error)]
pub enum KeyFileError {
    /// The directory is sealed and its key file is missing.
    #[error("the key file {path} is missing, and the log and snapshot cannot be read without it: \
         restore it if you have a copy", path = path.display())]
    Missing {
        /// Expected path.
        path: PathBuf,
    },
    /// The keys are locked: an unlock key is needed.
    #[error("the keys in {path} are locked: an unlock key is required", path = path.display())]
    Locked {
        /// Path of the file.
        path: PathBuf,
    },
    /// The keys are locked with another unlock key.
    #[error("the keys in {path} are locked with another unlock key", path = path.display())]
    WrongKey {
        /// Path of the file.
        path: PathBuf,
    },
    /// The file cannot be read.
    #[error("failed to read the key file {path}", path = path.display())]
    Read {
        /// Path of the file.
        path: PathBuf,
        /// Cause.
        #[source]
        source: io::Error,
    },
    /// The file cannot be written.
    #[error("failed to write the key file {path}", path = path.display())]
    Write {
        /// Path of the file.
        path: PathBuf,
        /// Cause.
        #[source]
        source: io::Error,
    },
    /// Not a key file, or wrapped with a scheme that this release does not know.
    #[error("the key file {path} is invalid at line {line}", path = path.display())]
    Line {
        /// Path of the file.
        path: PathBuf,
        /// Line number, from 1.
        line: usize,
        /// Cause, if it is the key itself.
        #[source]
        source: Option<SealError>,
    },
}

impl KeySet {
    /// Generates random keys.
    pub fn generate() -> Result<Self, SealError> {
        Ok(KeySet {
            identity: DataKey::generate(IDENTITY)?,
            data: DataKeys::new(DataKey::generate(1)?, Vec::new()),
        })
    }

    /// Rotates the data keys: adds a new one that seals from now on. The existing ones can still
    /// decrypt.
    ///
    /// # Errors
    /// The system's random source failed.
    pub fn rotated(&self) -> Result<Self, SealError> {
        let highest = self.data.all().map(DataKey::id).max().unwrap_or(IDENTITY);
        let fresh = DataKey::generate(highest.saturating_add(1))?;
        let older = self.data.all().cloned().collect();
        Ok(KeySet { identity: self.identity.clone(), data: DataKeys::new(fresh, older) })
    }

    /// Drops the older data keys that are no longer in use.
    #[must_use]
    pub fn retaining(&self, in_use: &BTreeSet<u32>) -> Self {
        let mut all = self.data.all().cloned();
        let sealing = all.next();
        let older = all.filter(|key| in_use.contains(&key.id())).collect();
        KeySet {
            identity: self.identity.clone(),
            data: sealing.map_or_else(|| self.data.clone(), |it| DataKeys::new(it, older)),
        }
    }

    /// Returns the numbers of the data keys that are only used to decrypt.
    pub fn older(&self) -> BTreeSet<u32> {
        self.data.all().skip(1).map(DataKey::id).collect()
    }

    /// Reads the keys in the file at `path`, wrapped with any of these schemes; `None` if there is
    /// no file. A file without an identity key gets one when it is next written.
    ///
    /// # Errors
    /// The file cannot be read, or none of the schemes can unwrap it.
    pub fn read(path: &Path, schemes: &[&dyn KeyWrap]) -> Result<Option<Self>, KeyFileError> {
        let text = match std::fs::read_to_string(path) {
            Ok(text) => Zeroizing::new(text),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => {
                return Err(KeyFileError::Read { path: path.to_owned(), source });
            }
        };
        let path = path.to_owned();
        let locked = |name: &str| name.starts_with(LOCKED);
        let scheme = match scheme_of(&text) {
            Some(name) => match schemes.iter().find(|scheme| scheme.name() == name) {
                Some(scheme) => *scheme,
                None if locked(name) && schemes.iter().any(|scheme| locked(scheme.name())) => {
                    return Err(KeyFileError::WrongKey { path });
                }
                None if locked(name) => return Err(KeyFileError::Locked { path }),
                None => {
                    let (line, source) = (2, None);
                    return Err(KeyFileError::Line { path, line, source });
                }
            },
            None => &PlainKeyWrap,
        };
        parse(&text, scheme).map(Some).map_err(|(line, source)| KeyFileError::Line {
            path,
            line,
            source,
        })
    }

    /// Writes the file atomically and durably, readable by its owner only (mode 0600).
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write(&self, path: &Path, wrap: &dyn KeyWrap) -> Result<(), KeyFileError> {
        let text = render(self, wrap).map_err(io::Error::other);
        text.and_then(|text| write(path, &text))
            .map_err(|source| KeyFileError::Write { path: path.to_owned(), source })
    }
}

/// Replaces a file atomically and durably: writes a temporary file, syncs it and renames it.
fn write(path: &Path, text: &str) -> io::Result<()> {
    let dir = path.parent().ok_or_else(|| io::Error::other("a file has a directory"))?;
    std::fs::create_dir_all(dir)?;
    let new = path.with_extension("key.new");
    let mut options = OpenOptions::new();
    let mut file = options.write(true).create(true).truncate(true).mode(0o600).open(&new)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    std::fs::rename(&new, path)?;
    sync_dir(dir)
}

fn render(keys: &KeySet, wrap: &dyn KeyWrap) -> Result<Zeroizing<String>, SealError> {
    let mut text = Zeroizing::new(format!("{HEADER}\n"));
    let mut oldest_first: Vec<&DataKey> = keys.data.all().collect();
    oldest_first.push(&keys.identity);
    oldest_first.reverse();
    for key in oldest_first {
        let wrapped = Zeroizing::new(wrap.wrap(key.id(), key.bytes())?);
        // Writing to a string cannot fail.
        let _ = writeln!(text, "{} {} {}", key.id(), wrap.name(), Hex(&wrapped));
    }
    Ok(text)
}

/// Returns the name of the file's wrapping scheme; `None` if it has no keys.
fn scheme_of(text: &str) -> Option<&str> {
    text.lines().nth(1)?.split(' ').nth(1)
}

fn parse(text: &str, wrap: &dyn KeyWrap) -> Result<KeySet, (usize, Option<SealError>)> {
    let mut lines = text.lines();
    if lines.next() != Some(HEADER) {
        return Err((1, None));
    }
    let mut keys = Vec::new();
    let mut identity = None;
    for (line, number) in lines.zip(2..) {
        let mut words = line.split(' ');
        let id = words.next().and_then(|id| id.parse().ok());
        let known = words.next() == Some(wrap.name());
        let wrapped = words.next().and_then(unhex);
        let (Some(id), true, Some(wrapped)) = (id, known, wrapped) else {
            return Err((number, None));
        };
        let key = wrap.unwrap(id, &wrapped).map_err(|e| (number, Some(e)))?;
        let key = DataKey::new(id, *key);
        if id == IDENTITY {
            identity = Some(key);
        } else {
            keys.push(key);
        }
    }
    let sealing = keys.pop().ok_or((2, None))?;
    keys.reverse();
    let identity = match identity {
        Some(identity) => identity,
        None => DataKey::generate(IDENTITY).map_err(|e| (2, Some(e)))?,
    };
    Ok(KeySet { identity, data: DataKeys::new(sealing, keys) })
}

fn unhex(text: &str) -> Option<Zeroizing<Vec<u8>>> {
    if !text.is_ascii() || !text.len().is_multiple_of(2) {
        return None;
    }
    (0..text.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(text.get(at..at + 2)?, 16).ok())
        .collect::<Option<Vec<u8>>>()
        .map(Zeroizing::new)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encryption::unlock_key_wrap::UnlockKeyWrap;
    use std::os::unix::fs::PermissionsExt;

    fn bytes(keys: &KeySet) -> Vec<[u8; 32]> {
        keys.data.all().map(|k| *k.bytes()).chain([*keys.identity.bytes()]).collect()
    }

    fn set() -> KeySet {
        KeySet {
            identity: DataKey::new(0, [1; 32]),
            data: DataKeys::new(DataKey::new(7, [7; 32]), vec![DataKey::new(3, [3; 32])]),
        }
    }

    #[test]
    fn a_key_file_survives_a_round_trip_and_only_its_owner_can_read_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("raft.key");
        assert!(KeySet::read(&path, &[&PlainKeyWrap]).unwrap().is_none());
        let generated = KeySet::generate().unwrap();
        generated.write(&path, &PlainKeyWrap).unwrap();
        let mode = std::fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        let read = KeySet::read(&path, &[&PlainKeyWrap]).unwrap().unwrap();
        assert_eq!(bytes(&generated), bytes(&read));
    }

    #[test]
    fn a_locked_file_requires_its_unlock_key() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("raft.key");
        let (mine, other) =
            (UnlockKeyWrap::new(&[1; 32]).unwrap(), UnlockKeyWrap::new(&[2; 32]).unwrap());
        set().write(&path, &mine).unwrap();
        let read = KeySet::read(&path, &[&PlainKeyWrap, &mine]).unwrap().unwrap();
        assert_eq!(bytes(&read), bytes(&set()));
        let locked = KeySet::read(&path, &[&PlainKeyWrap]).unwrap_err();
        assert!(matches!(locked, KeyFileError::Locked { .. }), "{locked:?}");
        let wrong = KeySet::read(&path, &[&PlainKeyWrap, &other]).unwrap_err();
        assert!(matches!(wrong, KeyFileError::WrongKey { .. }), "{wrong:?}");
        let text = std::fs::read_to_string(&path).unwrap();
        for secret in ["01010101", "03030303", "07070707"] {
            assert!(!text.contains(secret), "{text}");
        }
    }

    #[test]
    fn swapped_lines_in_a_locked_file_are_damage_and_not_a_wrong_key() {
        let mine = UnlockKeyWrap::new(&[1; 32]).unwrap();
        let text = render(&set(), &mine).unwrap();
        let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
        let three = lines[2].replacen("3 ", "7 ", 1);
        lines[2] = lines[3].replacen("7 ", "3 ", 1);
        lines[3] = three;
        let error = parse(&lines.join("\n"), &mine).unwrap_err();
        assert!(matches!(error, (3, Some(_))), "{error:?}");
    }

    #[test]
    fn the_last_key_of_a_file_seals_and_all_of_them_open() {
        let text = render(&set(), &PlainKeyWrap).unwrap();
        let read = parse(&text, &PlainKeyWrap).unwrap().data;
        assert_eq!(read.all().map(DataKey::id).collect::<Vec<_>>(), [7, 3]);
    }

    #[test]
    fn a_new_data_key_seals_and_unused_older_ones_are_dropped() {
        let ids = |keys: &KeySet| keys.data.all().map(DataKey::id).collect::<Vec<_>>();
        let next = set().rotated().unwrap();
        assert_eq!(ids(&next), [8, 7, 3]);
        let text = render(&next, &PlainKeyWrap).unwrap();
        assert_eq!(ids(&parse(&text, &PlainKeyWrap).unwrap()), [8, 7, 3]);
        assert_eq!(ids(&next.retaining(&BTreeSet::from([3, 8]))), [8, 3]);
        let bare = next.retaining(&BTreeSet::new());
        assert_eq!(ids(&bare), [8], "the one that seals always stays");
        assert_eq!(bare.identity.bytes(), set().identity.bytes());
    }

    #[test]
    fn a_file_of_an_earlier_release_is_read_and_has_no_key_for_identities_yet() {
        let digits = "05".repeat(32);
        let read = parse(&format!("{HEADER}\n1 plain {digits}\n"), &PlainKeyWrap).unwrap();
        assert_eq!(read.data.all().map(DataKey::id).collect::<Vec<_>>(), [1]);
    }

    #[test]
    fn a_malformed_key_file_is_rejected_with_its_line() {
        let line = |text: &str| parse(text, &PlainKeyWrap).unwrap_err().0;
        assert_eq!(line(""), 1);
        assert_eq!(line("weft data keys 1\n"), 2);
        assert_eq!(line("weft data keys 1\n1 locked 00\n"), 2);
        assert_eq!(line("weft data keys 1\n1 plain 00\n"), 2);
        assert_eq!(line("weft data keys 1\n1 plain 0g\n"), 2);
    }
}
