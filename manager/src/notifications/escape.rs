//! Bounds and escapes text that users and their programs have written.

/// Maximum length of a line, in bytes.
const MAX_LINE: usize = 300;
const ELLIPSIS: &str = "...";

/// Makes one short line of a text, so that it cannot pass for other lines of a message.
pub(super) fn line(text: &str) -> String {
    escape(text, MAX_LINE, |c, out| {
        // Line separators, and what changes the direction of writing.
        let breaks =
            c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        out.push(if breaks { ' ' } else { c });
    })
}

/// Writes each character with `write`, and cuts the result to `max` bytes, never within an escape.
pub(super) fn escape(text: &str, max: usize, write: impl Fn(char, &mut String)) -> String {
    let (mut out, mut cut) = (String::new(), 0);
    for c in text.chars() {
        write(c, &mut out);
        if out.len() > max {
            out.truncate(cut);
            out.push_str(ELLIPSIS);
            break;
        }
        if out.len() + ELLIPSIS.len() <= max {
            cut = out.len();
        }
    }
    out
}
