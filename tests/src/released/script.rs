//! Recorded command lines, each with its exit code, its HTTP status if it is a request, and the
//! schema of its output.
//!
//! ```text
//! $ weft node ls --format json
//! exit 0
//! .: array
//! [].id: string
//!
//! $ request GET /v1.44/nodes/nobody
//! exit 0
//! status 404
//! .: object
//! .message: string
//! ```

use crate::released::shape::Shape;
use crate::released::shell::{Outcome, Shell, command_lines};
use anyhow::{Context, ensure};
use std::fmt;

/// One command line and its recorded result.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Call {
    line: String,
    exit: i32,
    /// `None` if the line makes no request to the Engine API.
    status: Option<u16>,
    /// `None` if the output is not JSON.
    shape: Option<Shape>,
}

impl Call {
    /// Lists the incompatible differences between the recorded result and today's.
    fn differences(&self, today: &Outcome) -> Vec<String> {
        if today.exit != self.exit {
            let stderr = today.stderr.trim();
            return vec![format!("exit code {}, not {}: {stderr}", today.exit, self.exit)];
        }
        if today.status != self.status {
            let body = today.stdout.trim();
            return vec![format!("status {:?}, not {:?}: {body}", today.status, self.status)];
        }
        match (&self.shape, Shape::of(&today.stdout)) {
            (None, _) => Vec::new(),
            (Some(recorded), Some(shape)) => recorded.missing_in(&shape),
            (Some(_), None) => vec![format!("not JSON: {:?}", today.stdout)],
        }
    }
}

/// Recorded calls, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script(Vec<Call>);

impl Script {
    /// Runs the command lines of a text and records their results.
    ///
    /// # Errors
    /// A line cannot be started, times out or is killed.
    pub fn record(shell: &Shell<'_>, text: &str) -> anyhow::Result<Script> {
        let mut calls = Vec::new();
        for line in command_lines(text) {
            let outcome = shell.run(&line)?;
            // Lets the user check that each line fails or succeeds for the intended reason.
            eprintln!("$ {line}\n{} {}", outcome.exit, outcome.stderr.trim());
            if let Some(status @ 400..) = outcome.status {
                eprintln!("{status} {}", outcome.stdout.trim());
            }
            calls.push(Call {
                line,
                exit: outcome.exit,
                status: outcome.status,
                shape: Shape::of(&outcome.stdout),
            });
        }
        Ok(Script(calls))
    }

    /// Parses a recording.
    ///
    /// # Errors
    /// A line is invalid, or there is no command line.
    pub fn parse(text: &str) -> anyhow::Result<Script> {
        let mut calls: Vec<Call> = Vec::new();
        for line in text.lines().filter(|line| !line.is_empty()) {
            let invalid = || format!("invalid line: {line:?}");
            if let Some(line) = line.strip_prefix("$ ") {
                calls.push(Call { line: line.to_owned(), ..Call::default() });
                continue;
            }
            let call = calls.last_mut().with_context(invalid)?;
            if let Some(code) = line.strip_prefix("exit ") {
                call.exit = code.parse().with_context(invalid)?;
            } else if let Some(code) = line.strip_prefix("status ") {
                call.status = Some(code.parse().with_context(invalid)?);
            } else {
                call.shape.get_or_insert_default().parse_line(line).with_context(invalid)?;
            }
        }
        ensure!(!calls.is_empty(), "no command line");
        Ok(Script(calls))
    }

    /// Runs all calls again, and lists the changes that would break programs that rely on them.
    ///
    /// # Errors
    /// As [`Script::record`].
    pub fn replay(&self, shell: &Shell<'_>) -> anyhow::Result<Vec<String>> {
        let mut changes = Vec::new();
        for call in &self.0 {
            for difference in call.differences(&shell.run(&call.line)?) {
                changes.push(format!("$ {}: {difference}", call.line));
            }
        }
        Ok(changes)
    }
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for call in &self.0 {
            writeln!(f, "$ {}\nexit {}", call.line, call.exit)?;
            if let Some(status) = call.status {
                writeln!(f, "status {status}")?;
            }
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
    fn a_recording_is_parsed_as_it_was_written() {
        let text = "$ weft node ls --format json\nexit 0\n.: array\n[]: object\n[].id: string\n\n\
                    $ weft nothing\nexit 2\n\n\
                    $ request GET /nothing\nexit 0\nstatus 404\n.: object\n\n";
        let script = Script::parse(text).expect("a valid script");
        assert_eq!(script.to_string(), text);
        assert!(Script::parse("exit 0").is_err() && Script::parse("").is_err());
    }

    #[test]
    fn another_status_code_is_a_difference() {
        let call = Call { status: Some(404), ..Call::default() };
        let response = |status| Outcome {
            exit: 0,
            status: Some(status),
            stdout: String::new(),
            stderr: String::new(),
        };
        assert!(call.differences(&response(404)).is_empty());
        assert_eq!(call.differences(&response(400)).len(), 1);
    }
}
