//! Replaces the matches of regular expressions in middlewares, within limits on the work.

use crate::regexes::Expression;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;

/// Maximum length of a replacement, in bytes.
const MAX_LENGTH: usize = 1024;
/// Maximum number of different expressions in the middlewares of one service.
const MAX_PATTERNS: usize = 100;
/// Maximum number of `$` in a replacement. Each may repeat the whole input.
const MAX_GROUPS: usize = 32;
/// Maximum number of matches that are replaced in one text. Each search may read the whole text.
const MAX_MATCHES: usize = 256;
/// Maximum length of the result of a substitution, in bytes: the limit for the head of a request.
const MAX_RESULT: usize = 64 * 1024;

/// Replaces all matches of a regular expression. `$1`, `${1}` and `${name}` stand for its groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Substitution {
    pattern: Expression,
    replacement: String,
}

/// A substitution has too many matches, or its result is too long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the result of a substitution is too long")]
pub struct TooLong;

impl Substitution {
    pub(crate) fn new(pattern: Expression, replacement: &str) -> Result<Self, String> {
        if replacement.len() > MAX_LENGTH || replacement.matches('$').count() > MAX_GROUPS {
            return Err(format!("expected at most {MAX_LENGTH} bytes and {MAX_GROUPS} groups"));
        }
        Ok(Self { pattern, replacement: replacement.to_owned() })
    }

    /// Returns the changed text; `None` if the expression does not match.
    ///
    /// # Errors
    /// The result would be too long.
    pub fn apply(&self, text: &[u8]) -> Result<Option<Vec<u8>>, TooLong> {
        let mut result = Vec::new();
        let mut copied = None;
        for (count, groups) in self.pattern.0.captures_iter(text).enumerate() {
            let whole = groups.get_match();
            result.extend(text.get(copied.unwrap_or(0)..whole.start()).unwrap_or_default());
            groups.expand(self.replacement.as_bytes(), &mut result);
            if count >= MAX_MATCHES || result.len() > MAX_RESULT {
                return Err(TooLong);
            }
            copied = Some(whole.end());
        }
        Ok(copied.map(|copied| {
            result.extend(text.get(copied..).unwrap_or_default());
            result
        }))
    }
}

impl fmt::Display for Substitution {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} to {}", self.pattern.text(), self.replacement)
    }
}

/// The expressions of one service. Each is compiled once, however many routers use it.
#[derive(Debug, Default)]
pub(crate) struct Expressions(RefCell<BTreeMap<String, Result<Expression, String>>>);

impl Expressions {
    /// Parses an expression. The error states what is expected.
    pub(crate) fn parse(&self, text: &str) -> Result<Expression, String> {
        let mut known = self.0.borrow_mut();
        if known.len() >= MAX_PATTERNS && !known.contains_key(text) {
            return Err(format!("expected at most {MAX_PATTERNS} regular expressions per service"));
        }
        known.entry(text.to_owned()).or_insert_with(|| Expression::new(text)).clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replaced(regex: &str, replacement: &str, text: &str) -> Result<Option<String>, TooLong> {
        let change = Substitution::new(Expression::new(regex).unwrap(), replacement).unwrap();
        Ok(change.apply(text.as_bytes())?.map(|text| String::from_utf8(text).unwrap()))
    }

    #[test]
    fn groups_are_expanded_as_in_go() {
        for (regex, replacement, text, expected) in [
            (r"^/a/(\d+)", "/b/$1", "/a/12/c", Some("/b/12/c")),
            (r"^\/a\/(.*)", "/${1}x", "/a/b", Some("/bx")),
            // The name of a group is as long as possible.
            ("^/a/(.*)", "/$1x", "/a/b", Some("/")),
            ("^/(?P<rest>.*)", "/$$/${rest}", "/a", Some("/$/a")),
            ("(.*)", "<$1>", "ab", Some("<ab>")),
            ("a", "b", "/a/a", Some("/b/b")),
            ("^/x", "/y", "/a", None),
        ] {
            let expected = Ok(expected.map(str::to_owned));
            assert_eq!(replaced(regex, replacement, text), expected, "{regex}");
        }
    }

    #[test]
    fn neither_an_expression_nor_a_request_causes_unlimited_work() {
        assert!(Expression::new("((a{100}){100}){100}").unwrap_err().contains("size limit"));
        assert!(Expression::new(&"a".repeat(1025)).unwrap_err().contains("1024 bytes"));
        assert!(Expression::new("(a").unwrap_err().ends_with("unclosed group"));
        assert_eq!(replaced("a", "", &"a".repeat(257)), Err(TooLong));
        assert_eq!(replaced(".+", "$0$0", &"a".repeat(40_000)), Err(TooLong));
        let patterns = Expressions::default();
        assert_eq!((0..200).filter(|n| patterns.parse(&n.to_string()).is_ok()).count(), 100);
        assert!(patterns.parse("0").is_ok());
    }
}
