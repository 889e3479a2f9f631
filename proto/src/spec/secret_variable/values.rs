//! Puts the values of a task's secret variables in place of their references. Pure.

use super::shell::{Script, script_index};
use super::{MAX_TEXT_BYTES, PREFIX, ValueError, read_value};
use crate::convert::MAX_SECRET_OR_CONFIG_BYTES;
use crate::object::Data;
use std::collections::BTreeMap;
use std::fmt;
use zeroize::Zeroizing;

/// The most that the texts with references may take, in bytes, in an environment and in a command. Linux
/// has 2 MiB for both, with its default stack.
const MAX_TOTAL_BYTES: usize = 1 << 20;
/// The longest name of a secret, in bytes.
const MAX_NAME_BYTES: usize = 64;

/// The values of a task's secret variables, by the names of their secrets. A reference to any other secret
/// is ordinary text, and so is one within a value.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct SecretVariables(pub(super) BTreeMap<String, Zeroizing<String>>);

impl fmt::Debug for SecretVariables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

/// Why a value cannot take the place of a reference. It quotes nothing of the value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExpandError {
    /// The text would exceed what a program or a file can get.
    #[error(
        "the value of secret {0} makes a variable, an argument or a file too large: mount the secret \
         as a file instead"
    )]
    TooLarge(String),
    /// The shell would read the value as code.
    #[error(
        "the value of secret {0} has characters that a shell interprets, and its place in the script \
         cannot be quoted, as in a here-document or between backticks: put the secret into an \
         environment variable, and let the script read that"
    )]
    Unquotable(String),
    /// A file with references is binary.
    #[error("a secret that contains secret variables must be UTF-8 text")]
    NotText,
}

/// A reference within a text.
struct Found<'a> {
    before: &'a str,
    name: &'a str,
    value: &'a str,
    after: &'a str,
}

impl SecretVariables {
    /// Adds the data of a secret.
    ///
    /// # Errors
    /// It cannot be the value of a variable.
    pub fn insert(&mut self, secret_name: &str, data: &[u8]) -> Result<(), ValueError> {
        self.0.insert(secret_name.to_owned(), Zeroizing::new(read_value(data)?.to_owned()));
        Ok(())
    }

    /// Checks whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Checks whether a text refers to one of them.
    pub fn is_used_in(&self, text: &str) -> bool {
        self.find(text).is_some()
    }

    /// Expands the values of an environment.
    ///
    /// # Errors
    /// It becomes too large.
    pub fn expand_env(
        &self,
        env: &BTreeMap<String, String>,
    ) -> Result<BTreeMap<String, String>, ExpandError> {
        let mut left = MAX_TOTAL_BYTES;
        let mut expanded = BTreeMap::new();
        for (name, value) in env {
            let max_bytes = MAX_TEXT_BYTES.saturating_sub(name.len() + "=".len());
            expanded.insert(name.clone(), self.expand(value, max_bytes, &mut left, None)?);
        }
        Ok(expanded)
    }

    /// Expands a program and its arguments. In the script of `sh -c`, values are quoted, so that the shell
    /// passes them on unchanged.
    ///
    /// # Errors
    /// It becomes too large, or a value cannot be quoted.
    pub fn expand_command(&self, words: &[String]) -> Result<Vec<String>, ExpandError> {
        let mut left = MAX_TOTAL_BYTES;
        let script_at = script_index(words);
        let mut expanded = Vec::new();
        for (index, word) in words.iter().enumerate() {
            let script = (script_at == Some(index)).then(Script::default);
            expanded.push(self.expand(word, MAX_TEXT_BYTES, &mut left, script)?);
        }
        Ok(expanded)
    }

    /// Expands the content of a file.
    ///
    /// # Errors
    /// It is no text, or becomes too large.
    pub fn expand_file(&self, content: &Data) -> Result<Data, ExpandError> {
        let text = std::str::from_utf8(content.bytes()).map_err(|_| ExpandError::NotText)?;
        let mut left = MAX_SECRET_OR_CONFIG_BYTES;
        let expanded = self.expand(text, MAX_SECRET_OR_CONFIG_BYTES, &mut left, None)?;
        Ok(Data::new(expanded.into_bytes()))
    }

