//! Defines diagnostic findings, as reported by `weft doctor` and `weft explain`.

use crate::named_enum::named_enum;
use serde::Serialize;

named_enum! {
    /// Severity of a finding.
    Grade {
        /// The check passed.
        Ok = "ok",
        /// Works now but may fail soon, or could not be checked.
        Warning = "warning",
        /// A fault that breaks something.
        Problem = "problem",
    }
}

/// Result of one check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// Name of the check: a stable, machine-readable word.
    pub about: String,
    /// Severity.
    pub grade: Grade,
    /// Description of the result, one sentence.
    pub says: String,
    /// Suggested fix; empty if none is needed.
    pub remedy: String,
}

impl Finding {
    /// A passed check.
    pub fn ok(about: &str, says: impl Into<String>) -> Self {
        Self::new(about, Grade::Ok, says, "")
    }

    /// A warning.
    pub fn warning(about: &str, says: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self::new(about, Grade::Warning, says, remedy)
    }

    /// A problem.
    pub fn problem(about: &str, says: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self::new(about, Grade::Problem, says, remedy)
    }

    fn new(about: &str, grade: Grade, says: impl Into<String>, remedy: impl Into<String>) -> Self {
        Finding { about: about.to_owned(), grade, says: says.into(), remedy: remedy.into() }
    }
}

/// All findings, dependencies first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Findings(pub Vec<Finding>);

impl Findings {
    /// The root cause: the first problem, since it may have caused the later ones.
    pub fn broken(&self) -> Option<&Finding> {
        self.0.iter().find(|found| found.grade == Grade::Problem)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_problem_is_the_root_cause() {
        let mut verdict = Findings(vec![
            Finding::ok("a", ""),
            Finding::warning("b", "", ""),
            Finding::problem("c", "", ""),
            Finding::problem("d", "", ""),
        ]);
        assert_eq!(verdict.broken().unwrap().about, "c");
        verdict.0.truncate(2);
        assert_eq!(verdict.broken(), None);
    }
}
