//! Holds the secret variables of a command: those that its options give, and those that the stack has
//! stored.

use crate::report::{Problems, Report};
use crate::variables::secret_file::{Assignment, SecretFile};
use crate::variables::{Lookup, marker};
use std::collections::{BTreeMap, BTreeSet};
use weft_proto::label::KnownLabel;
use weft_proto::object::Data;
use weft_proto::spec::{SecretOrConfigSpec, stack_of};

/// The variables that tell how to read the stack files.
const SETTINGS: [&str; 6] = [
    "COMPOSE_DISABLE_ENV_FILE",
    "COMPOSE_ENV_FILES",
    "COMPOSE_FILE",
    "COMPOSE_PATH_SEPARATOR",
    "COMPOSE_PROFILES",
    "COMPOSE_PROJECT_NAME",
];

/// The secret variables that stack files may refer to.
#[derive(Clone, Debug, Default)]
pub struct SecretVariables {
    given: BTreeMap<String, Given>,
    /// The variables that were given one by one, which no file overrides.
    named: BTreeSet<String>,
    files: Vec<GivenFile>,
    /// The names of the secrets that hold the stack's variables, by the names of those.
    stored: BTreeMap<String, String>,
    /// The names of all secrets in the cluster.
    taken: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Given {
    Secret(Data),
    /// It may have the markers of other variables.
    Plain(String),
}

/// What is kept of a secret env file, for the services that have it as their `env_file`.
#[derive(Clone, Debug)]
pub(crate) struct GivenFile {
    /// Its content on disk, which identifies it under any path.
    bytes: Data,
    /// Its variables, in their order.
    pub(crate) names: Vec<String>,
    /// Those to which a later file has given another value.
    pub(crate) overridden: BTreeSet<String>,
}

/// Checks whether the value of a variable is needed on this machine, so that it stays plain.
pub(super) fn is_setting(name: &str) -> bool {
    SETTINGS.contains(&name)
}

impl Given {
    /// An empty value stays plain, so that `${NAME:-default}` keeps its meaning.
    fn new(name: &str, value: String, is_secret: bool) -> Given {
        if is_secret && !value.is_empty() && !is_setting(name) {
            Given::Secret(Data::new(value.into_bytes()))
        } else {
            Given::Plain(value)
        }
    }
}

impl SecretVariables {
    /// Adds a variable, which wins over those of files. Call it before [`SecretVariables::add_file`].
    pub fn add(&mut self, name: &str, value: String) {
        self.given.insert(name.to_owned(), Given::new(name, value, true));
        self.named.insert(name.to_owned());
    }

    /// Adds a variable without its value, for files that are only checked and never deployed.
    pub fn add_unknown(&mut self, name: &str) {
        if !is_setting(name) {
            self.add(name, "unknown".to_owned());
        }
    }

    /// Adds the variables of a file; later files win. Its values may refer to the variables so far, and
    /// to those of `environment`.
    ///
    /// # Errors
    /// The problems of the file, which quote nothing but the names of its variables.
    pub fn add_file(
        &mut self,
        file: SecretFile<'_>,
        environment: Lookup<'_>,
    ) -> Result<(), Problems> {
        let report = Report::default();
        let mut names = Vec::new();
        for assignment in file.assignments(&report) {
            let Assignment { name, is_secret, .. } = &assignment;
            names.push(name.clone());
            let lookup = |other: &str| {
                let given = self.given(other);
                let given = if *is_secret { given.and_then(|it| self.fill(&it)) } else { given };
                given.or_else(|| environment(other))
            };
            let value = assignment.expand(&lookup, &report);
            let Some(value) = value.filter(|_| !self.named.contains(name)) else { continue };
            let given = Given::new(name, value, *is_secret);
            if self.given.get(name).is_some_and(|earlier| *earlier != given) {
                for earlier in &mut self.files {
                    earlier.overridden.insert(name.clone());
                }
            }
            self.given.insert(name.clone(), given);
        }
        let bytes = Data::new(file.bytes.to_vec());
        self.files.push(GivenFile { bytes, names, overridden: BTreeSet::new() });
        report.finish(()).map(drop)
    }

    /// Adds a secret of the cluster, which may be a variable that `stack` has stored.
    pub fn add_existing(&mut self, stack: &str, secret: &SecretOrConfigSpec) {
        self.taken.insert(secret.name.to_string());
        if stack_of(&secret.labels) == Some(stack)
            && let Some(name) = secret.labels.get(KnownLabel::Variable.key())
        {
            self.stored.insert(name.clone(), secret.name.to_string());
        }
    }

    /// Checks whether no option has given any, and the stack has stored none.
    pub(crate) fn is_empty(&self) -> bool {
        self.given.is_empty() && self.stored.is_empty()
    }

    /// Returns what files get for a variable of the options, which wins over all other sources.
    pub(crate) fn given(&self, name: &str) -> Option<String> {
        Some(match self.given.get(name)? {
            Given::Secret(_) => marker::of(name),
            Given::Plain(text) => text.clone(),
        })
    }

    /// Returns what files get for a stored variable that has no value elsewhere.
    pub(crate) fn fallback(&self, name: &str) -> Option<String> {
        self.stored.contains_key(name).then(|| marker::of(name))
    }

    /// Returns the value that an option has given to a secret variable.
    pub(crate) fn value(&self, name: &str) -> Option<&Data> {
        match self.given.get(name)? {
            Given::Secret(data) => Some(data),
            Given::Plain(_) => None,
        }
    }

    /// Puts the values in place of the markers of a text; `None` if one of them was not given.
    pub(crate) fn fill(&self, text: &str) -> Option<String> {
        let value = |name: &str| {
            let bytes = self.value(name).map(Data::bytes).unwrap_or_default();
            String::from_utf8_lossy(bytes).into_owned()
        };
        let has_all = marker::names(text).all(|name| self.value(name).is_some());
        has_all.then(|| marker::replace(text, value))
    }

    pub(crate) fn stored(&self) -> &BTreeMap<String, String> {
        &self.stored
    }

    /// Checks whether a variable is secret by an option, or has been stored.
    pub(crate) fn is_secret(&self, name: &str) -> bool {
        self.value(name).is_some() || self.stored.contains_key(name)
    }

    /// Checks whether the cluster has a secret of this name, in which case makes no difference.
    pub(crate) fn is_taken(&self, secret: &str) -> bool {
        self.taken.iter().any(|taken| taken.eq_ignore_ascii_case(secret))
    }

    /// Finds the secret env file that has this content.
    pub(crate) fn file(&self, bytes: &[u8]) -> Option<&GivenFile> {
        self.files.iter().rev().find(|file| file.bytes.bytes() == bytes)
    }
}
