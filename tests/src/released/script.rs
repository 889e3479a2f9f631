//! Command lines as users' programs have them, with the exit code and the schema of each answer: what a
//! golden file holds.
//!
//! ```text
//! $ weft node ls --format json
//! exit 0
//! .: array
//! [].id: string
//! ```

use crate::released::shape::Shape;
use anyhow::{Context, ensure};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fmt, fs};
use weft_rig::{Host, contract};

/// A directory on a host in which shell commands find `weft`.
#[derive(Debug)]
pub struct Shell<'a> {
    host: &'a Host,
    dir: PathBuf,
}

impl<'a> Shell<'a> {
    /// Runs this program under the name `weft`, with contexts of its own.
    ///
    /// # Errors
    /// The directory cannot be made.
    pub fn new(host: &'a Host, weft: &Path) -> anyhow::Result<Shell<'a>> {
        let dir = host.dir().join("shell");
        fs::create_dir_all(dir.join("bin"))?;
        symlink(weft, dir.join("bin/weft"))?;
        Ok(Shell { host, dir })
    }

    /// Where commands begin.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Exit code, and both outputs.
    ///
    /// # Errors
    /// It cannot be started, does not end, or was killed.
    pub fn run(&self, line: &str) -> anyhow::Result<(i32, String, String)> {
        let bin = self.dir.join("bin");
        let mut command = Command::new("sh");
        command
            .args(["-c", line])
            .current_dir(&self.dir)
            .env("PATH", format!("{}:/usr/sbin:/usr/bin:/sbin:/bin", bin.display()))
            .env("WEFT_CONFIG", self.dir.join("contexts"))
            .env(contract::SOCKET_ENV, self.host.socket())
            .env_remove("WEFT_CONTEXT");
        let output = self.host.run(command)?;
        let code = output.status.code().with_context(|| format!("killed: {line}"))?;
        Ok((code, output.stdout, output.stderr))
    }
}

/// One command line and its answer.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Call {
    line: String,
    exit: i32,
    /// `None`: the answer is no JSON.
    shape: Option<Shape>,
}

/// Calls in their order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script(Vec<Call>);

impl Script {
    /// Runs command lines, one per line of text; empty ones and comments are left out.
    ///
    /// # Errors
    /// As [`Shell::run`].
    pub fn record(shell: &Shell<'_>, lines: &str) -> anyhow::Result<Script> {
        let lines = lines.lines().map(str::trim);
        let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
        let calls = lines.map(|line| {
            let (exit, stdout, stderr) = shell.run(line)?;
            eprintln!("$ {line}\n{exit} {}", stderr.trim());
            Ok(Call { line: line.to_owned(), exit, shape: Shape::of(&stdout) })
        });
        Ok(Script(calls.collect::<anyhow::Result<_>>()?))
    }

    /// Reads a golden file.
    ///
    /// # Errors
    /// Names the line that cannot be understood.
    pub fn parse(text: &str) -> anyhow::Result<Script> {
        let mut calls: Vec<Call> = Vec::new();
        for line in text.lines().filter(|line| !line.is_empty()) {
            let bad = || format!("not understood: {line:?}");
            if let Some(line) = line.strip_prefix("$ ") {
                calls.push(Call { line: line.to_owned(), exit: 0, shape: None });
                continue;
            }
            let call = calls.last_mut().with_context(bad)?;
            if let Some(code) = line.strip_prefix("exit ") {
                call.exit = code.parse().with_context(bad)?;
            } else {
                let shape = call.shape.get_or_insert_default();
                shape.read(line).with_context(bad)?;
            }
        }
        ensure!(!calls.is_empty(), "no command line");
        Ok(Script(calls))
    }

    /// Runs all of it again, and returns what programs that rely on the answers would stumble over.
    ///
    /// # Errors
    /// As [`Shell::run`].
    pub fn replay(&self, shell: &Shell<'_>) -> anyhow::Result<Vec<String>> {
        let mut broken = Vec::new();
        for call in &self.0 {
            let (exit, stdout, stderr) = shell.run(&call.line)?;
            let mut wrong = Vec::new();
            if exit != call.exit {
                wrong.push(format!("exit code {exit}, not {}: {}", call.exit, stderr.trim()));
            } else if let Some(released) = &call.shape {
                match Shape::of(&stdout) {
                    Some(today) => wrong.extend(released.missing_in(&today)),
                    None => wrong.push(format!("no JSON: {stdout:?}")),
                }
            }
            broken.extend(wrong.iter().map(|wrong| format!("$ {}: {wrong}", call.line)));
        }
        Ok(broken)
    }
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for call in &self.0 {
            writeln!(f, "$ {}\nexit {}", call.line, call.exit)?;
            for line in call.shape.iter().flat_map(Shape::lines) {
                writeln!(f, "{line}")?;
            }
            writeln!(f)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_golden_file_is_read_as_it_was_written() {
        let text = "$ weft node ls --format json\nexit 0\n.: array\n[]: object\n[].id: string\n\n\
                    $ weft nothing\nexit 2\n\n";
        let script = Script::parse(text).expect("a script");
        assert_eq!(script.to_string(), text);
        assert!(Script::parse("exit 0").is_err() && Script::parse("").is_err());
    }
}
