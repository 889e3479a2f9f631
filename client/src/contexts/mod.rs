//! Stores contexts: connections to remote clusters, one file each, in the user's config
//! directory.
//!
//! ```text
//! ~/.config/weft/contexts/NAME.json   mode 0600; bundle from `weft user create`
//! ~/.config/weft/contexts/NAME.ssh    machines to reach over SSH
//! ~/.config/weft/current              name of the current context
//! ```

mod bundle;
mod ssh_context;

pub use bundle::{Bundle, BundleError, write_new};
pub use ssh_context::SshContext;

use crate::text_file;
use bundle::MAX_MANAGERS;
use std::io::Write;
use std::net::SocketAddr;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::{fs, io};
use weft_pki::{RootCert, UserCredentials};
use weft_proto::Name;

/// Reserved context name for the socket of this machine.
pub const LOCAL: &str = "local";

/// Environment variable with a bundle, which takes the place of the current context.
pub const BUNDLE_VARIABLE: &str = "WEFT_BUNDLE";

/// Extensions of the files of the two kinds of context.
const BUNDLE: &str = "json";
const SSH: &str = "ssh";

/// The way to a remote cluster.
#[derive(Clone, Debug)]
pub enum Remote {
    /// Over TLS, as a user of the cluster.
    Bundle(Bundle),
    /// Over SSH, as root on a manager.
    Ssh(SshContext),
}

/// Directory of the contexts.
#[derive(Clone, Debug)]
pub struct Contexts {
    dir: PathBuf,
}

/// Failure to store or find a context.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the error messages document the variants")]
pub enum ContextError {
    #[error("no directory for contexts: set HOME or WEFT_CONFIG")]
    NoDirectory,
    #[error(
        "there is no context {name}: list them with \"weft context ls\", or add one with \"weft \
         context import FILE\""
    )]
    Absent { name: Name },
    #[error(
        "context {name} already exists: choose another name, or remove it first (weft context \
         rm {name})"
    )]
    Taken { name: Name },
    #[error(
        "the context name {LOCAL} is reserved for the socket of this machine: choose another name"
    )]
    Reserved,
    #[error("cannot access {}", path.display())]
    File {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("invalid bundle {}", path.display())]
    Bundle {
        path: PathBuf,
        #[source]
        source: BundleError,
    },
    #[error(
        "{BUNDLE_VARIABLE} is empty or invalid: set it to the content of a bundle from \"weft user \
         create\", plain or in base64"
    )]
    Variable(#[source] Option<BundleError>),
    #[error(
        "invalid context {}: delete this file, and run \"weft context create\" again",
        path.display()
    )]
    Ssh {
        path: PathBuf,
        #[source]
        source: serde_json::Error,
    },
}

impl Contexts {
    /// Uses `dir`, which need not exist yet.
    pub fn new(dir: PathBuf) -> Self {
        Contexts { dir }
    }

    fn path(&self, name: &Name, extension: &str) -> PathBuf {
        self.dir.join("contexts").join(format!("{name}.{extension}"))
    }

    /// Reports whether there is a context of this name.
    pub fn exists(&self, name: &Name) -> bool {
        [BUNDLE, SSH].iter().any(|extension| self.path(name, extension).exists())
    }

    fn current_path(&self) -> PathBuf {
        self.dir.join("current")
    }

