//! Describes a repository, and prepares the calls of restic for it.

use crate::{Call, ResticError, Snapshot, Version, snapshot};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, fs, io};
use weft_proto::SecretText;
use weft_proto::object::Credentials;

/// How long the target may take to list the snapshots. restic itself retries for many minutes.
const OPEN_TIMEOUT: Duration = Duration::from_secs(60);
/// Length of the name of a pack: a SHA-256 hash in hexadecimal digits.
const ID_DIGITS: usize = 64;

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

    /// Returns the location with the login of a REST server in it, since restic reads that from its
    /// own variables only from 0.16.1 on.
    pub(crate) fn signed_in_location(&self) -> SecretText {
        let encoded = |name| {
            let bytes = self.credentials.get(name)?.expose().bytes();
            Some(bytes.map(|byte| format!("%{byte:02X}")).collect::<String>())
        };
        let url = self.location.split_once("://").filter(|(scheme, rest)| {
            scheme.starts_with("rest:") && !rest.split('/').next().unwrap_or(rest).contains('@')
        });
        match url.zip(encoded("RESTIC_REST_USERNAME")) {
            Some(((scheme, rest), user)) => {
                let password = encoded("RESTIC_REST_PASSWORD").unwrap_or_default();
                format!("{scheme}://{user}:{password}@{rest}").into()
            }
            None => self.location.as_str().into(),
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
        Version::installed()?;
        self.snapshots_again()
    }

    /// Does the same as [`Self::snapshots`], once that has checked restic's version.
    ///
    /// # Errors
    /// The repository cannot be opened.
    pub fn snapshots_again(&self) -> Result<Vec<Snapshot>, ResticError> {
        let list = self.read(&["snapshots", "--json"]).timeout(OPEN_TIMEOUT);
        let mut snapshots = snapshot::parse(&list.output()?)?;
        snapshots.sort_by_key(|snapshot| snapshot.at);
        Ok(snapshots)
    }

    /// Lists the IDs of all packs.
    ///
    /// # Errors
    /// The repository cannot be opened.
    pub fn packs(&self) -> Result<BTreeSet<String>, ResticError> {
        // Names need no key, which restic would derive first. It judges a directory that looks unusual.
        let dir = Path::new(&self.location);
        if dir.is_absolute()
            && let Ok(packs) = packs_in(dir)
        {
            return Ok(packs);
        }
        let listed = self.read(&["list", "packs"]).output()?;
        Ok(String::from_utf8_lossy(&listed).lines().map(str::to_owned).collect())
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
        args.extend(Version::installed()?.restores_holes().then_some("--sparse"));
        args.extend(only.iter().flat_map(|path| ["--include", path]));
        self.read(&args).run()
    }
}

/// Lists the packs of a repository in a directory, without those that are still being written.
fn packs_in(repository: &Path) -> io::Result<BTreeSet<String>> {
    let mut packs = BTreeSet::new();
    for dir in fs::read_dir(repository.join("data"))? {
        for file in fs::read_dir(dir?.path())? {
            let name = file?.file_name().to_string_lossy().into_owned();
            if name.len() == ID_DIGITS && name.bytes().all(|byte| byte.is_ascii_hexdigit()) {
                packs.insert(name);
            }
        }
    }
    Ok(packs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_login_of_a_rest_server_goes_into_its_location_unless_that_has_one() {
        let login = [("RESTIC_REST_USERNAME", "a"), ("RESTIC_REST_PASSWORD", "@/")];
        let login = Credentials::from(login.map(|(key, value)| (key.to_owned(), value.into())));
        for (location, expected) in [
            ("rest:https://host/x@y", "rest:https://%61:%40%2F@host/x@y"),
            ("rest:https://me:pw@host/x", "rest:https://me:pw@host/x"),
            ("s3:https://host/x", "s3:https://host/x"),
        ] {
            let repository = Repository::new(location.to_owned(), "".into(), login.clone());
            assert_eq!(repository.signed_in_location().expose(), expected);
        }
    }
}
