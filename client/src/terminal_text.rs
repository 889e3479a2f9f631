//! Keeps other people's text from controlling a terminal. Labels, the output of health checks and
//! the errors of registries may contain escape sequences, which can clear or forge the screen.
//! Commands are quoted, so that their arguments cannot be mistaken either.

use std::borrow::Cow;
use std::io::{self, IsTerminal};
pub use weft_proto::plain_text::{is_control, one_line};

/// Spells out control characters other than newlines and tabs, as in `\u001b`. This is JSON's
/// notation, so JSON keeps its value.
pub fn escaped(text: &str) -> Cow<'_, str> {
    let is_escaped = |c: char| is_control(c) && !matches!(c, '\n' | '\t');
    if !text.contains(is_escaped) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        if is_escaped(c) {
            shown.push_str(&format!("\\u{:04x}", u32::from(c)));
        } else {
            shown.push(c);
        }
    }
    Cow::Owned(shown)
}

/// As [`escaped`], and indents all lines after the first, so that none passes for another message.
pub fn message(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    let mut has_begun = false;
    for line in escaped(text).split_inclusive('\n') {
        if has_begun && !line.starts_with([' ', '\n']) {
            shown.push_str("  ");
        }
        has_begun |= line != "\n";
        shown.push_str(line);
    }
    shown
}

/// Prepares output for standard output. Programs that read it from a pipe get the exact text.
pub fn for_stdout(text: &str) -> Cow<'_, str> {
    if io::stdout().is_terminal() { escaped(text) } else { Cow::Borrowed(text) }
}

/// Prepares a message for standard error. It is escaped in a pipe too: it is meant for people, and
/// the log viewers of CI systems act on escape sequences as well.
pub fn for_stderr(text: &str) -> Cow<'_, str> {
    if io::stderr().is_terminal() { Cow::Owned(message(text)) } else { escaped(text) }
}

/// Formats a command line, with shell quoting.
pub fn command_line(words: &[String]) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:=,@%+".contains(c);
    let quoted = |word: &String| {
        if !word.is_empty() && word.chars().all(is_plain) {
            word.clone()
        } else {
            format!("'{}'", word.replace('\'', "'\\''"))
        }
    };
    words.iter().map(quoted).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_control_character_is_left() {
        let bidi =
            "\u{61c}\u{200e}\u{200f}\u{202a}\u{202b}\u{202c}\u{202d}\u{202e}\u{2066}\u{2069}";
        for c in ('\0'..' ').chain('\x7f'..='\u{9f}').chain(bidi.chars()) {
            let text = format!("a{c}b");
            assert_eq!(one_line(&text), "a b");
            assert_eq!(escaped(&text).contains(c), matches!(c, '\n' | '\t'), "{c:?}");
        }
        assert_eq!(escaped("\x1b[2J\r\u{9b}\u{202e}"), r"\u001b[2J\u000d\u009b\u202e");
    }

    #[test]
    fn text_in_any_script_is_unchanged() {
        let text = "größe 東京 שלום 👩\u{200d}💻 C:\\u001b";
        assert_eq!([one_line(text), escaped(text).into_owned(), message(text)], [text; 3]);
    }

    #[test]
    fn only_the_first_line_of_a_message_starts_at_the_margin() {
        assert_eq!(message("failed: x\nweb: converged\n"), "failed: x\n  web: converged\n");
        assert_eq!(message("\nrun:\n\n    weft node ls"), "\nrun:\n\n    weft node ls");
    }
}
