//! Reads env files: `.env`, and those of `--env-file`, `env_file` and `label_file`.

use crate::encoding;
use crate::limits::Size;
use crate::report::{Place, Report};
use crate::variables::env_syntax::{Statement, Statements, Value};
use crate::variables::sops::{self, Encryption};
use crate::variables::template::Keep;
use crate::variables::{Lookup, marker, secret, template};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Maximum number of variables that a hint names.
const MAX_NAMES: usize = 100;

/// How password hashes name their algorithm, as in `$2y$05$...`.
const HASHES: [&str; 18] = [
    "$1$",
    "$2a$",
    "$2b$",
    "$2x$",
    "$2y$",
    "$5$",
    "$6$",
    "$7$",
    "$y$",
    "$gy$",
    "$P$",
    "$H$",
    "$apr1$",
    "$argon2",
    "$pbkdf2",
    "$scrypt$",
    "$bcrypt-sha256$",
    "pbkdf2_sha256$",
];

/// The content of an env file.
#[derive(Debug)]
pub(crate) struct EnvFile<'a> {
    /// Name for messages.
    pub(crate) name: Arc<str>,
    pub(crate) bytes: Vec<u8>,
    pub(crate) report: &'a Report,
}

/// What a file is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// Variables for interpolation, or labels. Only Compose reads such a file.
    Variables,
    /// The environment of a service, which `docker stack` reads too, but literally.
    Environment,
    /// The same with `format: raw`.
    Raw,
}

/// Where the variables in a value come from, by precedence.
#[derive(Clone, Copy)]
pub(crate) struct Lookups<'a> {
    /// The caller's environment, and `.env`.
    pub(crate) project: Lookup<'a>,
    /// The `environment` of the service.
    pub(crate) service: Lookup<'a>,
    /// Earlier files. Earlier lines of this file come before them.
    pub(crate) earlier: Lookup<'a>,
}

/// Why a value may not be the one that its author expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Remark {
    Unset,
    NotLiteral,
    Kept,
    Colon,
    Leftover,
}

impl Remark {
    /// Never shows a value, or the variables in it, which may be parts of a password.
    fn hint(self, names: &str) -> String {
        match self {
            Remark::Unset => format!(
                "an unset variable in {names} is replaced by an empty string, as in Compose: set \
                 it, or put the value in single quotes to keep its $"
            ),
            Remark::NotLiteral => format!(
                "\"docker stack deploy\" takes lines literally, so it reads {names} differently \
                 from Compose, whose reading applies here: add format: raw to the env_file for the \
                 literal values"
            ),
            Remark::Kept => format!(
                "a $ in {names} is kept as text, which Compose would not do: put the value in \
                 single quotes"
            ),
            Remark::Colon => format!(
                "the colon in {names} is part of the name, though Compose would end the name \
                 there: add a space after the colon if the value starts there"
            ),
            Remark::Leftover => format!(
                "the text after the closing quote of {names} is ignored: put the whole value in \
                 one pair of quotes"
            ),
        }
    }
}

