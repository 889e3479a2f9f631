//! Reads a secret env file by the rules of Compose. What Compose would drop from a value is an error
//! here, since nobody can look at the result. No message quotes the file.

use crate::encoding;
use crate::limits::Size;
use crate::report::{Place, Report};
use crate::variables::env_syntax::{Statement, Statements, Value};
use crate::variables::sops::{self, Encryption};
use crate::variables::{Lookup, env_file, template};
use std::collections::BTreeSet;
use std::fmt;

/// An env file whose variables are secret.
#[derive(Clone, Copy)]
pub struct SecretFile<'a> {
    /// Name for messages.
    pub name: &'a str,
    /// Its content on disk.
    pub bytes: &'a [u8],
    /// What SOPS has made of that, if it is encrypted.
    pub decrypted: Option<&'a [u8]>,
}

impl fmt::Debug for SecretFile<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SecretFile").field("name", &self.name).finish_non_exhaustive()
    }
}

/// A variable of the file.
pub(super) struct Assignment {
    pub(super) name: String,
    /// False if SOPS has left it unencrypted.
    pub(super) is_secret: bool,
    value: Value,
    place: Place,
}

impl SecretFile<'_> {
    pub(super) fn assignments(&self, report: &Report) -> Vec<Assignment> {
        let place = |line| Place { file: self.name.into(), line, column: 1 };
        let bytes = encoding::without_foreign_comments(self.decrypted.unwrap_or(self.bytes));
        let text = encoding::decode(&bytes).unwrap_or_else(|error| {
            report.reject(&place(error.line), format!("this {}", error.reason));
            String::new()
        });
        let unencrypted = self.unencrypted();
        let mut assignments = Vec::new();
        for statement in Statements::new(&text, false) {
            match statement {
                Ok(statement) if statement.name.is_empty() => {}
                Ok(statement) if statement.has_leftover => report.reject(
                    &place(statement.line),
                    format!(
                        "the value of {} has text after its closing quote: put the whole value in \
                         one pair of quotes",
                        statement.name
                    ),
                ),
                Ok(statement) => {
                    let is_secret = !unencrypted.contains(statement.name);
                    let place = place(statement.line);
                    if is_secret {
                        self.reject_losses(&statement, &place, report);
                    }
                    let name = statement.name.to_owned();
                    assignments.push(Assignment { name, is_secret, place, value: statement.value });
                }
                Err(error) => report.reject(
                    &place(error.line),
                    "expected NAME=VALUE, with a closing quote for each opening one",
                ),
            }
        }
        assignments
    }

    /// Finds what Compose's rules take out of a value without quotes, which may be part of a password.
    fn reject_losses(&self, statement: &Statement<'_>, place: &Place, report: &Report) {
        let reject = |loss: &str| {
            let name = statement.name;
            let text = format!(
                "the value of {name} has no quotes, so {loss}, as in Compose: put the value that \
                 you mean in single quotes"
            );
            report.reject(place, text);
        };
        let commented = statement.unquoted.split_once(" #").map(|(value, _)| value);
        if commented.unwrap_or(statement.unquoted).contains("$$") {
            reject("a doubled dollar sign counts as one");
        }
        // SOPS encrypts a comment with the value, so nobody sees that it is one.
        if commented.is_some() && self.decrypted.is_some() {
            reject("a number sign after a space starts a comment");
        }
    }

    /// Returns the variables whose values anybody can read in the encrypted file.
    fn unencrypted(&self) -> BTreeSet<String> {
        if Encryption::of(self.bytes) != Some(Encryption::Values) {
            return BTreeSet::new();
        }
        let text = Encryption::normalized(self.bytes);
        let (encrypted, mut others): (Vec<_>, Vec<_>) =
            Statements::new(&text, false).flatten().partition(|it| sops::is_ciphertext(&it.value));
        others.retain(|other| encrypted.iter().all(|it| it.name != other.name));
        others.iter().map(|it| it.name.to_owned()).collect()
    }
}

impl Assignment {
    /// Returns the value, unless it inherits an unset variable.
    pub(super) fn expand(&self, lookup: Lookup<'_>, report: &Report) -> Option<String> {
        let text = match &self.value {
            Value::Inherited => return lookup(&self.name),
            Value::Literal(text) => return Some(text.clone()),
            Value::Template(text) => text,
        };
        let expansion = template::expand(text, lookup, env_file::keep_in(text), &report.budget);
        if !expansion.unset.is_empty() || !expansion.errors.is_empty() {
            // What looks like a variable may be part of a password.
            let text = format!(
                "the value of {} refers to a variable that is not set: put the value in single \
                 quotes to keep its $, or set that variable",
                self.name
            );
            report.reject(&self.place, text);
        }
        report.afford(&self.place, Size::value(0)).then_some(expansion.text)
    }
}
