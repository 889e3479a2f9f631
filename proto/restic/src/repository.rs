//! Describes a repository, and prepares the calls of restic for it.

use crate::{Call, ResticError, Snapshot, snapshot};
use std::ffi::OsString;
use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use weft_proto::SecretText;
use weft_proto::object::Credentials;

/// How long the target may take to list the snapshots. restic itself retries for many minutes.
const OPEN_TIMEOUT: Duration = Duration::from_secs(60);

/// A repository, and how restic is run for it.
#[derive(Clone)]
pub struct Repository {
    /// Its location, as restic takes it.
    pub location: String,
    /// Its password.
    pub password: SecretText,
    /// How restic signs in to the backend.
    pub credentials: Credentials,
    /// A command that runs restic, such as `nice`.
    pub wrapper: Vec<OsString>,
    /// Directory for temporary files and the cache; `None`: no cache.
    pub work_dir: Option<std::path::PathBuf>,
    /// Ends restic once it returns true.
    pub is_cancelled: Arc<dyn Fn() -> bool + Send + Sync>,
}

impl fmt::Debug for Repository {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Repository").finish_non_exhaustive()
    }
}

impl Repository {
    /// Describes a repository, for which restic runs as it is and without a cache.
    pub fn new(location: String, password: SecretText, credentials: Credentials) -> Self {
        let is_cancelled = Arc::new(|| false);
        Repository {
            location,
            password,
            credentials,
            wrapper: Vec::new(),
            work_dir: None,
            is_cancelled,
        }
    }

    /// Prepares a call of restic.
    pub fn call<'a>(&'a self, args: &[&str]) -> Call<'a> {
        Call::new(self, args)
    }

    /// Prepares a call that reads from the target itself, and needs no right to write there.
    pub fn read<'a>(&'a self, args: &[&str]) -> Call<'a> {
        self.call(&[&["--no-lock", "--no-cache"], args].concat())
    }

    /// Lists all snapshots, oldest first, also those that do not count.
    ///
    /// # Errors
    /// The repository cannot be opened.
    pub fn snapshots(&self) -> Result<Vec<Snapshot>, ResticError> {
        let list = self.read(&["snapshots", "--json"]).timeout(OPEN_TIMEOUT);
        let mut snapshots = snapshot::parse(&list.output()?)?;
        snapshots.sort_by_key(|snapshot| snapshot.at);
        Ok(snapshots)
    }

    /// Creates the repository.
    ///
    /// # Errors
    /// It exists, or the target cannot be written.
    pub fn init(&self) -> Result<(), ResticError> {
        self.call(&["init"]).timeout(OPEN_TIMEOUT).run()
    }

    /// Returns one file of a snapshot.
    ///
    /// # Errors
    /// It does not exist, or is damaged.
    pub fn dump(&self, snapshot: &str, path: &str) -> Result<Vec<u8>, ResticError> {
        self.read(&["dump", snapshot, path]).output()
    }

    /// Restores a snapshot into a directory; with `only`, just that path of it. Nothing is synced.
    ///
    /// # Errors
    /// Any file could not be restored.
    pub fn restore(
        &self,
        snapshot: &str,
        into: &Path,
        only: Option<&str>,
    ) -> Result<(), ResticError> {
        let into = into.to_string_lossy();
        let mut args = vec!["restore", snapshot, "--target", &into];
        args.extend(only.iter().flat_map(|path| ["--include", path]));
        self.read(&args).run()
    }
}
