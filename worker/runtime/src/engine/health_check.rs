//! Executes health checks in containers.

use crate::engine::client::Engine;
use bollard::errors::Error;
use bollard::exec::{CreateExecOptions, StartExecOptions, StartExecResults};
use futures::StreamExt;
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::{Pid, getsid};
use std::time::Duration;
use weft_proto::spec::secret_variable::SecretVariables;

/// Number of characters reported from the end of the command's output.
const REPORTED_CHARS: usize = 200;
/// Number of bytes kept for that: a check may print without limit.
const TAIL_BYTES: usize = 4 << 10;
/// How often, and at which interval, a check that has timed out is looked for until it has a process.
const KILL_ATTEMPTS: usize = 60;
const KILL_RETRY: Duration = Duration::from_millis(500);

/// Reasons why a check did not succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum CheckError {
    /// It failed or could not be executed; the message has its exit code and last output.
    Failed(String),
    /// The engine is not responding, which implies nothing about the task.
    Unresponsive,
}

impl From<Error> for CheckError {
    fn from(error: Error) -> Self {
        // An unparsable response still counts as a response: a retry would get the same.
        let silent = matches!(
            error,
            Error::IOError { .. }
                | Error::HttpClientError { .. }
                | Error::HyperResponseError { .. }
                | Error::HyperLegacyError { .. }
                | Error::RequestTimeoutError
        );
        if silent { Self::Unresponsive } else { Self::Failed(format!("it cannot be run: {error}")) }
    }
}

/// Executes a command in a container, and kills it after `timeout`. The values of `variables` are masked
/// in its output.
pub(super) async fn check(
    engine: &Engine,
    container: &str,
    command: &[String],
    variables: &SecretVariables,
    timeout: Duration,
) -> Result<(), CheckError> {
    let options = CreateExecOptions {
        cmd: Some(command.to_vec()),
        attach_stdout: Some(true),
        attach_stderr: Some(true),
        ..CreateExecOptions::default()
    };
    let exec = engine.docker.create_exec(container, options).await?.id;
    let run = async {
        // Without options, bollard would first ask the engine whether it has a terminal.
        let started = engine.docker.start_exec(&exec, Some(StartExecOptions::default())).await?;
        let StartExecResults::Attached { mut output, .. } = started else {
            return Ok::<_, CheckError>(Vec::new());
        };
        let mut tail = Vec::new();
        while let Some(Ok(chunk)) = output.next().await {
            tail.extend_from_slice(chunk.as_ref());
            tail.drain(..tail.len().saturating_sub(TAIL_BYTES));
        }
        Ok(tail)
    };
    let ended = tokio::time::timeout(timeout, run).await;
    let Ok(output) = ended else {
        kill_exec(engine, &exec).await?;
        let why = format!("it took longer than {timeout:?}");
        return Err(CheckError::Failed(why));
    };
    let seen = engine.docker.inspect_exec(&exec).await?;
    match (output?, seen.exit_code) {
        (_, Some(0)) => Ok(()),
        (output, code) => Err(CheckError::Failed(describe_failure(code, &output, variables))),
    }
}

/// Ends a check with all that it has started, so that the next one does not run beside it. The engine
/// has no API for that.
async fn kill_exec(engine: &Engine, exec: &str) -> Result<(), CheckError> {
    for _ in 0..KILL_ATTEMPTS {
        let seen = engine.docker.inspect_exec(exec).await?;
        if seen.running != Some(true) {
            break;
        }
        // On a busy node, the engine may not have started it yet.
        if let Some(pid) = seen.pid.and_then(|pid| i32::try_from(pid).ok()).filter(|pid| *pid > 1) {
            kill_session(Pid::from_raw(pid));
            break;
        }
        tokio::time::sleep(KILL_RETRY).await;
    }
    Ok(())
}

/// Kills a process and its session, which runc and crun create for each exec. Its process group is not
/// enough, since programs like `timeout` create their own.
fn kill_session(leader: Pid) {
    // Errors mean that a process has just exited.
    let _ = killpg(leader, Signal::SIGKILL);
    let _ = kill(leader, Signal::SIGKILL);
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let processes = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    for pid in processes.map(Pid::from_raw).filter(|pid| getsid(Some(*pid)) == Ok(leader)) {
        let _ = kill(pid, Signal::SIGKILL);
    }
}

/// Formats the exit code and the end of the output.
fn describe_failure(code: Option<i64>, output: &[u8], variables: &SecretVariables) -> String {
    let how = match code {
        Some(code) => format!("exit code {code}"),
        None => "it has no exit code".to_owned(),
    };
    let text = variables.mask(&String::from_utf8_lossy(output));
    let text = without_progress_meter(text.trim());
    let skip = text.chars().count().saturating_sub(REPORTED_CHARS);
    match text.chars().skip(skip).collect::<String>() {
        text if text.is_empty() => how,
        text => format!("{how}: {text}"),
    }
}

/// Returns what follows the last line that was redrawn, as by curl without `-s`, if anything does.
fn without_progress_meter(text: &str) -> &str {
    let mut returns = text.rmatch_indices('\r').map(|(at, _)| &text[at + 1..]);
    let redrawn = returns.find(|rest| !rest.starts_with('\n'));
    redrawn.and_then(|rest| rest.split_once('\n')).map_or(text, |(_, after)| after)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_is_retried_only_if_the_engine_is_unresponsive() {
        let unreadable = serde_json::from_str::<u8>("no").unwrap_err();
        for (error, silent) in [
            (Error::from(unreadable), false),
            (Error::from(std::io::Error::other("gone")), true),
            (Error::RequestTimeoutError, true),
        ] {
            let error = CheckError::from(error);
            assert_eq!(error == CheckError::Unresponsive, silent, "{error:?}");
        }
    }

    #[test]
    fn a_failed_check_reports_the_end_of_its_output() {
        let none = SecretVariables::default();
        assert_eq!(describe_failure(Some(1), b" \n", &none), "exit code 1");
        let curl = b"  % Total\n\r  0  0 --:--:--\r  0  0 --:--:--\ncurl: (7) refused\r\nby it\n";
        assert_eq!(
            describe_failure(Some(7), curl, &none),
            "exit code 7: curl: (7) refused\r\nby it"
        );
        let long = ["x".repeat(300), "refused\n".to_owned()].concat();
        let text = describe_failure(Some(7), long.as_bytes(), &none);
        assert!(text.starts_with("exit code 7: xxx") && text.ends_with("xrefused"), "{text}");
    }

    #[test]
    fn a_secret_value_is_masked_before_the_output_is_cut() {
        let mut variables = SecretVariables::default();
        variables.insert("pw", b"hunter2").unwrap();
        let output = ["hunter2", &".".repeat(REPORTED_CHARS - 4)].concat();
        let text = describe_failure(Some(1), output.as_bytes(), &variables);
        assert!(text.starts_with("exit code 1: :pw}..."), "{text}");
    }
}
