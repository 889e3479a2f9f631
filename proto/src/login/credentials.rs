//! Defines the content of a login, and the names of credential helpers.

use crate::object::Data;
use crate::wire;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// Maximum length of a helper's name, which keeps its program's name within a file name.
const HELPER_MAX: usize = 64;
/// Username that credential helpers return when they store a token instead of a password.
const TOKEN_USER: &str = "<token>";

/// Credentials for a registry. Stored as JSON with the field names of Docker's API.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Credentials {
    /// `username:password` in base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth: Option<String>,
    /// Credential helper that nodes ask for fresh credentials.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub helper: Option<HelperName>,
    /// OAuth refresh token.
    #[serde(rename = "identitytoken", skip_serializing_if = "Option::is_none")]
    pub identity_token: Option<String>,
    /// Password or access token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// Bearer token for the registry.
    #[serde(rename = "registrytoken", skip_serializing_if = "Option::is_none")]
    pub registry_token: Option<String>,
    /// Username.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
}

impl Credentials {
    /// A username with its password.
    pub fn basic(username: &str, password: &str) -> Self {
        let (username, password) = (Some(username.to_owned()), Some(password.to_owned()));
        Self { username, password, ..Self::default() }
    }

    /// An identity token.
    pub fn token(token: &str) -> Self {
        Self { identity_token: Some(token.to_owned()), ..Self::default() }
    }

    /// Reads the output of a credential helper; `None` if it has no credentials.
    pub fn from_helper_output(output: &[u8]) -> Option<Self> {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Output {
            username: String,
            secret: String,
        }
        let Output { username, secret } = serde_json::from_slice(output).ok()?;
        match username.as_str() {
            _ if secret.is_empty() => None,
            TOKEN_USER => Some(Self::token(&secret)),
            _ => Some(Self::basic(&username, &secret)),
        }
    }

    /// Reads the content of a secret; `None` if it is not a login.
    pub fn from_data(data: &Data) -> Option<Self> {
        serde_json::from_slice(data.bytes()).ok()
    }

    /// Encodes the content of a secret.
    pub fn to_data(&self) -> Data {
        // Serializing strings cannot fail.
        Data::new(serde_json::to_vec(self).unwrap_or_default())
    }

    /// What can be sent to a registry as it is; `None` if there is only a helper.
    pub fn without_helper(&self) -> Option<Self> {
        Some(Self { helper: None, ..self.clone() }).filter(|rest| *rest != Self::default())
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").field("helper", &self.helper).finish_non_exhaustive()
    }
}

impl fmt::Debug for wire::RegistryCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RegistryCredentials").field("helper", &self.helper).finish_non_exhaustive()
    }
}

impl From<Credentials> for wire::RegistryCredentials {
    fn from(credentials: Credentials) -> Self {
        Self {
            username: credentials.username.unwrap_or_default(),
            password: credentials.password.unwrap_or_default(),
            identity_token: credentials.identity_token.unwrap_or_default(),
            helper: credentials.helper.map(String::from).unwrap_or_default(),
        }
    }
}

impl TryFrom<wire::RegistryCredentials> for Credentials {
    type Error = ParseHelperNameError;

    fn try_from(wire: wire::RegistryCredentials) -> Result<Self, ParseHelperNameError> {
        let given = |text: String| Some(text).filter(|text| !text.is_empty());
        Ok(Self {
            helper: given(wire.helper).map(HelperName::try_from).transpose()?,
            identity_token: given(wire.identity_token),
            password: given(wire.password),
            username: given(wire.username),
            ..Self::default()
        })
    }
}

/// Name of a credential helper, such as `ecr-login`. It cannot name a path or an option, so it only
/// selects among the `docker-credential-*` programs that are installed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct HelperName(String);

impl HelperName {
    /// File name of its program.
    pub fn program(&self) -> String {
        format!("docker-credential-{}", self.0)
    }
}

impl FromStr for HelperName {
    type Err = ParseHelperNameError;

    fn from_str(text: &str) -> Result<Self, ParseHelperNameError> {
        let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        let begins = text.starts_with(|first: char| first.is_ascii_alphanumeric());
        if begins && text.len() <= HELPER_MAX && text.bytes().all(allowed) {
            Ok(Self(text.to_owned()))
        } else {
            Err(ParseHelperNameError(text.chars().take(80).collect()))
        }
    }
}

impl TryFrom<String> for HelperName {
    type Error = ParseHelperNameError;

    fn try_from(text: String) -> Result<Self, ParseHelperNameError> {
        text.parse()
    }
}

impl From<HelperName> for String {
    fn from(name: HelperName) -> String {
        name.0
    }
}

/// Error of parsing a [`HelperName`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid credential helper {0:?}: expected what follows \"docker-credential-\" in the name of \
     its program, such as ecr-login"
)]
pub struct ParseHelperNameError(String);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_helper_name_cannot_lead_to_another_program() {
        let name: HelperName = "ecr-login".parse().unwrap();
        assert_eq!(name.program(), "docker-credential-ecr-login");
        for text in ["", "x/../other", "/other", "..", "a b", "a;b", "-x", "a\n", "a\0"] {
            assert!(text.parse::<HelperName>().is_err(), "{text:?}");
        }
        let stored = Data::new(br#"{"helper": "x/../other"}"#.to_vec());
        assert_eq!(Credentials::from_data(&stored), None);
    }

    #[test]
    fn a_password_is_stored_as_by_the_last_release_and_never_shown() {
        let credentials = Credentials::basic("me", "hunter2");
        let data = credentials.to_data();
        assert_eq!(data.bytes(), br#"{"password":"hunter2","username":"me"}"#);
        assert_eq!(Credentials::from_data(&data).as_ref(), Some(&credentials));
        let wire = wire::RegistryCredentials::from(credentials.clone());
        assert!(!format!("{credentials:?} {wire:?}").contains("hunter2"));
    }
}
