//! Removes control characters from other people's text.

/// Reports whether a terminal acts on a character instead of showing it: C0, DEL, C1, the line and
/// paragraph separators, and Unicode's `Bidi_Control`, which reorders the text around it.
pub fn is_control(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}')
        || matches!(c, '\u{2066}'..='\u{2069}')
}

/// Replaces control characters with spaces, for a value that must stay in its line or cell.
pub fn one_line(text: &str) -> String {
    text.trim_end().replace(is_control, " ")
}