    /// Returns the current context, if one is set.
    pub fn current(&self) -> Result<Option<Name>, ContextError> {
        let path = self.current_path();
        match fs::read_to_string(&path) {
            // An invalid name counts as none.
            Ok(text) => Ok(text.trim().parse().ok()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(ContextError::File { path, source }),
        }
    }

    /// Sets the current context; `None` for the socket.
    pub fn choose(&self, name: Option<&Name>) -> Result<(), ContextError> {
        let path = self.current_path();
        let chosen = match name {
            Some(name) if !self.exists(name) => {
                return Err(ContextError::Absent { name: name.clone() });
            }
            Some(name) => {
                self.prepare()?;
                replace(&path, name.as_str().as_bytes())
            }
            None => match fs::remove_file(&path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
                Ok(()) | Err(_) => Ok(()),
            },
        };
        chosen.map_err(|source| ContextError::File { path, source })
    }

    /// Lists all contexts by name.
    pub fn names(&self) -> Result<Vec<Name>, ContextError> {
        let dir = self.dir.join("contexts");
        let entries = match fs::read_dir(&dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            read => read.map_err(|source| ContextError::File { path: dir, source })?,
        };
        let mut names: Vec<Name> = entries
            .filter_map(|entry| {
                let file = entry.ok()?.file_name();
                let (name, extension) = file.to_str()?.rsplit_once('.')?;
                name.parse().ok().filter(|_| [BUNDLE, SSH].contains(&extension))
            })
            .collect();
        names.sort();
        names.dedup();
        Ok(names)
    }

    /// Loads a context.
    pub fn load(&self, name: &Name) -> Result<Remote, ContextError> {
        let (bundle, path) = (self.path(name, BUNDLE), self.path(name, SSH));
        if bundle.exists() {
            return read(&bundle).map(Remote::Bundle);
        }
        match fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes)
                .map(Remote::Ssh)
                // serde's own message names Rust's types.
                .map_err(|_| serde::de::Error::custom("the file is damaged"))
                .map_err(|source| ContextError::Ssh { path, source }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Err(ContextError::Absent { name: name.clone() })
            }
            Err(source) => Err(ContextError::File { path, source }),
        }
    }

    /// Checks that a new context may have this name.
    pub fn check_unused(&self, name: &Name) -> Result<(), ContextError> {
        if name.as_str() == LOCAL {
            return Err(ContextError::Reserved);
        }
        if self.exists(name) {
            return Err(ContextError::Taken { name: name.clone() });
        }
        Ok(())
    }

    /// Adds a context with a bundle.
    pub fn add(&self, name: &Name, bundle: &Bundle) -> Result<(), ContextError> {
        self.check_unused(name)?;
        self.store(name, bundle)
    }

    /// Creates or replaces a context over SSH atomically.
    pub fn store_ssh(&self, name: &Name, context: &SshContext) -> Result<(), ContextError> {
        self.prepare()?;
        let path = self.path(name, SSH);
        serde_json::to_vec_pretty(context)
            .map_err(io::Error::from)
            .and_then(|text| replace(&path, &text))
            .map_err(|source| ContextError::File { path, source })
    }

    /// Replaces the bundle of a context atomically.
    pub fn store(&self, name: &Name, bundle: &Bundle) -> Result<(), ContextError> {
        self.prepare()?;
        let path = self.path(name, BUNDLE);
        let text = bundle.to_text();
        replace(&path, text.as_bytes()).map_err(|source| ContextError::File { path, source })
    }

    /// Replaces the addresses of the managers in a context with a bundle, unless they would make it invalid.
    pub fn set_managers(&self, name: &Name, managers: &[SocketAddr]) -> Result<(), ContextError> {
        match self.load(name)? {
            Remote::Bundle(bundle) if (1..=MAX_MANAGERS).contains(&managers.len()) => {
                self.store(name, &Bundle { managers: managers.to_vec(), ..bundle })
            }
            Remote::Bundle(_) | Remote::Ssh(_) => Ok(()),
        }
    }

    /// Removes a context.
    pub fn remove(&self, name: &Name) -> Result<(), ContextError> {
        if !self.exists(name) {
            return Err(ContextError::Absent { name: name.clone() });
        }
        let paths = [BUNDLE, SSH].map(|extension| self.path(name, extension));
        for path in paths.into_iter().filter(|path| path.exists()) {
            fs::remove_file(&path).map_err(|source| ContextError::File { path, source })?;
        }
        if self.current()?.as_ref() == Some(name) {
            self.choose(None)?;
        }
        Ok(())
    }

    fn prepare(&self) -> Result<(), ContextError> {
        let dir = self.dir.join("contexts");
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&dir)
            .map_err(|source| ContextError::File { path: dir, source })
    }
}

/// Reads a bundle from a file.
pub fn read(path: &Path) -> Result<Bundle, ContextError> {
    let text = text_file::read(path)
        .map_err(|source| ContextError::File { path: path.to_owned(), source })?;
    Bundle::from_text(&text)
        .map_err(|source| ContextError::Bundle { path: path.to_owned(), source })
}

/// The key and certificate of a user, or a [`Bundle`] that may have them.
pub trait HasCredentials {
    /// Returns them; `None` until the user has signed in.
    fn user_credentials(&self) -> Option<&UserCredentials>;
}

impl HasCredentials for UserCredentials {
    fn user_credentials(&self) -> Option<&UserCredentials> {
        Some(self)
    }
}

impl HasCredentials for Bundle {
    fn user_credentials(&self) -> Option<&UserCredentials> {
        self.credentials.as_deref()
    }
}

impl<T: HasCredentials> HasCredentials for &T {
    fn user_credentials(&self) -> Option<&UserCredentials> {
        T::user_credentials(self)
    }
}

impl<T: HasCredentials> HasCredentials for std::sync::Arc<T> {
    fn user_credentials(&self) -> Option<&UserCredentials> {
        T::user_credentials(self)
    }
}

/// Writes the key, certificate and roots under the file names that Docker's tools expect.
pub fn write_for_docker(dir: &Path, user: &impl HasCredentials) -> Result<(), ContextError> {
    let credentials = user.user_credentials().ok_or_else(|| ContextError::File {
        path: dir.to_owned(),
        source: io::Error::other("the user has no key to write there: sign in first"),
    })?;
    let roots: String = credentials.roots().iter().map(RootCert::to_pem).collect();
    let at = |path: &Path| {
        let path = path.to_owned();
        move |source| ContextError::File { path, source }
    };
    let mut builder = fs::DirBuilder::new();
    builder.recursive(true).mode(0o700);
    builder.create(dir).map_err(at(dir))?;
    for (name, text) in [
        ("ca.pem", roots.as_bytes()),
        ("cert.pem", credentials.chain().to_pem().as_bytes()),
        ("key.pem", credentials.key().to_pem().as_bytes()),
    ] {
        let path = dir.join(name);
        replace(&path, text).map_err(at(&path))?;
    }
    Ok(())
}

