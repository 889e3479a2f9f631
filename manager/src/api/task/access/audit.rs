//! Writes access to a task to the audit log: once before it starts, so that nothing goes
//! unrecorded, and once with its outcome.

use crate::api::control_service::ControlService;
use crate::consensus::propose::Proposer;
use crate::request_context;
use crate::request_context::RequestContext;
use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;
use weft_commands::error::ApiError;
use weft_proto::access::{AccessOperation, ExecSpec};
use weft_proto::command::{Change, Precondition};
use weft_proto::object::{ObjectKey, Task};
use weft_proto::spec::TaskSpec;
use weft_proto::wire::AccessEnded;
use weft_proto::{CommandId, TaskId};

/// Attempts to record the outcome: about ten minutes, which outlasts an election.
const ATTEMPTS: u32 = 40;
/// Delay between attempts; each attempt itself waits for a leader.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// An access to a task whose start is in the audit log.
pub(super) struct AccessRecord {
    proposer: Arc<dyn Proposer>,
    /// Idempotency key of the final record.
    id: CommandId,
    task: TaskId,
    caller: Option<RequestContext>,
    words: AccessSummary,
}

impl AccessRecord {
    /// Records the start of an access. Fails if that cannot be committed: nothing may go
    /// unrecorded.
    pub(super) async fn begin(
        control: &ControlService,
        task: &Task,
        order: &AccessOperation,
    ) -> Result<Self, ApiError> {
        let words = AccessSummary::of(order, &task.name(), &task.spec);
        request_context::set_summary(words.begun());
        control.proposer.propose(no_change(task.id)).await?;
        Ok(AccessRecord {
            proposer: control.proposer.clone(),
            id: CommandId::from_entropy(control.bits()),
            task: task.id,
            caller: request_context::ungranted(String::new()),
            words,
        })
    }

    /// Records the outcome, even if the caller's permissions were revoked.
    pub(super) async fn end(self, lasted: Duration, ended: Option<&AccessEnded>) {
        let AccessRecord { proposer, id, task, caller, words } = self;
        let summary = words.ended(lasted, ended);
        let record = async move {
            request_context::set_summary(summary.clone());
            for _ in 0..ATTEMPTS {
                match proposer.propose_as(id, no_change(task)).await {
                    Ok(_) => return,
                    Err(error) => tracing::debug!(%error, "audit record delayed"),
                }
                sleep(RETRY_DELAY).await;
            }
            tracing::error!(%summary, "audit record dropped: no leader for too long");
        };
        request_context::serve(caller, record).await;
    }
}

/// A transaction that changes nothing, and is recorded with its actor.
fn no_change(task: TaskId) -> Vec<Change> {
    vec![Change::Guard { key: ObjectKey::Task(task), expect: Precondition::Any }]
}

/// Describes an access for the audit log.
#[derive(Clone, Debug, PartialEq, Eq)]
struct AccessSummary {
    /// As in `exec in db.1`.
    what: String,
    /// As in `pg_dump shop`.
    details: String,
    /// Whether the outcome includes an exit code.
    has_code: bool,
}

impl AccessSummary {
    fn of(order: &AccessOperation, task: &str, spec: &TaskSpec) -> Self {
        let words =
            |what: String, details: String| AccessSummary { what, details, has_code: false };
        match order {
            AccessOperation::Exec(order) => {
                AccessSummary { has_code: true, ..words(format!("exec in {task}"), command(order)) }
            }
            AccessOperation::Attach => {
                let entrypoint =
                    spec.image.iter().flat_map(|image| image.entrypoint.iter().flatten());
                let line: Vec<_> =
                    entrypoint.chain(&spec.command).map(|word| quoted(word)).collect();
                AccessSummary { has_code: true, ..words(format!("run of {task}"), line.join(" ")) }
            }
            AccessOperation::Forward(ports) => {
                let ports: Vec<String> = ports.iter().map(ToString::to_string).collect();
                words(format!("forward to {task}"), format!("port {}", ports.join(", ")))
            }
            AccessOperation::Connect { port, .. } => {
                words(format!("forward to {task}"), format!("port {port}"))
            }
            AccessOperation::ReadFiles { path, .. } => {
                words(format!("cp from {task}"), quoted(path))
            }
            AccessOperation::WriteFiles { path, .. } => {
                words(format!("cp to {task}"), quoted(path))
            }
        }
    }

