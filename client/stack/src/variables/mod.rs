//! Interpolates variables in stack files: `$NAME`, `${NAME:-default}`, `${NAME:?text}`.

mod env_file;
mod env_syntax;
pub(crate) mod marker;
mod secret;
mod secret_file;
mod sops;
mod template;

pub(crate) use env_file::{EnvFile, Format, Lookups};
pub use secret::SecretVariables;
pub use secret_file::SecretFile;
pub use sops::Encryption;
pub(crate) use template::TemplateError;

use crate::limits::Budget;
use crate::variables::template::Keep;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Looks up a variable of the caller's environment.
pub type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Variables that files may refer to.
pub(crate) struct Variables<'a> {
    environment: Lookup<'a>,
    /// Values from env files; the environment takes precedence.
    defaults: BTreeMap<String, String>,
    /// Whether interpolation is disabled.
    verbatim: bool,
    unset: RefCell<BTreeSet<String>>,
    /// The names given to [`Variables::provide`], and whether each has been looked up since.
    provided: BTreeMap<&'static str, Cell<bool>>,
    secrets: Option<&'a SecretVariables>,
    /// The names that have been looked up.
    mentioned: RefCell<BTreeSet<String>>,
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
        Variables {
            environment,
            defaults: BTreeMap::new(),
            verbatim,
            unset: RefCell::default(),
            provided: BTreeMap::new(),
            secrets: None,
            mentioned: RefCell::default(),
        }
    }

    /// Adds secret variables, which are interpolated as markers.
    pub(crate) fn with_secrets(self, secrets: &'a SecretVariables) -> Self {
        Variables { secrets: Some(secrets), ..self }
    }

    pub(crate) fn secrets(&self) -> Option<&'a SecretVariables> {
        self.secrets
    }

    /// Returns the names that have been looked up, and forgets them.
    pub(crate) fn mentioned(&self) -> BTreeSet<String> {
        self.mentioned.take()
    }

    /// Adds the variables of env files. Among them later ones win, but variables that are already
    /// set keep their values.
    pub(crate) fn add_files(&mut self, files: &[EnvFile<'_>]) {
        let mut added: BTreeMap<String, String> = BTreeMap::new();
        for file in files {
            let lookups = Lookups {
                project: &|name| self.defined(name),
                service: &|_| None,
                earlier: &|name| added.get(name).cloned().or_else(|| self.stored(name)),
            };
            if file.has_encrypted_values() {
                file.report.encrypted.borrow_mut().insert(file.name.clone(), file.bytes.clone());
            }
            let read = file.read(Format::Variables, lookups);
            added.extend(read);
        }
        added.append(&mut self.defaults);
        self.defaults = added;
    }

    /// Forgets the variables from env files, except for those that `keep` accepts.
    pub(crate) fn retain(&mut self, keep: impl Fn(&str) -> bool) {
        self.defaults.retain(|name, _| keep(name));
    }

    /// Gives a value to a variable that the user has not set.
    pub(crate) fn provide(&mut self, name: &'static str, value: String) {
        self.defaults.entry(name.to_owned()).or_insert(value);
        self.provided.insert(name, Cell::new(false));
    }

    /// Returns the variables from env files.
    pub(crate) fn defaults(&self) -> &BTreeMap<String, String> {
        &self.defaults
    }

    pub(crate) fn get(&self, name: &str) -> Option<String> {
        if let Some(used) = self.provided.get(name) {
            used.set(true);
        }
        self.mentioned.borrow_mut().insert(name.to_owned());
        self.defined(name).or_else(|| self.stored(name))
    }

    /// Returns the value that a variable has on this machine.
    fn defined(&self, name: &str) -> Option<String> {
        self.secrets
            .and_then(|secrets| secrets.given(name))
            .or_else(|| (self.environment)(name))
            .or_else(|| self.defaults.get(name).cloned())
    }

    fn stored(&self, name: &str) -> Option<String> {
        self.secrets?.fallback(name)
    }

    pub(crate) fn is_verbatim(&self) -> bool {
        self.verbatim
    }

    /// Reports whether a file refers to a provided variable.
    pub(crate) fn is_used(&self, name: &str) -> bool {
        self.provided.get(name).is_some_and(Cell::get)
    }

    /// Interpolates all variables in `text`. The result is incomplete if `budget` runs out.
    ///
    /// # Errors
    /// The errors in `text`.
    pub(crate) fn replace(
        &self,
        text: &str,
        budget: &Budget,
    ) -> Result<String, Vec<TemplateError>> {
        self.replace_with(text, budget, |_| ())
    }

    /// Like [`Variables::replace`], and passes the names of unset variables to `unset`.
    pub(crate) fn replace_with(
        &self,
        text: &str,
        budget: &Budget,
        unset: impl Fn(&String),
    ) -> Result<String, Vec<TemplateError>> {
        if self.verbatim || !text.contains('$') {
            return Ok(text.to_owned());
        }
        let expansion = template::expand(text, &|name| self.get(name), Keep::Nothing, budget);
        expansion.unset.iter().for_each(unset);
        self.unset.borrow_mut().extend(expansion.unset);
        if expansion.errors.is_empty() { Ok(expansion.text) } else { Err(expansion.errors) }
    }

    /// Returns the names of unset variables that were replaced by an empty string, and forgets them.
    pub(crate) fn unset(&self) -> Vec<String> {
        self.unset.take().into_iter().collect()
    }
}
