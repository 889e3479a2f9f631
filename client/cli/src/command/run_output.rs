//! Waits for the task of `weft run`, and attaches to it.

use crate::cli_context::CliContext;
use crate::command::{exec, run_streams};
use crate::convergence::progress_reporter::ProgressReporter;
use crate::error::is_transient;
use crate::{fetch, terminal};
use anyhow::bail;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use weft_client::Client;
use weft_client::convergence::Observer;
use weft_client::task_stream::{StreamError, TaskStream};
use weft_proto::access::{AccessOperation, AttachedStreams, NOT_RUN};
use weft_proto::object::{Service, Task};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::wire::AccessEnded;
use weft_proto::wire::access_frame::Kind;

/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// If the command has not started after this long, the reason is printed.
const SLOW_START: Duration = Duration::from_secs(1);

/// Passes on the command's streams, and returns how it ended.
pub(super) async fn follow(
    context: &CliContext,
    client: &Client,
    service: &Service,
    streams: AttachedStreams,
    interactive: bool,
) -> anyhow::Result<AccessEnded> {
    let name = service.spec.name.as_str();
    let mut progress = ProgressReporter::new(name, true, context.terminal.as_ref());
    let started = Instant::now();
    loop {
        let tasks = match fetch::tasks(client, service.id.as_str()).await {
            Ok((tasks, _)) => tasks,
            Err(error) if is_transient(&error) => Vec::new(),
            Err(error) => return Err(error),
        };
        let newest = tasks.iter().max_by_key(|task| (task.meta.created_at, task.id));
        match newest.map(|task| (task, step(task))) {
            Some((task, Step::Attach)) => {
                progress.clear();
                match TaskStream::open(client, task.id.as_str(), &AccessOperation::Attach).await {
                    Ok(stream) if streams.terminal.is_some() => {
                        return pass_on(stream, streams).await;
                    }
                    Ok(stream) => {
                        return run_streams::pass_on(
                            client,
                            task.id,
                            stream,
                            streams.input,
                            interactive,
                        )
                        .await;
                    }
                    Err(StreamError::Refused(ended)) => {
                        return Ok(AccessEnded { code: NOT_RUN.into(), ..ended });
                    }
                    Err(error) => {
                        let error = exec::unwrap_io_error(error);
                        // The node starts the command at most once, so this can be repeated.
                        if !is_transient(&error) {
                            return Err(error);
                        }
                    }
                }
            }
            Some((_, Step::OutputLost)) => {
                progress.clear();
                bail!("the command ran, but its output did not reach this client");
            }
            Some((task, Step::Failed)) => {
                progress.clear();
                let status = &task.status;
                let reason = [status.error.as_str(), status.message.as_str()];
                let reason = reason.into_iter().find(|reason| !reason.is_empty());
                bail!("the command did not run: {}", reason.unwrap_or("unknown reason"));
            }
            Some((task, Step::Wait)) if started.elapsed() >= SLOW_START => {
                progress.show_error(&task.status.message);
            }
            Some((_, Step::Wait)) | None => {}
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Passes on the streams of a command, and the changes to the size of its terminal.
async fn pass_on(stream: TaskStream, streams: AttachedStreams) -> anyhow::Result<AccessEnded> {
    let (events, queue) = mpsc::channel(1);
    let mut window = signal(SignalKind::window_change())?;
    let resize = async {
        // The size may have changed while the task was being prepared.
        while events.send(Kind::Size(terminal::size().into())).await.is_ok()
            && window.recv().await.is_some()
        {}
        std::future::pending().await
    };
    tokio::select! {
        ended = exec::pass_on(stream, streams.input, true, queue) => ended,
        never = resize => never,
    }
}

/// Next action for the newest task of the job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// The task has not started, or is being replaced.
    Wait,
    /// The task waits for its client.
    Attach,
    /// The command has run without this client being attached.
    OutputLost,
    /// The command never started, or its exit status is unknown.
    Failed,
}

fn step(task: &Task) -> Step {
    let state = task.status.state;
    let started =
        task.node.is_some() && state >= TaskState::Starting && state != TaskState::Rejected;
    match (state.is_terminal(), task.status.exit_code) {
        _ if started && task.is_wanted() => Step::Attach,
        (false, _) => Step::Wait,
        (true, Some(_)) => Step::OutputLost,
        // Its node is down or drained: another task replaces it.
        (true, None) if task.desired != DesiredState::Running => Step::Wait,
        (true, None) => Step::Failed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_objects;

    #[test]
    fn an_attached_task_never_yields_an_exit_code_without_its_output() {
        let service = test_objects::service(1);
        let next = |state, code| {
            let mut task = test_objects::task(&service, 1, 1, state);
            (task.node, task.status.exit_code) = (Some(weft_proto::NodeId::from_entropy(1)), code);
            step(&task)
        };
        assert_eq!(next(TaskState::Preparing, None), Step::Wait);
        assert_eq!(next(TaskState::Starting, None), Step::Attach);
        assert_eq!(next(TaskState::Complete, Some(0)), Step::OutputLost);
        assert_eq!(next(TaskState::Failed, None), Step::Failed);
        assert_eq!(next(TaskState::Rejected, None), Step::Failed);
        let mut lost = test_objects::task(&service, 1, 1, TaskState::Shutdown);
        lost.desired = DesiredState::Shutdown;
        assert_eq!(step(&lost), Step::Wait, "another one comes");
    }
}
