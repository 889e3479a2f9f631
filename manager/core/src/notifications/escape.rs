//! Bounds and escapes text that users and their programs have written.

use weft_proto::plain_text::one_line;

/// Maximum length of a line, in bytes.
const MAX_LINE: usize = 300;
const ELLIPSIS: &str = "...";

/// Makes one short line of a text, so that it cannot pass for other lines of a message.
pub(super) fn line(text: &str) -> String {
    escape(&one_line(text), MAX_LINE, |c, out| out.push(c))
}

/// Makes such a line of a program's output, without its colors.
pub fn log_line(text: &str) -> String {
    let mut parts = text.split("\u{1b}[");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    // A control sequence ends with one of these (ECMA-48, 5.4).
    plain.extend(parts.filter_map(|part| Some(part.split_once(|c| matches!(c, '@'..='~'))?.1)));
    line(&plain)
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
