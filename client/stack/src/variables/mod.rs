//! Interpolates variables in stack files: `$NAME`, `${NAME:-default}`, `${NAME:?text}`.

mod env_file;
mod template;

pub(crate) use env_file::{entries, raw_entries};
pub(crate) use template::TemplateError;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Looks up a variable of the caller's environment.
pub type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Variables that files may refer to.
pub(crate) struct Variables<'a> {
    environment: Lookup<'a>,
    /// Values from `.env`; the environment takes precedence.
    defaults: BTreeMap<String, String>,
    /// Whether interpolation is disabled.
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

    /// Adds the variables of a `.env` file, which may refer to earlier ones.
    ///
    /// # Errors
    /// The line number and a description.
    pub(crate) fn add_file(&mut self, text: &str) -> Result<(), (usize, String)> {
        for entry in env_file::entries(text)? {
            if let Some(value) = entry.value(|name| self.get(name)) {
                self.defaults.insert(entry.name, value);
            }
        }
        Ok(())
    }

    /// Returns the variables from env files.
    pub(crate) fn defaults(&self) -> &BTreeMap<String, String> {
        &self.defaults
    }

    pub(crate) fn get(&self, name: &str) -> Option<String> {
        (self.environment)(name).or_else(|| self.defaults.get(name).cloned())
    }

    /// Looks up a variable whose value is used, and records it if it is unset.
    fn wanted(&self, name: &str) -> String {
        self.get(name).unwrap_or_else(|| {
            self.unset.borrow_mut().insert(name.to_owned());
            String::new()
        })
    }

    /// Interpolates all variables in `text`.
    ///
    /// # Errors
    /// Every error in `text`.
    pub(crate) fn replace(&self, text: &str) -> Result<String, Vec<TemplateError>> {
        if self.verbatim || !text.contains('$') {
            return Ok(text.to_owned());
        }
        template::replace(text, self)
    }

    /// Returns the names of unset variables, which were replaced by an empty string.
    pub(crate) fn unset(&self) -> Vec<String> {
        self.unset.borrow().iter().cloned().collect()
    }
}
