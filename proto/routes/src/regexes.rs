//! Compiles the regular expressions of labels, within limits on their size.

use crate::normalize;
use crate::route::HostPattern;
use regex::bytes::{Regex, RegexBuilder};
use regex_syntax::ParserBuilder;
use regex_syntax::hir::Look;
use regex_syntax::hir::literal::{ExtractKind, Extractor};
use std::cmp::Ordering;
use std::collections::BTreeSet;

/// Maximum length of an expression, in bytes.
const MAX_LENGTH: usize = 1024;
/// Maximum size of a compiled expression, and of the cache of each thread that uses it, in bytes.
const MAX_SIZE: usize = 256 * 1024;

/// A regular expression. As in Go, classes such as `\w` contain only ASCII characters.
#[derive(Clone, Debug)]
pub struct Expression(pub(crate) Regex);

impl Expression {
    /// Compiles an expression. The error states what is expected.
    pub(crate) fn new(text: &str) -> Result<Self, String> {
        if text.len() > MAX_LENGTH {
            return Err(format!("expected a regular expression of at most {MAX_LENGTH} bytes"));
        }
        let mut builder = RegexBuilder::new(text);
        builder.unicode(false).size_limit(MAX_SIZE).dfa_size_limit(MAX_SIZE);
        builder.build().map(Self).map_err(|error| {
            // The lines before the last one repeat the expression.
            let error = error.to_string();
            let why = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
            format!("expected a regular expression: {why}")
        })
    }

    /// Returns its source.
    pub fn text(&self) -> &str {
        self.0.as_str()
    }

    /// Checks whether it matches anywhere in a text.
    pub fn is_match(&self, text: impl AsRef<[u8]>) -> bool {
        self.0.is_match(text.as_ref())
    }

    /// Returns the first match.
    pub fn find<'t>(&self, text: &'t [u8]) -> Option<&'t [u8]> {
        self.0.find(text).map(|found| found.as_bytes())
    }

    /// Returns patterns that include every host name that it matches, by which it can be indexed.
    /// Exact names are complete: it matches those and no others.
    pub(crate) fn hosts(&self) -> Option<Vec<HostPattern>> {
        let tree =
            ParserBuilder::new().unicode(false).utf8(false).build().parse(self.text()).ok()?;
        let starts = tree.properties().look_set_prefix().contains(Look::Start);
        let ends = tree.properties().look_set_suffix().contains(Look::End);
        let literals = |kind| Extractor::new().kind(kind).extract(&tree);
        let patterns = |kind, pattern: &dyn Fn(&str) -> Option<HostPattern>| {
            let found = literals(kind);
            let texts = found.literals()?.iter().map(|one| String::from_utf8_lossy(one.as_bytes()));
            let all = texts.map(|text| pattern(&text.to_ascii_lowercase()));
            let all: BTreeSet<HostPattern> = all.collect::<Option<_>>()?;
            (!all.is_empty()).then(|| all.into_iter().collect::<Vec<_>>())
        };
        let is_name =
            |text: &str| !text.is_empty() && normalize::host(text).is_ok_and(|name| name == text);
        let exact = |text: &str| {
            (is_name(text) && self.is_match(text)).then(|| HostPattern::Exact(text.to_owned()))
        };
        let suffix = |text: &str| {
            let (_, name) = text.split_once('.')?;
            is_name(name).then(|| HostPattern::Suffix(format!(".{name}")))
        };
        let prefix = |text: &str| {
            let (name, _) = text.rsplit_once('.')?;
            is_name(name).then(|| HostPattern::Prefix(format!("{name}.")))
        };
        let is_finite = starts && ends && literals(ExtractKind::Prefix).is_exact();
        (is_finite.then(|| patterns(ExtractKind::Prefix, &exact)).flatten())
            .or_else(|| ends.then(|| patterns(ExtractKind::Suffix, &suffix))?)
            .or_else(|| starts.then(|| patterns(ExtractKind::Prefix, &prefix))?)
    }
}

impl PartialEq for Expression {
    fn eq(&self, other: &Self) -> bool {
        self.text() == other.text()
    }
}

impl Eq for Expression {}

impl PartialOrd for Expression {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Expression {
    fn cmp(&self, other: &Self) -> Ordering {
        self.text().cmp(other.text())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::host;

    #[test]
    fn an_expression_is_indexed_by_its_anchored_ends() {
        let cases: &[(&str, &[&str])] = &[
            (r"^(www\.)?a\.test$", &["a.test", "www.a.test"]),
            (r"^[a-z]+\.a\.test$", &["*.a.test"]),
            (r"^pr-\d+-app\.(a|b)\.test$", &["*.a.test", "*.b.test"]),
            (r"a\.test$", &["*.test"]),
            (r"^shop\.[a-z]+", &["shop.*"]),
            (r"^a\.test$|b", &[]),
            (r"a\.test", &[]),
            ("^[a-z]+$", &[]),
        ];
        for (text, expected) in cases {
            let expected: Vec<_> = expected.iter().map(|text| host(text)).collect();
            assert_eq!(Expression::new(text).unwrap().hosts().unwrap_or_default(), expected);
        }
    }

    #[test]
    fn an_expression_has_limits() {
        assert!(Expression::new("((a{100}){100}){100}").unwrap_err().contains("size limit"));
        assert!(Expression::new(&"a".repeat(1025)).unwrap_err().contains("1024 bytes"));
    }
}
