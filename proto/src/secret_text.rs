//! Defines secret strings that are zeroized on drop: PEM keys, tokens.

use std::fmt;
use zeroize::Zeroizing;

/// A secret string. Zeroized on drop (each clone too), redacted in `Debug`, and not serializable.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct SecretText(Zeroizing<String>);

impl SecretText {
    /// Exposes the text, to use it or to send it.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl From<String> for SecretText {
    /// Takes ownership of the text, so that no copy stays in memory.
    fn from(text: String) -> Self {
        SecretText(Zeroizing::new(text))
    }
}

impl From<&str> for SecretText {
    fn from(text: &str) -> Self {
        SecretText::from(text.to_owned())
    }
}

impl From<&Zeroizing<String>> for SecretText {
    fn from(text: &Zeroizing<String>) -> Self {
        SecretText(text.clone())
    }
}

impl fmt::Debug for SecretText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretText(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_text_is_never_printed_and_is_moved_without_a_copy() {
        let text = "hunter2".to_owned();
        let place = text.as_ptr();
        let secret = SecretText::from(text);
        assert_eq!(format!("{secret:?}"), "SecretText(..)");
        assert_eq!(secret.expose().as_ptr(), place);
    }
}
