//! Defines the specs of secrets and configs, and the references by which tasks mount them as files.

use crate::id::SecretOrConfigId;
use crate::named_enum::named_enum;
use crate::spec::{Delivery, Labels};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

named_enum! {
    /// Kind of the object: secret or config.
    SecretOrConfigKind {
        /// Readable only by tasks: its data never appears in an API response or event, or on a worker's
        /// disk.
        Secret = "secret",
        /// Readable by every user of the cluster.
        Config = "config",
    }
}

impl SecretOrConfigKind {
    /// Makes a path absolute as Swarm mode does: secrets go to their directory, configs to the root.
    pub fn absolute_path(self, target: &str) -> String {
        match self {
            _ if target.starts_with('/') => target.to_owned(),
            SecretOrConfigKind::Secret => format!("{}/{target}", crate::defaults::SECRETS_DIR),
            SecretOrConfigKind::Config => format!("/{target}"),
        }
    }
}

/// Spec of a secret or config, without its data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretOrConfigSpec {
    /// Name, unique among objects of its kind.
    pub name: SecretOrConfigName,
    /// Labels.
    pub labels: Labels,
    /// The data is a template that nodes expand for each task.
    pub template: bool,
}

/// A name of a secret or config: 1 to 64 letters, digits, `-`, `_` and `.`, beginning and ending
/// with a letter or digit, as in Swarm mode. Default name of the mounted file.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct SecretOrConfigName(String);

/// Error of parsing the name of a secret or config.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid name {text:?}: expected 1 to 64 letters, digits, '-', '_' and '.', beginning and \
     ending with a letter or digit"
)]
pub struct ParseSecretOrConfigNameError {
    text: String,
}

impl SecretOrConfigName {
    /// A name that this crate has built from valid parts.
    pub(crate) fn derived(name: String) -> Self {
        SecretOrConfigName(name)
    }

    /// The name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for SecretOrConfigName {
    type Err = ParseSecretOrConfigNameError;

    fn from_str(text: &str) -> Result<Self, ParseSecretOrConfigNameError> {
        let inner = |b: &u8| b.is_ascii_alphanumeric() || b"-_.".contains(b);
        let edge = |b: Option<&u8>| b.is_some_and(u8::is_ascii_alphanumeric);
        let bytes = text.as_bytes();
        let fits = bytes.len() <= 64 && bytes.iter().all(inner);
        if fits && edge(bytes.first()) && edge(bytes.last()) {
            Ok(SecretOrConfigName(text.to_owned()))
        } else {
            let text = text.chars().take(80).collect();
            Err(ParseSecretOrConfigNameError { text })
        }
    }
}

impl TryFrom<String> for SecretOrConfigName {
    type Error = ParseSecretOrConfigNameError;
    fn try_from(text: String) -> Result<Self, ParseSecretOrConfigNameError> {
        text.parse()
    }
}

impl From<SecretOrConfigName> for String {
    fn from(name: SecretOrConfigName) -> String {
        name.0
    }
}

impl fmt::Display for SecretOrConfigName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl fmt::Debug for SecretOrConfigName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

/// Mounts a secret or config into a task as a file, or gives it a secret as a variable. It is part
/// of the task's spec, version included: new data means a new spec, which is deployed by a rolling
/// update and can be rolled back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileRef {
    /// Secret or config.
    pub kind: SecretOrConfigKind,
    /// ID.
    #[serde(rename = "material")]
    pub secret_or_config: SecretOrConfigId,
    /// Name, for display.
    pub name: SecretOrConfigName,
    /// Version of the data.
    pub version: u64,
    /// Path in the task: absolute, without `.` and `..`. Empty for a variable.
    pub target: String,
    /// Owner (UID).
    pub uid: u32,
    /// Group (GID).
    pub gid: u32,
    /// Permissions.
    pub mode: u32,
    /// Whether it is a file or a variable.
    #[serde(default, skip_serializing_if = "Delivery::is_default")]
    pub delivery: Delivery,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_of_plain_files() {
        for good in ["a", "db_password", "site.key", "A-1"] {
            assert!(good.parse::<SecretOrConfigName>().is_ok(), "{good}");
        }
        for bad in ["", ".a", "a.", "..", "a/b", "a b", "\u{e4}", &"a".repeat(65)] {
            assert!(bad.parse::<SecretOrConfigName>().is_err(), "{bad:?}");
        }
    }
}