    fn begun(&self) -> String {
        format!("{} began: {}", self.what, self.details)
    }

    /// The details come last, since long records are truncated.
    fn ended(&self, lasted: Duration, ended: Option<&AccessEnded>) -> String {
        let how = match ended {
            None => "was cut off".to_owned(),
            Some(ended) if self.has_code => format!("ended with exit code {}", ended.code),
            Some(AccessEnded { code: 0, .. }) => "ended".to_owned(),
            Some(_) => "failed".to_owned(),
        };
        let after = time(lasted);
        format!("{} {how} after {after}: {}", self.what, self.details)
    }
}

/// Formats a command as a shell command line, without the values of its environment variables.
fn command(order: &ExecSpec) -> String {
    let mut text = String::new();
    if let Some(user) = &order.user {
        let _ = write!(text, "-u {} ", quoted(user));
    }
    for name in order.variables() {
        let _ = write!(text, "-e {} ", quoted(name));
    }
    let words: Vec<String> = order.command.iter().map(|word| quoted(word)).collect();
    text + &words.join(" ")
}

/// Quotes an argument where a shell would need it, and escapes control characters.
fn quoted(word: &str) -> String {
    let plain = |c: char| c.is_alphanumeric() || "_./:=@%+,-".contains(c);
    if !word.is_empty() && word.chars().all(plain) { word.to_owned() } else { format!("{word:?}") }
}

fn time(lasted: Duration) -> String {
    let all = lasted.as_secs();
    let (hours, minutes, seconds) = (all / 3600, all / 60 % 60, all % 60);
    match (hours, minutes) {
        (0, 0) => format!("{:.1}s", lasted.as_secs_f64()),
        (0, _) => format!("{minutes}m{seconds}s"),
        (_, _) => format!("{hours}h{minutes}m{seconds}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ended(code: i32) -> AccessEnded {
        AccessEnded { code, message: String::new() }
    }

    #[test]
    fn a_command_is_recorded_without_the_values_of_its_variables() {
        let order = AccessOperation::Exec(ExecSpec {
            command: ["sh", "-c", "echo hi\u{1b}[2J"].map(str::to_owned).into(),
            environment: vec!["PGPASSWORD=hunter2".to_owned()],
            user: Some("postgres".to_owned()),
            ..ExecSpec::default()
        });
        let words = AccessSummary::of(&order, "db.1", &TaskSpec::of(["true"]));
        let typed = r#"-u postgres -e PGPASSWORD sh -c "echo hi\u{1b}[2J""#;
        assert_eq!(words.begun(), format!("exec in db.1 began: {typed}"));
        assert_eq!(
            words.ended(Duration::from_millis(1234), Some(&ended(3))),
            format!("exec in db.1 ended with exit code 3 after 1.2s: {typed}")
        );
        assert_eq!(
            words.ended(Duration::from_secs(3725), None),
            format!("exec in db.1 was cut off after 1h2m5s: {typed}")
        );
    }

    #[test]
    fn ports_and_files_are_recorded() {
        let forward = AccessSummary::of(
            &AccessOperation::Forward(vec![80, 443]),
            "web.1",
            &TaskSpec::of(["true"]),
        );
        assert_eq!(forward.begun(), "forward to web.1 began: port 80, 443");
        let read =
            AccessOperation::ReadFiles { path: "/etc/my file".to_owned(), prefix: String::new() };
        let read = AccessSummary::of(&read, "web.1", &TaskSpec::of(["true"]));
        let minute = Duration::from_secs(61);
        let text = |code| read.ended(minute, Some(&ended(code)));
        assert_eq!(text(0), r#"cp from web.1 ended after 1m1s: "/etc/my file""#);
        assert_eq!(text(1), r#"cp from web.1 failed after 1m1s: "/etc/my file""#);
    }
}