/// Replaces a file atomically. Only the owner can read it.
fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let new = path.with_extension("new");
    match fs::remove_file(&new) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        Ok(()) | Err(_) => {}
    }
    let mut file = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&new)?;
    file.write_all(content)?;
    file.sync_all()?;
    fs::rename(new, path)
}

#[cfg(test)]
mod tests {
    use super::bundle::tests::bundle;
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    fn name(text: &str) -> Name {
        text.parse().unwrap()
    }

    #[test]
    fn contexts_are_stored_selected_and_removed_and_private_to_their_owner() {
        let dir = tempfile::tempdir().unwrap();
        let contexts = Contexts::new(dir.path().join("weft"));
        assert_eq!(contexts.names().unwrap(), []);
        assert_eq!(contexts.current().unwrap(), None);
        let bundle = bundle("alice");
        contexts.add(&name("prod"), &bundle).unwrap();
        let path = dir.path().join("weft/contexts/prod.json");
        let mode = fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        let Ok(Remote::Bundle(loaded)) = contexts.load(&name("prod")) else { panic!("no bundle") };
        assert_eq!(loaded.identity.name, name("alice"));
        assert_eq!(loaded.managers, bundle.managers);
        let taken = contexts.add(&name("prod"), &bundle).unwrap_err();
        assert!(taken.to_string().contains("already"), "{taken}");
        let local = contexts.add(&name("local"), &bundle).unwrap_err();
        assert!(local.to_string().contains("reserved"), "{local}");
        let absent = contexts.choose(Some(&name("test"))).unwrap_err();
        assert!(absent.to_string().contains("weft context ls"), "{absent}");
        contexts.choose(Some(&name("prod"))).unwrap();
        assert_eq!(contexts.current().unwrap(), Some(name("prod")));
        assert_eq!(contexts.names().unwrap(), [name("prod")]);
        contexts.remove(&name("prod")).unwrap();
        assert_eq!(contexts.current().unwrap(), None, "it was the chosen one");
        assert!(contexts.load(&name("prod")).is_err());
        assert!(contexts.remove(&name("prod")).is_err());
    }

    #[test]
    fn a_context_forgets_a_removed_manager_but_never_all_of_them() {
        let dir = tempfile::tempdir().unwrap();
        let (contexts, prod) = (Contexts::new(dir.path().join("weft")), name("prod"));
        contexts.add(&prod, &bundle("alice")).unwrap();
        let successor: SocketAddr = "192.0.2.44:2377".parse().unwrap();
        contexts.set_managers(&prod, &[successor]).unwrap();
        contexts.set_managers(&prod, &[]).unwrap();
        let Ok(Remote::Bundle(loaded)) = contexts.load(&prod) else { panic!("no bundle") };
        assert_eq!(loaded.managers, [successor]);
    }

    #[test]
    fn contexts_over_ssh_share_their_names_with_bundles() {
        let dir = tempfile::tempdir().unwrap();
        let contexts = Contexts::new(dir.path().to_owned());
        let ssh = SshContext { destinations: vec!["root@a".parse().unwrap()], cluster: None };
        contexts.store_ssh(&name("prod"), &ssh).unwrap();
        contexts.add(&name("test"), &bundle("alice")).unwrap();
        assert_eq!(contexts.names().unwrap(), [name("prod"), name("test")]);
        assert!(matches!(contexts.load(&name("prod")), Ok(Remote::Ssh(loaded)) if loaded == ssh));
        assert!(contexts.add(&name("prod"), &bundle("alice")).is_err());
        contexts.choose(Some(&name("prod"))).unwrap();
        contexts.remove(&name("prod")).unwrap();
        assert_eq!(contexts.names().unwrap(), [name("test")]);
    }

    #[test]
    fn files_for_docker_have_its_names_and_the_key_is_private() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().join("docker");
        for _ in ["new", "renewed"] {
            let alice = bundle("alice");
            let credentials: &std::sync::Arc<UserCredentials> = alice.credentials.as_ref().unwrap();
            write_for_docker(&dir, &alice).unwrap();
            write_for_docker(&dir, credentials).unwrap();
            write_for_docker(&dir, &**credentials).unwrap();
            assert!(write_for_docker(&dir, &alice.signed_out()).is_err());
        }
        let key = dir.join("key.pem");
        assert_eq!(fs::metadata(&key).unwrap().permissions().mode() & 0o777, 0o600);
        assert!(fs::read_to_string(key).unwrap().contains("PRIVATE KEY"));
        for name in ["ca.pem", "cert.pem"] {
            let text = fs::read_to_string(dir.join(name)).unwrap();
            assert!(text.contains("BEGIN CERTIFICATE"), "{name}");
        }
        assert_eq!(fs::read_dir(dir).unwrap().count(), 3);
    }

    #[test]
    fn a_corrupt_bundle_is_named_in_the_error() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("x.weft");
        fs::write(&path, "{}").unwrap();
        let error = read(&path).unwrap_err();
        assert!(error.to_string().contains("x.weft"), "{error}");
    }
}
