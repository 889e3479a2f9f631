//! Compiles the regular expression of a search in logs.

use regex::bytes::{Regex, RegexBuilder};
use regex_syntax::ParserBuilder;
use regex_syntax::hir::{Hir, HirKind};
use std::ops::Range;

/// Response header of a manager that applies `grep` and `stack`. An older one ignores them.
pub const SEARCH_HEADER: &str = "weft-log-search";

/// Begins an escape sequence, such as a change of color.
pub const ESCAPE: u8 = 0x1b;
const BELL: u8 = 0x07;

/// Maximum length of a pattern in bytes.
const MAX_BYTES: usize = 1024;
/// Maximum size of a compiled pattern in bytes. `\w` takes about 50 kB.
const MAX_COMPILED_BYTES: usize = 4 << 20;

/// Reasons why a pattern is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidPattern {
    /// It would take too much memory on the nodes.
    #[error("is too large: use at most 1,024 bytes, and smaller counts of repetitions")]
    TooLarge,
    /// It cannot be parsed.
    #[error("is not a regular expression ({0}): put a backslash before a special character")]
    Syntax(String),
}

/// A regular expression that selects lines.
#[derive(Clone, Debug)]
pub struct LogPattern {
    line: Regex,
    /// The same without anchors, which would not match between the headers of stored lines.
    block: Regex,
}

impl LogPattern {
    /// Compiles a pattern; `None` for the empty one, which selects every line.
    pub fn new(text: &str) -> Result<Option<Self>, InvalidPattern> {
        if text.is_empty() {
            return Ok(None);
        }
        if text.len() > MAX_BYTES {
            return Err(InvalidPattern::TooLarge);
        }
        let parsed = ParserBuilder::new().utf8(false).build().parse(text).map_err(|error| {
            // The lines before the last one repeat the pattern.
            let text = error.to_string();
            let reason = text.lines().next_back().unwrap_or_default();
            InvalidPattern::Syntax(reason.trim_start_matches("error: ").to_owned())
        })?;
        let compile = |text: &str| {
            RegexBuilder::new(text)
                .size_limit(MAX_COMPILED_BYTES)
                .build()
                .map_err(|_| InvalidPattern::TooLarge)
        };
        Ok(Some(LogPattern {
            line: compile(text)?,
            block: compile(&without_anchors(&parsed).to_string())?,
        }))
    }

    /// Checks the text of one line, without its escape sequences.
    pub fn is_match(&self, line: &[u8]) -> bool {
        if line.contains(&ESCAPE) {
            self.line.is_match(&without_escapes(line))
        } else {
            self.line.is_match(line)
        }
    }

    /// Searches many lines without an [`ESCAPE`] at once. No line before the result matches; those that
    /// it touches may.
    pub fn candidate(&self, block: &[u8]) -> Option<Range<usize>> {
        self.block.find(block).map(|found| found.range())
    }
}

/// Returns the pattern that finds a text as it is, in any case.
pub fn plain_text(text: &str) -> String {
    ignoring_case(&regex::escape(text))
}

/// Makes a pattern match in any case.
pub fn ignoring_case(pattern: &str) -> String {
    if pattern.is_empty() { String::new() } else { format!("(?i){pattern}") }
}

fn without_escapes(line: &[u8]) -> Vec<u8> {
    let mut text = Vec::with_capacity(line.len());
    let mut parts = line.split(|byte| *byte == ESCAPE);
    text.extend_from_slice(parts.next().unwrap_or_default());
    for part in parts {
        text.extend_from_slice(after_sequence(part));
    }
    text
}

/// Skips the rest of the sequence in what lies between an [`ESCAPE`] and the next one, as the console's
/// `ansi.js` does.
fn after_sequence(part: &[u8]) -> &[u8] {
    let (rest, inner) = match part {
        // A string, such as a link or a title, ends at a bell or with the next sequence.
        [b']' | b'P' | b'X' | b'^' | b'_', rest @ ..] => {
            return rest.splitn(2, |byte| *byte == BELL).nth(1).unwrap_or_default();
        }
        [b'[', rest @ ..] => (rest, b' '..=b'?'),
        _ => (part, b' '..=b'/'),
    };
    let length = rest.iter().take_while(|byte| inner.contains(*byte)).count();
    match &rest[length..] {
        [b'0'..=b'~', text @ ..] => text,
        _ => rest,
    }
}

fn without_anchors(pattern: &Hir) -> Hir {
    match pattern.kind() {
        HirKind::Look(_) => Hir::empty(),
        HirKind::Empty | HirKind::Literal(_) | HirKind::Class(_) => pattern.clone(),
        HirKind::Repetition(repeated) => {
            // Without a group, `(?:a+)?` would be printed as the lazy `a+?`.
            let sub = Box::new(without_anchors(&repeated.sub));
            let group = regex_syntax::hir::Capture { index: 1, name: None, sub };
            Hir::repetition(repeated.with(Hir::capture(group)))
        }
        HirKind::Capture(group) => without_anchors(&group.sub),
        HirKind::Concat(parts) => Hir::concat(parts.iter().map(without_anchors).collect()),
        HirKind::Alternation(parts) => {
            Hir::alternation(parts.iter().map(without_anchors).collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_matching_line_is_a_candidate_between_other_text() {
        for text in ["^a b$", r"\Aa", r"(^|x)a\b", "a(x+)? b", &plain_text("A B")] {
            let pattern = LogPattern::new(text).unwrap().unwrap();
            assert!(pattern.is_match(b"a b"), "{text}");
            assert_eq!(pattern.candidate(b"F a b\nF c").unwrap().start, 2, "{text}");
        }
    }

    #[test]
    fn colors_do_not_hide_a_match() {
        let pattern = LogPattern::new("^ERROR: db$").unwrap().unwrap();
        assert!(pattern.is_match(b"\x1b[1;31mERROR\x1b[0m: db\x1b[K"));
        assert!(!pattern.is_match(b"\x1b[32mno ERROR\x1b[0m: db"));
    }

    #[test]
    fn escape_sequences_are_not_searched() {
        let pattern = LogPattern::new(&plain_text("32")).unwrap().unwrap();
        for (line, matches) in [
            ("\x1b[32mready\x1b[0m", false),
            ("\x1b[38;5;132mready", false),
            ("\x1b]8;;http://host/32\x1b\\link\x1b]8;;\x1b\\", false),
            ("\x1b]0;title 32\x07ready", false),
            ("\x1b[32mport 5432\x1b[0m", true),
            ("3\x1b(B\x1b[m2", true),
            ("\x1b]0;title\x0732", true),
            ("\x1b[1~32\x1b", true),
        ] {
            assert_eq!(pattern.is_match(line.as_bytes()), matches, "{line:?}");
        }
    }

    #[test]
    fn invalid_and_huge_patterns_are_refused() {
        let refusal = |text: &str| LogPattern::new(text).unwrap_err();
        assert_eq!(refusal("a("), InvalidPattern::Syntax("unclosed group".to_owned()));
        assert_eq!(refusal("(a{1000}){1000}"), InvalidPattern::TooLarge);
        assert_eq!(refusal(&"a".repeat(MAX_BYTES + 1)), InvalidPattern::TooLarge);
    }
}