impl EnvFile<'_> {
    /// Returns the names and values in the order of the file, and reports its problems.
    pub(crate) fn read(&self, format: Format, lookups: Lookups<'_>) -> Vec<(String, String)> {
        let Some(text) = self.text() else {
            return Vec::new();
        };
        let is_encrypted = self.has_encrypted_values();
        let mut read: Vec<(String, String)> = Vec::new();
        let mut latest: BTreeMap<&str, usize> = BTreeMap::new();
        let mut remarks: BTreeMap<Remark, (usize, BTreeSet<&str>)> = BTreeMap::new();
        for statement in Statements::new(&text, format == Format::Raw) {
            let statement = match statement {
                // Compose accepts lines of equal signs.
                Ok(statement) if statement.name.is_empty() => continue,
                Ok(statement) if is_encrypted && statement.name.starts_with(sops::METADATA) => {
                    continue;
                }
                Ok(statement) => statement,
                Err(error) => {
                    self.report.reject(&self.place(error.line), error.text);
                    break;
                }
            };
            let earlier = |name: &str| match latest.get(name).and_then(|at| read.get(*at)) {
                Some((_, value)) => Some(value.clone()),
                None => (lookups.earlier)(name),
            };
            let (value, found) = if is_encrypted && sops::is_ciphertext(&statement.value) {
                (self.encrypted_value(&statement, lookups), Vec::new())
            } else {
                self.value(&statement, format, Lookups { earlier: &earlier, ..lookups })
            };
            if !self.report.afford(&self.place(statement.line), Size::value(0)) {
                return Vec::new();
            }
            // The service does not get a value that its `environment` replaces.
            for remark in found.into_iter().filter(|_| (lookups.service)(statement.name).is_none())
            {
                let (_, names) = remarks.entry(remark).or_insert((statement.line, BTreeSet::new()));
                names.insert(statement.name);
                if remark == Remark::Unset {
                    self.report.lacks(&self.place(statement.line), statement.name);
                }
            }
            if let Some(value) = value {
                latest.insert(statement.name, read.len());
                read.push((statement.name.to_owned(), value));
            }
        }
        for (remark, (line, names)) in remarks {
            let place = self.place(line);
            let text = remark.hint(&list(&names));
            if remark == Remark::NotLiteral {
                self.report.migration_hint(&place, text);
            } else {
                self.report.hint(&place, text);
            }
        }
        read
    }

    pub(crate) fn has_encrypted_values(&self) -> bool {
        Encryption::of(&self.bytes) == Some(Encryption::Values)
    }

    fn place(&self, line: usize) -> Place {
        Place { file: self.name.clone(), line, column: 1 }
    }

    fn text(&self) -> Option<String> {
        self.report.afford(&self.place(1), Size::text(self.bytes.len())).then_some(())?;
        if Encryption::of(&self.bytes) == Some(Encryption::Whole) {
            let text = "this file is encrypted as a whole, so the names of its variables cannot be \
                        read: pass it with --secret-env-file";
            self.report.reject(&self.place(1), text);
            return None;
        }
        let decoded = encoding::decode(&encoding::without_foreign_comments(&self.bytes));
        let reject = |error: encoding::DecodeError| {
            self.report.reject(&self.place(error.line), format!("this {}", error.reason));
        };
        decoded.map_err(reject).ok()
    }

    /// Returns the marker of an encrypted variable, so that a user without the key gets the stored value.
    fn encrypted_value(&self, statement: &Statement<'_>, lookups: Lookups<'_>) -> Option<String> {
        let name = statement.name;
        if !secret::is_setting(name) {
            return Some(marker::of(name));
        }
        let value = (lookups.project)(name);
        if value.is_none() {
            let text = format!(
                "{name} is encrypted, but is needed to read the stack files: set it in the \
                 environment, or pass this file with --secret-env-file"
            );
            self.report.reject(&self.place(statement.line), text);
        }
        value
    }

    /// Returns the value of a statement, unless it inherits an unset variable.
    fn value(
        &self,
        statement: &Statement<'_>,
        format: Format,
        lookups: Lookups<'_>,
    ) -> (Option<String>, Vec<Remark>) {
        let mut remarks = Vec::new();
        let value = match &statement.value {
            Value::Inherited => {
                let value = (lookups.project)(statement.name);
                let size = Size::text(value.as_ref().map_or(0, String::len));
                return (value.filter(|_| self.report.budget.spend(size).is_ok()), remarks);
            }
            Value::Literal(text) => text.clone(),
            Value::Template(text) => {
                let lookup = |name: &str| {
                    (lookups.project)(name)
                        .or_else(|| (lookups.service)(name))
                        .or_else(|| (lookups.earlier)(name))
                };
                let expansion = template::expand(text, &lookup, keep_in(text), &self.report.budget);
                for error in expansion.errors {
                    self.report.reject(&self.place(statement.line), error.text);
                }
                remarks.extend((!expansion.unset.is_empty()).then_some(Remark::Unset));
                remarks.extend(expansion.kept.then_some(Remark::Kept));
                expansion.text
            }
        };
        let is_literal = statement.written.split_once('=') == Some((statement.name, &value));
        let others = [
            (Remark::NotLiteral, format == Format::Environment && !is_literal),
            (Remark::Colon, format != Format::Raw && statement.name.contains(':')),
            (Remark::Leftover, statement.has_leftover),
        ];
        remarks
            .extend(others.into_iter().filter_map(|(remark, applies)| applies.then_some(remark)));
        if remarks.contains(&Remark::Unset) {
            // Single quotes are the remedy for both.
            remarks.retain(|remark| *remark != Remark::NotLiteral);
        }
        (Some(value), remarks)
    }
}

/// Compose cuts pieces out of a hash without quotes, which cannot be what was meant.
pub(super) fn keep_in(value: &str) -> Keep {
    let is_hash = value.contains('$') && HASHES.iter().any(|mark| value.contains(mark));
    if is_hash { Keep::MalformedAndUnset } else { Keep::Malformed }
}

fn list(names: &BTreeSet<&str>) -> String {
    let shown = names.iter().copied().take(MAX_NAMES).collect::<Vec<_>>().join(", ");
    match names.len().saturating_sub(MAX_NAMES) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

#[cfg(test)]
#[path = "env_file_tests.rs"]
mod tests;
