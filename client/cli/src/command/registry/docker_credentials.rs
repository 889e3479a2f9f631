//! Reads the local user's registry credentials, as stored by `docker login` and `podman login`.

use anyhow::{Context as _, bail};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use zeroize::Zeroizing;

/// Username that credential helpers return when they store a token instead of a password.
const TOKEN_USER: &str = "<token>";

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

/// Output of a credential helper.
#[derive(Deserialize)]
struct HelperOutput {
    #[serde(rename = "Username")]
    username: String,
    #[serde(rename = "Secret")]
    secret: String,
}

/// Returns the credentials for a registry from the first file that has them, encoded as the content
/// of the cluster's secret.
///
/// # Errors
/// A file is invalid, or its credential helper fails.
pub(super) fn find(
    files: &[PathBuf],
    registry: &str,
) -> anyhow::Result<Option<Zeroizing<Vec<u8>>>> {
    for path in files {
        let Ok(text) = std::fs::read(path).map(Zeroizing::new) else {
            continue;
        };
        let file: CredentialsFile = serde_json::from_slice(&text)
            .with_context(|| format!("invalid credentials file {}", path.display()))?;
        if let Some(login) = login(file, registry, run_helper)
            .with_context(|| format!("cannot read the credentials in {}", path.display()))?
        {
            return Ok(Some(login));
        }
    }
    Ok(None)
}

/// Returns the registry name for a key of the file: `https://index.docker.io/v1/` is `docker.io`.
fn registry_of(key: &str) -> &str {
    let host = key.split_once("://").map_or(key, |(_, rest)| rest);
    match host.split('/').next().unwrap_or(host) {
        "index.docker.io" | "registry-1.docker.io" => "docker.io",
        host => host,
    }
}

fn login(
    file: CredentialsFile,
    registry: &str,
    ask: impl Fn(&str, &str) -> anyhow::Result<Option<HelperOutput>>,
) -> anyhow::Result<Option<Zeroizing<Vec<u8>>>> {
    let is_it = |key: &str| registry_of(key) == registry;
    let own = file.helpers.iter().find(|(key, _)| is_it(key));
    let found = file.auths.iter().find(|(key, _)| is_it(key));
    let known = found.map_or(registry, |(key, _)| key.as_str());
    let helper = match own {
        Some((key, helper)) => Some((helper, key.as_str())),
        None => file.store.as_ref().map(|store| (store, known)),
    };
    if let Some((helper, key)) = helper
        && let Some(kept) = ask(helper, key)?
    {
        return Ok(Some(match kept.username.as_str() {
            TOKEN_USER => encode(&[("identitytoken", &kept.secret)])?,
            user => encode(&[("username", user), ("password", &kept.secret)])?,
        }));
    }
    let Some((_, entry)) = found.filter(|(_, entry)| !entry.auth.is_empty()) else {
        return Ok(None);
    };
    let text = Zeroizing::new(STANDARD.decode(&entry.auth).context("it is not base64")?);
    let text = std::str::from_utf8(&text).context("it is not UTF-8")?;
    let (user, password) = text.split_once(':').context("it has no password")?;
    let password = password.trim_end_matches('\0');
    Ok(Some(match entry.token.as_str() {
        "" => encode(&[("username", user), ("password", password)])?,
        token => encode(&[("identitytoken", token)])?,
    }))
}

fn encode(fields: &[(&str, &str)]) -> anyhow::Result<Zeroizing<Vec<u8>>> {
    let fields: BTreeMap<_, _> = fields.iter().copied().collect();
    Ok(Zeroizing::new(serde_json::to_vec(&fields)?))
}

/// Runs a credential helper; returns `None` if it has no credentials for this registry.
fn run_helper(name: &str, key: &str) -> anyhow::Result<Option<HelperOutput>> {
    if Path::new(name).components().count() != 1 {
        bail!("invalid helper {name:?}: expected a name such as pass");
    }
    let program = format!("docker-credential-{name}");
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
    let kept = serde_json::from_slice(&message);
    Ok(Some(kept.with_context(|| format!("{program} returned no credentials"))?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(file: &str, registry: &str) -> Option<serde_json::Value> {
        let file = serde_json::from_str(file).unwrap();
        let ask = |helper: &str, key: &str| {
            let has = helper == "pass" && key == "r.example";
            Ok(has
                .then(|| HelperOutput { username: TOKEN_USER.to_owned(), secret: "t".to_owned() }))
        };
        let login = login(file, registry, ask).unwrap()?;
        Some(serde_json::from_slice(&login).unwrap())
    }

    #[test]
    fn credentials_are_found_under_every_name_of_the_registry() {
        let auth = STANDARD.encode("me:pass:word");
        for (key, registry) in [
            ("https://index.docker.io/v1/", "docker.io"),
            ("https://r.example:5000/v2/", "r.example:5000"),
            ("r.example:5000", "r.example:5000"),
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
            assert_eq!(found(file, "other.example"), None);
        }
    }
}
