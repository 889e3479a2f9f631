//! Defines the validation error of conversions: the path of the invalid field and the problem.

use std::fmt;

/// An invalid field of a message, with an explanation for users.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConvertError {
    path: String,
    problem: String,
}

impl ConvertError {
    /// A problem without a field; callers add the path with [`ConvertError::within`].
    pub fn new(problem: impl Into<String>) -> Self {
        ConvertError { path: String::new(), problem: problem.into() }
    }

    /// A problem with `field`.
    pub fn at(field: &str, problem: impl Into<String>) -> Self {
        ConvertError::new(problem).within(field)
    }

    /// Prepends a field to the path: `published` within `ports[0]` is `ports[0].published`.
    #[must_use]
    pub fn within(mut self, outer: &str) -> Self {
        self.path =
            if self.path.is_empty() { outer.to_owned() } else { format!("{outer}.{}", self.path) };
        self
    }

    /// Path of the field, from the outermost message: `service.ports[0].published`.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// The problem, with a suggested fix if there is one.
    pub fn problem(&self) -> &str {
        &self.problem
    }
}

impl fmt::Display for ConvertError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.path.is_empty() {
            f.write_str(&self.problem)
        } else {
            write!(f, "{}: {}", self.path, self.problem)
        }
    }
}

impl std::error::Error for ConvertError {}
