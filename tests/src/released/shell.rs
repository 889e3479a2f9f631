//! Runs the command lines in the files of a release.

use crate::TIMEOUT;
use crate::released::Release;
use anyhow::{Context, ensure};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use weft_rig::{Host, contract, poll};

/// Defines `request METHOD PATH [BODY]`, which calls Docker's Engine API on the host's daemon. It
/// prints the response body, and writes the status code to a file.
const REQUEST_FUNCTION: &str = r#"request() {
    curl -sS --max-time 50 --unix-socket "$API_SOCKET" -X "$1" "http://localhost$2" \
        ${3:+-H Content-Type:application/json --data-binary "$3"} \
        -o "$STATUS_FILE.body" -w '%{http_code}' >"$STATUS_FILE" && cat "$STATUS_FILE.body"
}"#;

/// The result of a command line.
#[derive(Debug)]
pub(super) struct Outcome {
    pub(super) exit: i32,
    /// HTTP status code, if the line called `request`.
    pub(super) status: Option<u16>,
    pub(super) stdout: String,
    pub(super) stderr: String,
}

/// A working directory on a host, for command lines that use `weft`, `request`, `$RELEASE` (the
/// release's directory) and `$NODE` (the host's address).
#[derive(Debug)]
pub struct Shell<'a> {
    host: &'a Host,
    release: &'a Release,
    dir: PathBuf,
}

impl<'a> Shell<'a> {
    /// Creates a shell that runs this program as `weft`, with its own contexts.
    ///
    /// # Errors
    /// The directory cannot be created.
    pub fn new(host: &'a Host, weft: &Path, release: &'a Release) -> anyhow::Result<Shell<'a>> {
        let dir = host.dir().join("shell");
        fs::create_dir_all(dir.join("bin"))?;
        symlink(weft, dir.join("bin/weft"))?;
        Ok(Shell { host, release, dir })
    }

    /// Returns the working directory.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Runs a command line and returns its standard output.
    ///
    /// # Errors
    /// It fails, or the Engine API responds with an error.
    pub fn run_ok(&self, line: &str) -> anyhow::Result<String> {
        let outcome = self.run(line)?;
        ensure!(
            outcome.exit == 0 && outcome.status.is_none_or(|status| status < 400),
            "$ {line}\nexit code {}\n{}{}",
            outcome.exit,
            outcome.stdout,
            outcome.stderr
        );
        Ok(outcome.stdout)
    }

    /// Runs all command lines of a text. Each must succeed; one that starts with `eventually` is
    /// repeated until it does.
    ///
    /// # Errors
    /// The first line that fails or times out.
    pub fn run_all(&self, text: &str) -> anyhow::Result<()> {
        for line in command_lines(text) {
            match line.strip_prefix("eventually ") {
                Some(line) => {
                    if poll::until(TIMEOUT, || self.run_ok(line).ok()).is_none() {
                        self.run_ok(line).context("timed out")?;
                    }
                }
                None => {
                    self.run_ok(&line)?;
                }
            }
        }
        Ok(())
    }

    /// Runs a file of the release with [`Shell::run_all`], if the release has that file.
    ///
    /// # Errors
    /// As [`Shell::run_all`].
    pub fn run_checks(&self, name: &str) -> anyhow::Result<()> {
        if !self.release.has(name) {
            return Ok(());
        }
        self.run_all(&self.release.read(name)?).with_context(|| format!("a check in {name} failed"))
    }

    /// Runs a command line. Fails only if it cannot be started, times out or is killed.
    pub(super) fn run(&self, line: &str) -> anyhow::Result<Outcome> {
        let bin = self.dir.join("bin");
        let status_file = self.dir.join("status");
        fs::write(&status_file, "")?;
        let mut command = Command::new("sh");
        command
            .args(["-c", &format!("{REQUEST_FUNCTION}\n{line}")])
            .current_dir(&self.dir)
            .env("PATH", format!("{}:/usr/sbin:/usr/bin:/sbin:/bin", bin.display()))
            .env("RELEASE", &self.release.0)
            .env("NODE", self.host.addr().to_string())
            .env("API_SOCKET", self.host.run_dir().join("docker.sock"))
            .env("STATUS_FILE", &status_file)
            .env("WEFT_CONFIG", self.dir.join("contexts"))
            .env(contract::SOCKET_ENV, self.host.socket())
            .env_remove("WEFT_CONTEXT");
        let output = self.host.run(command)?;
        Ok(Outcome {
            exit: output.status.code().with_context(|| format!("killed: {line}"))?,
            status: fs::read_to_string(status_file)?.parse().ok(),
            stdout: output.stdout,
            stderr: output.stderr,
        })
    }
}

/// Splits a text into command lines, without empty lines and comments. A line that ends in a
/// backslash continues on the next one.
pub(super) fn command_lines(text: &str) -> Vec<String> {
    text.split("\\\n")
        .map(str::trim_start)
        .collect::<String>()
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .map(str::to_owned)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_are_dropped_and_continued_lines_are_joined() {
        let text = "# comment\n\nweft node \\\n    ls\nweft version\n";
        assert_eq!(command_lines(text), ["weft node ls", "weft version"]);
    }
}
