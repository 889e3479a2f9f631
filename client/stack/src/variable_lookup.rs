//! Looks up variables for services, secrets and configs: first among the secret ones of the command,
//! then in the caller's environment, in the `.env` file of the project that refers to them, and among
//! those that the stack has stored.

use crate::report::Place;
use crate::{SecretVariables, Sources};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::{fmt, io};

/// Variables from `.env` files, by the name of the stack file that can refer to them.
pub(crate) type Defaults = BTreeMap<Arc<str>, Arc<BTreeMap<String, String>>>;

/// Access to the caller's variables and files.
#[derive(Clone, Copy)]
pub(crate) struct Values<'a> {
    pub(crate) sources: Sources<'a>,
    pub(crate) defaults: &'a Defaults,
    pub(crate) secrets: &'a SecretVariables,
}

impl fmt::Debug for Values<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Values may be passwords.
        f.debug_struct("Values").finish_non_exhaustive()
    }
}

impl Values<'_> {
    /// Returns the value of a variable that is referenced at `place`.
    pub(crate) fn get(&self, place: &Place, name: &str) -> Option<String> {
        self.secrets
            .given(name)
            .or_else(|| (self.sources.environment)(name))
            .or_else(|| self.defaults.get(&place.file)?.get(name).cloned())
            .or_else(|| self.secrets.fallback(name))
    }

    /// Reads a local file.
    pub(crate) fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        (self.sources.read)(Path::new(path))
    }
}
