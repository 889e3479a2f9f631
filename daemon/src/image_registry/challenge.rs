//! Parses a registry's authentication challenge, and builds the `Authorization` header. Pure.

use anyhow::{Context, bail};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderValue, Uri};
use serde::Deserialize;
use std::collections::BTreeMap;

/// An authentication challenge.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Challenge {
    /// Send the username and password.
    Basic,
    /// Send a token obtained from this URL.
    Bearer(Uri),
}

impl Challenge {
    /// Parses the `WWW-Authenticate` header.
    ///
    /// # Errors
    /// The scheme is unsupported.
    pub(super) fn parse(text: &str) -> anyhow::Result<Self> {
        let (scheme, fields) = text.split_once(' ').unwrap_or((text, ""));
        if scheme.eq_ignore_ascii_case("basic") {
            return Ok(Self::Basic);
        }
        if !scheme.eq_ignore_ascii_case("bearer") {
            bail!("the registry requires an unsupported authentication scheme, {scheme}");
        }
        let mut fields = fields_of(fields);
        let realm =
            fields.remove("realm").context("the registry did not specify a token endpoint")?;
        let mut query = String::new();
        for name in ["service", "scope"] {
            if let Some(value) = fields.get(name) {
                let separator = if query.is_empty() && !realm.contains('?') { '?' } else { '&' };
                query.push(separator);
                query.push_str(&format!("{name}={}", escape(value)));
            }
        }
        Ok(Self::Bearer(format!("{realm}{query}").parse()?))
    }
}

/// Parses `name="value",name="value"`. Values may contain commas.
fn fields_of(mut text: &str) -> BTreeMap<&str, &str> {
    let mut fields = BTreeMap::new();
    while let Some((name, rest)) = text.split_once("=\"") {
        let Some((value, rest)) = rest.split_once('"') else {
            break;
        };
        fields.insert(name.trim_matches([',', ' ']), value);
        text = rest;
    }
    fields
}

/// Percent-encodes a query value.
fn escape(value: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~:/,".contains(&byte);
    value
        .bytes()
        .map(|byte| if plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") })
        .collect()
}

/// Builds the form that trades an identity token for access to what a token URL names.
pub(super) fn refresh_form(url: &Uri, token: &str) -> String {
    let (token, wanted) = (escape(token), url.query().unwrap_or_default());
    format!("grant_type=refresh_token&client_id=weft&refresh_token={token}&{wanted}")
}

/// Builds the header for basic authentication.
pub(super) fn basic(user: &str, password: &str) -> anyhow::Result<HeaderValue> {
    secret(format!("Basic {}", STANDARD.encode(format!("{user}:{password}"))))
}

/// Builds the header for the token in a response.
///
/// # Errors
/// The response has no token.
pub(super) fn bearer(response: &[u8]) -> anyhow::Result<HeaderValue> {
    // Some registries return the token under both names.
    #[derive(Deserialize)]
    struct TokenResponse {
        token: Option<String>,
        access_token: Option<String>,
    }
    let given: TokenResponse = serde_json::from_slice(response)?;
    let token = given.token.or(given.access_token).context("the registry returned no token")?;
    secret(format!("Bearer {token}"))
}

fn secret(text: String) -> anyhow::Result<HeaderValue> {
    let mut value = HeaderValue::try_from(text)?;
    value.set_sensitive(true);
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_token_url_is_built_from_the_challenge() {
        let hub = "Bearer realm=\"https://auth.docker.io/token\",service=\"registry.docker.io\",\
            scope=\"repository:library/a b:pull,push\"";
        let url = "https://auth.docker.io/token?service=registry.docker.io\
            &scope=repository:library/a%20b:pull,push";
        let parsed = Challenge::parse(hub).unwrap();
        assert_eq!(parsed, Challenge::Bearer(url.parse().unwrap()));
        let basic = Challenge::parse("Basic realm=\"x\"").unwrap();
        assert_eq!(basic, Challenge::Basic);
        assert!(Challenge::parse("Negotiate").is_err());
        assert!(Challenge::parse("Bearer service=\"x\"").is_err());
    }

    #[test]
    fn a_token_has_one_of_two_names_or_both() {
        for response in [
            r#"{"token": "t"}"#,
            r#"{"access_token": "t"}"#,
            r#"{"token": "t", "access_token": "t", "expires_in": 300}"#,
        ] {
            assert_eq!(bearer(response.as_bytes()).unwrap(), "Bearer t");
        }
        assert!(bearer(b"{}").is_err());
    }
}
