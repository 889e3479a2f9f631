//! Reads the local user's registry credentials, as stored by `docker login` and `podman login`.

use anyhow::{Context as _, bail};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use weft_proto::login::{Credentials, HelperName, LoginScope};
use zeroize::Zeroizing;

/// A credentials file: `~/.docker/config.json`, or Podman's `auth.json`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct CredentialsFile {
    auths: BTreeMap<String, Entry>,
    /// Name of the default credential helper.
    #[serde(rename = "credsStore")]
    store: Option<String>,
    /// Credential helpers for specific registries.
    #[serde(rename = "credHelpers")]
    helpers: BTreeMap<String, String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Entry {
    /// `user:password`, base64-encoded.
    auth: String,
    #[serde(rename = "identitytoken")]
    token: String,
}

/// Returns the credentials for a registry from the first file that has them. Those of a credential
/// helper name it, so that nodes with the same helper can renew them.
///
/// # Errors
/// A file is invalid, or its credential helper fails.
pub(super) fn find(
    files: &[PathBuf],
    registry: &LoginScope,
) -> anyhow::Result<Option<Credentials>> {
    for path in files {
        let Ok(text) = std::fs::File::open(path).and_then(weft_client::text_file::read_bytes)
        else {
            continue;
        };
        let file: CredentialsFile = serde_json::from_slice(&text).map_err(|error| {
            // Its text names Rust's types, and may quote a password.
            anyhow::anyhow!(
                "invalid credentials file {}, at line {}: repair it, or delete it and run \"docker \
                 login\" again",
                path.display(),
                error.line()
            )
        })?;
        if let Some(login) = login(file, registry, run_helper)
            .with_context(|| format!("cannot read the credentials in {}", path.display()))?
        {
            return Ok(Some(login));
        }
    }
    Ok(None)
}

fn login(
    file: CredentialsFile,
    registry: &LoginScope,
    ask: impl Fn(&HelperName, &str) -> anyhow::Result<Option<Credentials>>,
) -> anyhow::Result<Option<Credentials>> {
    let is_it = |key: &str| {
        let host = key.split_once("://").map_or(key, |(_, rest)| rest).split('/').next();
        host.and_then(|host| host.parse().ok()).as_ref() == Some(registry)
    };
    let own = file.helpers.iter().find(|(key, _)| is_it(key));
    let found = file.auths.iter().find(|(key, _)| is_it(key));
    let address = registry.server_address();
    let known = found.map_or(address.as_str(), |(key, _)| key.as_str());
    let helper = match own {
        Some((key, helper)) => Some((helper, key.as_str())),
        None => file.store.as_ref().map(|store| (store, known)),
    };
    if let Some((helper, key)) = helper.filter(|(helper, _)| !helper.is_empty()) {
        let helper: HelperName = helper.parse()?;
        if let Some(kept) = ask(&helper, key)? {
            return Ok(Some(Credentials { helper: Some(helper), ..kept }));
        }
    }
    let Some((_, entry)) = found.filter(|(_, entry)| !entry.auth.is_empty()) else {
        return Ok(None);
    };
    let text = Zeroizing::new(STANDARD.decode(&entry.auth).context("it is not base64")?);
    let text = std::str::from_utf8(&text).context("it is not UTF-8")?;
    let (user, password) = text.split_once(':').context("it has no password")?;
    let password = password.trim_end_matches('\0');
    Ok(Some(match entry.token.as_str() {
        "" => Credentials::basic(user, password),
        token => Credentials::token(token),
    }))
}

/// Runs a credential helper; returns `None` if it has no credentials for this registry.
fn run_helper(name: &HelperName, key: &str) -> anyhow::Result<Option<Credentials>> {
    let program = name.program();
    let mut child = Command::new(&program)
        .arg("get")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .with_context(|| format!("cannot run {program}"))?;
    if let Some(mut stdin) = child.stdin.take() {
        stdin.write_all(key.as_bytes())?;
    }
    let output = child.wait_with_output()?;
    let message = Zeroizing::new(output.stdout);
    if !output.status.success() {
        let message = String::from_utf8_lossy(&message);
        if message.contains("credentials not found") {
            return Ok(None);
        }
        bail!("{program} fails: {}", message.trim());
    }
    // Some helpers respond with empty fields for a registry that they do not know.
    serde_json::from_slice::<IgnoredAny>(&message)
        .with_context(|| format!("{program} returned no credentials"))?;
    Ok(Credentials::from_helper_output(&message))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(file: &str, registry: &str) -> Option<serde_json::Value> {
        let file = serde_json::from_str(file).unwrap();
        let ask = |helper: &HelperName, key: &str| {
            let has = helper.program() == "docker-credential-pass" && key == "r.example";
            Ok(has.then(|| Credentials::token("t")))
        };
        let login = login(file, &registry.parse().unwrap(), ask).unwrap()?;
        Some(serde_json::to_value(&login).unwrap())
    }

    #[test]
    fn credentials_are_found_under_every_name_of_the_registry() {
        let auth = STANDARD.encode("me:pass:word");
        for (key, registry) in [
            ("https://index.docker.io/v1/", "docker.io"),
            ("https://r.example:5000/v2/", "r.example:5000"),
            ("r.example:5000", "r.example:5000"),
            ("GHCR.io", "ghcr.io"),
            ("https://index.docker.io/v1/", "index.docker.io"),
        ] {
            let file = format!(r#"{{"auths": {{"{key}": {{"auth": "{auth}"}}}}}}"#);
            let login = found(&file, registry).unwrap();
            assert_eq!(login["username"], "me");
            assert_eq!(login["password"], "pass:word");
            assert_eq!(found(&file, "other.example"), None);
        }
    }

    #[test]
    fn a_configured_credential_helper_is_used() {
        for file in [
            r#"{"auths": {"r.example": {}}, "credsStore": "pass"}"#,
            r#"{"credHelpers": {"r.example": "pass"}}"#,
        ] {
            assert_eq!(found(file, "r.example").unwrap()["identitytoken"], "t");
            assert_eq!(found(file, "r.example").unwrap()["helper"], "pass");
            assert_eq!(found(file, "other.example"), None);
        }
    }
}
