//! Replaces variables in the values of stack files: `$NAME`, `${NAME:-default}`, `${NAME:?text}`.

mod env_file;
mod template;

pub(crate) use env_file::{entries, raw_entries};
pub(crate) use template::Fault;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Looks up a variable of the caller's environment.
pub type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Variables that files may refer to.
pub(crate) struct Variables<'a> {
    environment: Lookup<'a>,
    /// From the file `.env`; the environment comes first.
    defaults: BTreeMap<String, String>,
    /// Values stay as they are written.
    verbatim: bool,
    unset: RefCell<BTreeSet<String>>,
}

impl fmt::Debug for Variables<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Values may be passwords.
        let names: Vec<&String> = self.defaults.keys().collect();
        f.debug_struct("Variables").field("names", &names).finish()
    }
}

impl<'a> Variables<'a> {
    pub(crate) fn new(environment: Lookup<'a>, verbatim: bool) -> Self {
        Variables { environment, defaults: BTreeMap::new(), verbatim, unset: RefCell::default() }
    }

    /// Adds the variables of a file `.env`, which may refer to earlier ones.
    ///
    /// # Errors
    /// Line number, and what is wrong there.
    pub(crate) fn add_file(&mut self, text: &str) -> Result<(), (usize, String)> {
        for entry in env_file::entries(text)? {
            if let Some(value) = entry.value(|name| self.get(name)) {
                self.defaults.insert(entry.name, value);
            }
        }
        Ok(())
    }

    /// Variables of the files.
    pub(crate) fn defaults(&self) -> &BTreeMap<String, String> {
        &self.defaults
    }

    pub(crate) fn get(&self, name: &str) -> Option<String> {
        (self.environment)(name).or_else(|| self.defaults.get(name).cloned())
    }

    /// Looks up a variable of which the value is wanted, and remembers it if there is none.
    fn wanted(&self, name: &str) -> String {
        self.get(name).unwrap_or_else(|| {
            self.unset.borrow_mut().insert(name.to_owned());
            String::new()
        })
    }

    /// Replaces all variables in `text`.
    ///
    /// # Errors
    /// Every fault in it.
    pub(crate) fn replace(&self, text: &str) -> Result<String, Vec<Fault>> {
        if self.verbatim || !text.contains('$') {
            return Ok(text.to_owned());
        }
        template::replace(text, self)
    }

    /// Names of variables that were replaced by nothing, as they have no value.
    pub(crate) fn unset(&self) -> Vec<String> {
        self.unset.borrow().iter().cloned().collect()
    }
}
