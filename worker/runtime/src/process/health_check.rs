//! Executes health check commands in a running task.

use super::Shared;
use crate::shim::TASK_EXEC;
use std::io;
use std::process::{Output, Stdio};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::process::Command;
use weft_proto::TaskId;
use weft_proto::spec::secret_variable::SecretVariables;

/// Additional time for starting and stopping the command on a busy machine.
const MARGIN: Duration = Duration::from_secs(5);
/// Number of characters reported from the end of the command's output.
const REPORTED_CHARS: usize = 200;
/// Number of bytes kept of each stream for that: enough for multibyte characters and trailing blank
/// lines.
const TAIL_BYTES: usize = 4 << 10;

impl Shared {
    /// Executes a health check command in a running task.
    pub(super) async fn check(
        &self,
        task: TaskId,
        command: &[String],
        timeout: Duration,
    ) -> Result<(), String> {
        let dir = self.tasks.dir(task).map_err(|error| error.to_string())?;
        let variables = dir.variables().map_err(|error| error.to_string())?;
        let command = variables.expand_command(command).map_err(|error| error.to_string())?;
        let mut exec = Command::new(&self.config.shim_program);
        exec.arg0("weft")
            .arg(TASK_EXEC)
            .arg(dir.path())
            .arg(timeout.as_millis().to_string())
            .args(command)
            .env_clear()
            .current_dir("/")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        match tokio::time::timeout(timeout + MARGIN, run_to_end(exec)).await {
            Ok(Ok(output)) if output.status.success() => Ok(()),
            Ok(Ok(output)) => Err(describe_failure(&output, &variables)),
            Ok(Err(error)) => Err(format!("it cannot be run: {error}")),
            Err(_) => Err(format!("it took longer than {timeout:?}")),
        }
    }
}

/// Runs a command, and keeps only the end of its output: it is held in the daemon's memory, and a
/// task may print without limit.
async fn run_to_end(mut command: Command) -> io::Result<Output> {
    let mut child = command.spawn()?;
    let (stdout, stderr) = (child.stdout.take(), child.stderr.take());
    let (status, stdout, stderr) =
        tokio::try_join!(child.wait(), read_tail(stdout), read_tail(stderr))?;
    Ok(Output { status, stdout, stderr })
}

/// Reads a stream to its end, and returns its last bytes.
async fn read_tail(stream: Option<impl AsyncRead + Unpin>) -> io::Result<Vec<u8>> {
    let mut held = Vec::new();
    let Some(mut stream) = stream else {
        return Ok(held);
    };
    while stream.read_buf(&mut held).await? > 0 {
        held.drain(..held.len().saturating_sub(TAIL_BYTES));
    }
    Ok(held)
}

/// Formats the exit code and the end of the output.
fn describe_failure(output: &Output, variables: &SecretVariables) -> String {
    let how = match output.status.code() {
        Some(code) => format!("exit code {code}"),
        None => "it was killed".to_owned(),
    };
    let texts = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    let printed = variables.mask(&texts.join(" "));
    let printed = printed.trim();
    let skip = printed.chars().count().saturating_sub(REPORTED_CHARS);
    match printed.chars().skip(skip).collect::<String>() {
        printed if printed.is_empty() => how,
        printed => format!("{how}: {printed}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_end_of_unbounded_output_is_kept() {
        let noise = tokio::io::repeat(b'x').take(8 << 20);
        let held = read_tail(Some(noise.chain(&b"no answer"[..]))).await.unwrap();
        assert!(held.ends_with(b"xno answer"));
        assert_eq!(held.len(), TAIL_BYTES);
        assert!(held.capacity() <= 4 * TAIL_BYTES, "{}", held.capacity());
    }
}