    /// Encodes them for the node's memory, where they outlive its daemon.
    ///
    /// # Errors
    /// None in practice: any text has a form in JSON.
    pub fn to_json(&self) -> serde_json::Result<Data> {
        let plain: BTreeMap<&str, &str> =
            self.0.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        serde_json::to_vec(&plain).map(Data::new)
    }

    /// Reads the output of [`SecretVariables::to_json`]; `None` if it is damaged.
    pub fn from_json(json: &Data) -> Option<Self> {
        let plain: BTreeMap<String, String> = serde_json::from_slice(json.bytes()).ok()?;
        Some(Self(plain.into_iter().map(|(name, value)| (name, Zeroizing::new(value))).collect()))
    }

    /// Expands a text in one pass. If it has references, its size is taken from the bytes that are `left`.
    fn expand(
        &self,
        text: &str,
        max_bytes: usize,
        left: &mut usize,
        mut script: Option<Script>,
    ) -> Result<String, ExpandError> {
        let max_bytes = max_bytes.min(*left);
        let (mut expanded, mut rest) = (String::new(), text);
        let mut last_name = None;
        while expanded.len() <= max_bytes
            && let Some(Found { before, name, value, after }) = self.find(rest)
        {
            expanded.push_str(before);
            match &mut script {
                Some(script) => {
                    script.read(before);
                    let unquotable = || ExpandError::Unquotable(name.to_owned());
                    expanded.push_str(&script.quote(value).ok_or_else(unquotable)?);
                }
                None => expanded.push_str(value),
            }
            (rest, last_name) = (after, Some(name));
        }
        expanded.push_str(rest);
        if let Some(name) = last_name {
            if expanded.len() > max_bytes {
                return Err(ExpandError::TooLarge(name.to_owned()));
            }
            *left -= expanded.len();
        }
        Ok(expanded)
    }

    /// Finds the first reference to one of them.
    fn find<'a>(&'a self, text: &'a str) -> Option<Found<'a>> {
        text.match_indices(PREFIX).find_map(|(at, _)| {
            let rest = &text[at + PREFIX.len()..];
            let end = rest.bytes().take(MAX_NAME_BYTES + 1).position(|byte| byte == b'}')?;
            let name = &rest[..end];
            let value = self.0.get(name)?.as_str();
            Some(Found { before: &text[..at], name, value, after: &rest[end + 1..] })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::MAX_VALUE_BYTES;
    use super::*;
    use crate::fixture::secret_variables;

    fn env(value: &str) -> BTreeMap<String, String> {
        BTreeMap::from([("URL".to_owned(), value.to_owned())])
    }

    #[test]
    fn only_listed_references_are_replaced_and_no_value_is_expanded_again() {
        let odd = "$HOME 'a' \"b\"\n{{.Task.Slot}} ${secret:b}";
        let variables = secret_variables(&[("a", odd), ("b", "2")]);
        let text = "${secret:${secret:b}:${secret:a}@${secret:other}${secret:b}${secret:b";
        let expected = ["${secret:2:", odd, "@${secret:other}2${secret:b"].concat();
        assert_eq!(variables.expand_env(&env(text)), Ok(env(&expected)));
        assert_eq!(variables.expand_command(&[text.to_owned()]), Ok(vec![expected.clone()]));
        let file = variables.expand_file(&Data::new(text.into())).unwrap();
        assert_eq!(file.bytes(), expected.as_bytes());
    }

    #[test]
    fn a_text_that_outgrows_what_a_program_can_get_is_refused() {
        let variables = secret_variables(&[("a", &"x".repeat(MAX_VALUE_BYTES))]);
        let too_large = Some(ExpandError::TooLarge("a".to_owned()));
        assert_eq!(variables.expand_env(&env("${secret:a}")).err(), None);
        assert_eq!(variables.expand_env(&env("${secret:a}${secret:a}")).err(), too_large);
        assert_eq!(variables.expand_command(&vec!["${secret:a}".to_owned(); 9]).err(), too_large);
        let file = Data::new("${secret:a}".repeat(50_000).into_bytes());
        assert_eq!(variables.expand_file(&file).err(), too_large);
    }

    #[test]
    fn values_survive_their_encoding_and_are_not_in_debug_output() {
        let variables = secret_variables(&[("a", "hunter2\n\"")]);
        assert_eq!(format!("{variables:?}"), r#"{"a"}"#);
        assert_eq!(SecretVariables::from_json(&variables.to_json().unwrap()), Some(variables));
    }
}
