//! Removes artifacts of copying a file from a web page or chat, without changing line and column
//! numbers.

use std::borrow::Cow;

/// Markdown code fence.
const FENCE: &str = "```";

/// No-break space.
const NO_BREAK: char = '\u{a0}';

/// Replaces code fences in the first and last line with empty lines.
pub(super) fn without_fence(text: &str) -> Cow<'_, str> {
    let body = text.trim();
    let Some(inner) = body.strip_prefix(FENCE).and_then(|rest| rest.strip_suffix(FENCE)) else {
        return Cow::Borrowed(text);
    };
    let Some((_, inner)) = inner.split_once('\n') else {
        return Cow::Borrowed(text);
    };
    let before = text.len() - text.trim_start().len();
    let lines = text[..before].matches('\n').count() + 1;
    Cow::Owned("\n".repeat(lines) + inner)
}

/// Replaces the no-break spaces that separate or indent keys and values. Returns the first line with
/// one; `None` if there are none.
pub(super) fn with_spaces(text: &str) -> Option<(usize, String)> {
    let mut first = None;
    let mut out = String::with_capacity(text.len());
    for (number, line) in (1..).zip(text.split_inclusive('\n')) {
        // After other characters, a no-break space is part of a value.
        let mut separates = true;
        for c in line.chars() {
            match c {
                NO_BREAK if separates => {
                    first.get_or_insert(number);
                    out.push(' ');
                }
                c => {
                    separates = matches!(c, ':' | '-') || (separates && c == ' ');
                    out.push(c);
                }
            }
        }
    }
    first.map(|line| (line, out))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fences_become_empty_lines() {
        for (text, expected) in [
            ("```yaml\na: 1\n```\n", "\na: 1\n"),
            ("\n```\na: 1\n```", "\n\na: 1\n"),
            ("a: 1\n", "a: 1\n"),
            ("a: |\n  ```\n  x\n  ```\n", "a: |\n  ```\n  x\n  ```\n"),
            ("```", "```"),
        ] {
            assert_eq!(without_fence(text), expected, "{text}");
        }
    }

    #[test]
    fn only_separating_spaces_are_replaced() {
        let text = "a:\n\u{a0} b:\u{a0}c\u{a0}d\n  -\u{a0}e\n";
        let expected = "a:\n  b: c\u{a0}d\n  - e\n".to_owned();
        assert_eq!(with_spaces(text), Some((2, expected)));
        assert_eq!(with_spaces("a: b\u{a0}c\n"), None);
    }
}
