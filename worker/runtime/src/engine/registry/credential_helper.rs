//! Runs Docker credential helpers, which turn a node's own identity into short-lived credentials.

use std::path::PathBuf;
use std::process::{Output, Stdio};
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use tokio::time::timeout;
use weft_proto::login::{Credentials, HelperName, LoginScope};
use zeroize::Zeroizing;

/// Timeout for a helper, which usually makes one or two requests to its cloud.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of characters of a helper's error that a task's status repeats.
const ERROR_MAX: usize = 200;

/// The credential helpers of this node.
#[derive(Clone, Debug, Default)]
pub struct CredentialHelpers {
    dirs: Vec<PathBuf>,
}

impl CredentialHelpers {
    /// Finds helpers in the absolute directories of a search path.
    pub fn in_path(path: &str) -> Self {
        Self { dirs: std::env::split_paths(path).filter(|dir| dir.is_absolute()).collect() }
    }

    /// Asks a helper for the credentials of a registry.
    ///
    /// # Errors
    /// It is not installed, fails, or has no credentials.
    pub async fn get(&self, name: &HelperName, scope: &LoginScope) -> Result<Credentials, String> {
        let program = name.program();
        let path = self.dirs.iter().map(|dir| dir.join(&program)).find(|path| path.is_file());
        let path = path.ok_or_else(|| format!("{program} is not installed on this node"))?;
        let output = timeout(TIMEOUT, run(path, scope.server_address()))
            .await
            .map_err(|_| format!("{program} did not finish within {} s", TIMEOUT.as_secs()))?
            .map_err(|error| format!("{program} cannot be run: {error}"))?;
        let stdout = Zeroizing::new(output.stdout);
        let credentials = Credentials::from_helper_output(&stdout);
        if output.status.success() {
            return credentials.ok_or_else(|| format!("{program} returned no credentials"));
        }
        // The protocol puts errors on standard output, but some helpers explain them on the other.
        let said = [&output.stderr[..], if credentials.is_none() { &stdout[..] } else { &[] }];
        let said = said.map(String::from_utf8_lossy).join(" ");
        let said = said.split_whitespace().collect::<Vec<_>>().join(" ");
        Err(format!("{program} failed: {}", said.chars().take(ERROR_MAX).collect::<String>()))
    }
}

async fn run(program: PathBuf, server: String) -> std::io::Result<Output> {
    let mut child = Command::new(program)
        .arg("get")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    if let Some(mut stdin) = child.stdin.take() {
        // A helper for one registry need not read its name.
        drop(stdin.write_all(server.as_bytes()).await);
    }
    child.wait_with_output().await
}
