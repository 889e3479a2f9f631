//! Collects the problems in stack files, so that users see all of them together.

use crate::limits::{Budget, Size};
use crate::variables::marker;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// A location in a stack file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// Name of the file, as the user gave it.
    pub file: Arc<str>,
    /// Line, from 1.
    pub line: usize,
    /// Column in characters, from 1.
    pub column: usize,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.file, self.line, self.column)
    }
}

/// An error at a location, with a suggested fix.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[error("{place}: {text}")]
pub struct Problem {
    /// Location of the problem.
    pub place: Place,
    /// What is wrong, and what to do.
    pub text: String,
}

/// All problems of the files, in their order; never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problems(pub Vec<Problem>);

impl fmt::Display for Problems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines: Vec<String> = self.0.iter().map(Problem::to_string).collect();
        f.write_str(&lines.join("\n"))
    }
}

impl std::error::Error for Problems {}

/// Names of unset variables, by the place of the value that refers to them. In an env file, it is
/// the name of that line instead: what looks like a variable there may be part of a password.
pub(crate) type Unset = BTreeMap<Place, BTreeSet<String>>;

/// Collects problems and hints while files are read. After a problem, readers continue with a
/// harmless default value.
#[derive(Debug, Default)]
pub(crate) struct Report {
    problems: RefCell<BTreeSet<Problem>>,
    hints: RefCell<Vec<String>>,
    /// Hints for stacks that `docker stack` may have deployed.
    migration_hints: RefCell<Vec<String>>,
    /// The same hints, to find repetitions.
    noted: RefCell<BTreeSet<String>>,
    /// Variables that services list without a value, each with its first place.
    without_value: RefCell<BTreeMap<String, Place>>,
    /// The values that lack something because a variable is not set.
    pub(crate) unset: RefCell<Unset>,
    /// The secret variables to which the `env_file` at a place gives a plain value.
    pub(crate) plain_secrets: RefCell<BTreeMap<String, Place>>,
    /// The contents of the encrypted files that were read for interpolation, by their names.
    pub(crate) encrypted: RefCell<BTreeMap<Arc<str>, Vec<u8>>>,
    /// What the files have expanded to so far.
    pub(crate) budget: Budget,
    /// Whether it has been reported that the budget is spent.
    too_large: Cell<bool>,
}

impl Report {
    /// Records a problem, which causes the files to be rejected.
    pub(crate) fn reject(&self, place: &Place, text: impl Into<String>) {
        self.add(Problem { place: place.clone(), text: text.into() });
    }

    pub(crate) fn add(&self, problem: Problem) {
        let text = marker::shown(&problem.text);
        self.problems.borrow_mut().insert(Problem { text, ..problem });
    }

    /// Takes `size` from the budget, and reports whether reading may go on. Only the first excess is
    /// recorded as a problem.
    pub(crate) fn afford(&self, place: &Place, size: Size) -> bool {
        let Err(excess) = self.budget.spend(size) else {
            return true;
        };
        if !self.too_large.replace(true) {
            self.reject(place, excess.to_string());
        }
        false
    }

    /// Records a setting that is valid but may not behave as intended.
    pub(crate) fn hint(&self, place: &Place, text: impl fmt::Display) {
        self.note(format!("{place}: {text}"));
    }

    /// Records a value that `docker stack` reads differently.
    pub(crate) fn migration_hint(&self, place: &Place, text: impl fmt::Display) {
        let text = marker::shown(&format!("{place}: {text}"));
        if self.noted.borrow_mut().insert(text.clone()) {
            self.migration_hints.borrow_mut().push(text);
        }
    }

    pub(crate) fn take_migration_hints(&self) -> Vec<String> {
        self.migration_hints.take()
    }

    /// Records that a value refers to an unset variable.
    pub(crate) fn lacks(&self, place: &Place, variable: &str) {
        self.unset.borrow_mut().entry(place.clone()).or_default().insert(variable.to_owned());
    }

    /// Records a variable that a service does not get. Some files list hundreds of optional ones, so all
    /// share one hint.
    pub(crate) fn without_value(&self, place: &Place, variable: &str) {
        self.without_value.borrow_mut().entry(variable.to_owned()).or_insert_with(|| place.clone());
    }

    fn hint_at_missing_values(&self) {
        const NAMED: usize = 8;
        let all = self.without_value.take();
        let Some(place) = all.values().min() else { return };
        let mut names = Vec::from_iter(all.keys().take(NAMED).map(String::as_str)).join(", ");
        if all.len() > NAMED {
            names = format!("{names} and {} more", all.len() - NAMED);
        }
        let rest = match all.len() {
            1 => "has no value here, so it is not set in the service",
            _ => "have no values here, so they are not set in the services",
        };
        self.hint(place, format!("{names} {rest}"));
    }

    /// Records that an encrypted env file was read without its values.
    pub(crate) fn not_decrypted(&self, file: &str) {
        self.note(format!(
            "{file} was not decrypted, so changes to its encrypted values are not deployed, and the \
             stored values are kept: to deploy those of the file, add --secret-env-file {file}"
        ));
    }

    /// Records a hint without a location.
    pub(crate) fn note(&self, text: String) {
        let text = marker::shown(&text);
        if self.noted.borrow_mut().insert(text.clone()) {
            self.hints.borrow_mut().push(text);
        }
    }

    /// Reports whether no problem has been recorded.
    pub(crate) fn is_clean(&self) -> bool {
        self.problems.borrow().is_empty()
    }

    /// Returns `value` with all hints.
    ///
    /// # Errors
    /// There were problems.
    pub(crate) fn finish<T>(self, value: T) -> Result<(T, Vec<String>), Problems> {
        self.hint_at_missing_values();
        let problems = self.problems.into_inner();
        if problems.is_empty() {
            return Ok((value, self.hints.into_inner()));
        }
        Err(Problems(problems.into_iter().collect()))
    }
}
