//! Decodes the bytes that a terminal in raw mode sends for keys.

/// A key that `weft top` understands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Key {
    Char(char),
    Up,
    Down,
    Left,
    Right,
    PageUp,
    PageDown,
    Home,
    End,
    Enter,
    Escape,
    Backspace,
    /// Ctrl-C or Ctrl-D, which are ordinary input in raw mode.
    Interrupt,
}

/// Decodes the result of one read. A terminal writes an escape sequence at once, so an escape that
/// nothing follows is the key itself.
pub(super) fn decode(input: &[u8]) -> Vec<Key> {
    let text = String::from_utf8_lossy(input);
    let mut chars = text.chars().peekable();
    let mut keys = Vec::new();
    while let Some(c) = chars.next() {
        keys.extend(match c {
            '\x1b' if chars.next_if(|next| matches!(next, '[' | 'O')).is_some() => {
                sequence(&mut chars)
            }
            '\x1b' => Some(Key::Escape),
            '\r' | '\n' => Some(Key::Enter),
            '\t' => Some(Key::Right),
            '\x7f' | '\x08' => Some(Key::Backspace),
            '\x03' | '\x04' => Some(Key::Interrupt),
            _ => (!c.is_control()).then_some(Key::Char(c)),
        });
    }
    keys
}

/// Consumes the rest of an escape sequence, also of an unknown one.
fn sequence(chars: &mut impl Iterator<Item = char>) -> Option<Key> {
    let mut parameters = String::new();
    let last = loop {
        match chars.next()? {
            last @ '@'..='~' => break last,
            c => parameters.push(c),
        }
    };
    match (last, parameters.as_str()) {
        ('A', _) => Some(Key::Up),
        ('B', _) => Some(Key::Down),
        ('C', _) => Some(Key::Right),
        // Z is Shift-Tab.
        ('D' | 'Z', _) => Some(Key::Left),
        ('H', _) | ('~', "1" | "7") => Some(Key::Home),
        ('F', _) | ('~', "4" | "8") => Some(Key::End),
        ('~', "5") => Some(Key::PageUp),
        ('~', "6") => Some(Key::PageDown),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_read_may_hold_several_keys() {
        let keys = [Key::Up, Key::Down, Key::PageDown, Key::Char('é'), Key::Enter, Key::Escape];
        assert_eq!(decode("\x1b[A\x1bOB\x1b[6~é\r\x1b".as_bytes()), keys);
    }

    #[test]
    fn unknown_and_truncated_sequences_type_nothing() {
        assert_eq!(decode(b"\x1b[15;2~q\x01\x1b[1;"), [Key::Char('q')]);
    }
}
