//! Removes the values of secret variables from what engines and programs say, before Weft repeats it. Pure.

use super::{SecretVariables, reference};
use std::collections::BTreeSet;

/// Any piece of a value with this many characters is masked, since messages cut, wrap and escape what they
/// quote. Shorter pieces would match ordinary words.
const PIECE_CHARS: usize = 8;
/// A value with fewer characters, such as `1`, is masked only where it is a word of its own.
const WORD_CHARS: usize = 4;

impl SecretVariables {
    /// Returns a message with references in place of the values, and of pieces of them.
    pub fn mask(&self, message: &str) -> String {
        let chars: Vec<char> = message.chars().collect();
        let mut secrets: Vec<Option<&str>> = vec![None; chars.len()];
        for (name, value) in &self.0 {
            // Output is trimmed, and engines quote as Rust does.
            let value = value.trim();
            for form in [value.to_owned(), value.escape_debug().to_string().replace("\\'", "'")] {
                for at in positions(&chars, &form) {
                    secrets[at] = Some(name.as_str());
                }
            }
        }
        let mut masked = String::new();
        let mut previous = None;
        for (next, secret) in chars.into_iter().zip(secrets) {
            match secret {
                None => masked.push(next),
                Some(name) if secret != previous => masked.push_str(&reference(name)),
                Some(_) => {}
            }
            previous = secret;
        }
        masked
    }
}

/// Lists the positions of the characters that belong to a piece of `value`.
fn positions(message: &[char], value: &str) -> Vec<usize> {
    let value: Vec<char> = value.chars().collect();
    let length = value.len().min(PIECE_CHARS);
    if length == 0 {
        return Vec::new();
    }
    let pieces: BTreeSet<&[char]> = value.windows(length).collect();
    let is_letter = |at: usize| message.get(at).is_some_and(|it| it.is_alphanumeric());
    let is_word = |at: usize| !(at.checked_sub(1).is_some_and(is_letter) || is_letter(at + length));
    message
        .windows(length)
        .enumerate()
        .filter(|&(at, piece)| pieces.contains(piece) && (length >= WORD_CHARS || is_word(at)))
        .flat_map(|(at, _)| at..at + length)
        .collect()
}

#[cfg(test)]
mod tests {
    use crate::fixture::secret_variables;

    #[test]
    fn a_value_is_masked_also_if_it_is_cut_escaped_or_trimmed() {
        for (value, message, masked) in [
            ("hunter2", "exec: \"hunter2\": not found", "exec: \"${secret:pw}\": not found"),
            ("0123456789abcdef", "6789abcdef is wrong", "${secret:pw} is wrong"),
            ("a\"b\\c\nd'", r#"exec: "a\"b\\c\nd'""#, "exec: \"${secret:pw}\""),
            ("hunter2\n", "no user hunter2", "no user ${secret:pw}"),
            ("app", "no role app in application", "no role ${secret:pw} in application"),
            (" ", "no answer", "no answer"),
        ] {
            assert_eq!(secret_variables(&[("pw", value)]).mask(message), masked);
        }
    }
}
