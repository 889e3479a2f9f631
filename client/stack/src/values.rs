//! Looks up variables for services, secrets and configs: in the caller's environment, then in the
//! file `.env` of the project whose file asks.

use crate::Sources;
use crate::report::Place;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::{fmt, io};

/// Variables of files `.env`, by the names of the stack files that may refer to them.
pub(crate) type Defaults = BTreeMap<Arc<str>, Arc<BTreeMap<String, String>>>;

/// What services may take from the machine of their reader.
#[derive(Clone, Copy)]
pub(crate) struct Values<'a> {
    pub(crate) sources: Sources<'a>,
    pub(crate) defaults: &'a Defaults,
}

impl fmt::Debug for Values<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Values may be passwords.
        f.debug_struct("Values").finish_non_exhaustive()
    }
}

impl Values<'_> {
    /// Value of a variable that is asked for at `place`.
    pub(crate) fn get(&self, place: &Place, name: &str) -> Option<String> {
        (self.sources.environment)(name)
            .or_else(|| self.defaults.get(&place.file)?.get(name).cloned())
    }

    /// Reads a file of this machine.
    pub(crate) fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        (self.sources.read)(Path::new(path))
    }
}
