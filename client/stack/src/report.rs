//! Collects the problems in stack files, so that users see all of them together.

use std::cell::RefCell;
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

/// Collects problems and hints while files are read. After a problem, readers continue with a
/// harmless default value.
#[derive(Debug, Default)]
pub(crate) struct Report {
    problems: RefCell<Vec<Problem>>,
    hints: RefCell<Vec<String>>,
}

impl Report {
    /// Records a problem, which causes the files to be rejected.
    pub(crate) fn reject(&self, place: &Place, text: impl Into<String>) {
        self.add(Problem { place: place.clone(), text: text.into() });
    }

    pub(crate) fn add(&self, problem: Problem) {
        let mut problems = self.problems.borrow_mut();
        if !problems.contains(&problem) {
            problems.push(problem);
        }
    }

    /// Records a setting that is valid but may not behave as intended.
    pub(crate) fn hint(&self, place: &Place, text: impl fmt::Display) {
        self.note(format!("{place}: {text}"));
    }

    /// Records a hint without a location.
    pub(crate) fn note(&self, text: String) {
        let mut hints = self.hints.borrow_mut();
        if !hints.contains(&text) {
            hints.push(text);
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
        let mut problems = self.problems.into_inner();
        if problems.is_empty() {
            return Ok((value, self.hints.into_inner()));
        }
        problems.sort();
        Err(Problems(problems))
    }
}
