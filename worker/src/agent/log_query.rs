//! Answers a log request: selects tasks, and merges their lines by time.

use futures::{StreamExt, stream};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use weft_desired::Desired;
use weft_proto::error_chain::error_chain;
use weft_proto::log_order::{past_end, past_first, without_past_end};
use weft_proto::log_pattern::{InvalidPattern, LogPattern};
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, TaskId, wire};
use weft_runtime::log::LogFilter;
use weft_runtime::log::store::{LogEvent, LogGap, LogOwner, LogRead, LogStore};
use weft_runtime::{LogStream, RuntimeError, Tail};

/// How long a line is held back for earlier lines of other tasks: briefly if it is new, to keep
/// latency low, and long if it is stored, to allow for a search on a slow disk.
const FOLLOW_REORDER_DELAY: Duration = Duration::from_millis(50);
const STORED_REORDER_DELAY: Duration = Duration::from_secs(45);

pub(super) type LogOutput = stream::BoxStream<'static, wire::LogLine>;

#[derive(Clone)]
pub(super) struct NodeLogs {
    pub(super) node: NodeId,
    pub(super) store: Arc<LogStore>,
    pub(super) desired: Arc<Desired>,
}

impl NodeLogs {
    pub(super) async fn read(self, mut request: wire::LogRequest) -> LogOutput {
        let selection = request.selection.take().unwrap_or_default();
        let read = match parse(&request, &selection.grep) {
            Ok(read) => read,
            Err(error) => return stream::iter([refusal(format!("the pattern {error}"))]).boxed(),
        };
        let listed: BTreeSet<TaskId> =
            request.task_ids.iter().filter_map(|id| id.parse().ok()).collect();
        let wanted = |owner: &LogOwner| selects(&selection, owner) && !listed.contains(&owner.task);
        let mut logs = Vec::new();
        for tasks in self.store.ended(wanted, &read).await {
            let (node, filter) = (self.clone(), read.filter.clone());
            let lines = stream::iter(tasks).flat_map(move |(task, tail)| {
                node.task(task, LogRead { filter: filter.clone(), tail, follow: false })
            });
            logs.push(lines.boxed());
        }
        logs.extend(listed.iter().map(|task| self.task(*task, read.clone())));
        let lines = past_first(logs, STORED_REORDER_DELAY, FOLLOW_REORDER_DELAY);
        let lines = without_omitted(lines, &selection);
        if selection.ordered { lines } else { without_past_end(lines) }
    }

    fn task(&self, task: TaskId, read: LogRead) -> LogOutput {
        let assigned = self.desired.tasks.get(&task).map(|it| (it.name(), it.service.to_string()));
        let (task_name, service_id) = assigned
            .or_else(|| self.store.owner(task).map(|it| (it.name.clone(), it.service.to_string())))
            .unwrap_or_else(|| (task.short().to_owned(), String::new()));
        let (task_id, node_id) = (task.to_string(), self.node.to_string());
        let source =
            wire::LogLine { task_id, task_name, service_id, node_id, ..Default::default() };
        let lines = self.store.read(task, read).map(move |event| match event {
            Ok(LogEvent::PastEnd) => past_end(),
            // Not `Missing`, with which an empty search fails: no retry would find more.
            Ok(LogEvent::Gap(gap)) => wire::LogLine { note: describe(gap), ..source.clone() },
            Ok(LogEvent::Line(line)) => wire::LogLine {
                at_ms: Timestamp::from(line.time).as_millis(),
                stderr: line.stream == LogStream::Stderr,
                line: line.bytes.to_vec(),
                ..source.clone()
            },
            Err(error) => {
                let mark = if keeps_none(&error) {
                    wire::LogMark::Unspecified
                } else {
                    wire::LogMark::Missing
                };
                wire::LogLine { note: error_chain(&error), mark: mark.into(), ..source.clone() }
            }
        });
        lines.boxed()
    }
}

/// Drops the output of the streams that the reader does not show. Notes and marks stay.
fn without_omitted(lines: LogOutput, selection: &wire::LogSelection) -> LogOutput {
    let wire::LogSelection { omit_stdout, omit_stderr, .. } = *selection;
    let shown = lines.filter(move |line| {
        let is_output = line.note.is_empty() && line.mark() == wire::LogMark::Unspecified;
        let is_omitted = if line.stderr { omit_stderr } else { omit_stdout };
        std::future::ready(!(is_output && is_omitted))
    });
    shown.boxed()
}

fn describe(gap: LogGap) -> String {
    let time = |at| Timestamp::from(at).rfc3339();
    format!(
        "lines from {} to {} may be missing: its log was rotated before they were stored",
        gap.from.map_or_else(|| "its start".to_owned(), time),
        time(gap.to)
    )
}

/// Builds the note for a request that is not answered.
pub(super) fn refusal(note: String) -> wire::LogLine {
    wire::LogLine { note, mark: wire::LogMark::Missing.into(), ..wire::LogLine::default() }
}

/// Checks for a log driver that cannot be read, which is the user's choice.
fn keeps_none(error: &RuntimeError) -> bool {
    matches!(error, RuntimeError::Logs { source, .. } if source.kind() == std::io::ErrorKind::Unsupported)
}

fn parse(request: &wire::LogRequest, grep: &str) -> Result<LogRead, InvalidPattern> {
    let filter = LogFilter {
        since: time(request.since_ms),
        before: time(request.until_ms)
            .and_then(|until| until.checked_add(Duration::from_millis(1))),
        pattern: LogPattern::new(grep)?,
    };
    let last = Tail::Last(usize::try_from(request.tail).unwrap_or(usize::MAX));
    Ok(LogRead { filter, tail: if request.all { Tail::All } else { last }, follow: request.follow })
}

fn time(millis: i64) -> Option<SystemTime> {
    let millis = u64::try_from(millis).ok().filter(|millis| *millis > 0)?;
    UNIX_EPOCH.checked_add(Duration::from_millis(millis))
}

fn selects(selection: &wire::LogSelection, owner: &LogOwner) -> bool {
    let wire::LogSelection { service_ids, stack, name, service_names, .. } = selection;
    let is_id = |id: &str| name.len() >= owner.task.short().len() && id.starts_with(name.as_str());
    let has_name = [owner.service_name.as_str(), owner.name.as_str()].contains(&name.as_str())
        || is_id(owner.task.as_str())
        || is_id(owner.service.as_str());
    let has_stack = owner.stack.as_ref().is_some_and(|own| own.as_str() == stack);
    let fits = if stack.is_empty() { has_name } else { has_stack && (has_name || name.is_empty()) };
    let is_shown = service_names.is_empty()
        || service_names.iter().any(|it| it == owner.service_name.as_str());
    service_ids.iter().any(|id| id == owner.service.as_str()) || (fits && is_shown)
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::ServiceId;

    #[test]
    fn the_removed_tasks_of_other_services_of_the_stack_are_not_read() {
        let owner = LogOwner {
            task: TaskId::from_entropy(7),
            name: "web.1".to_owned(),
            service: ServiceId::from_entropy(1),
            service_name: "web".parse().unwrap(),
            stack: "shop".parse().ok(),
            has_image: true,
            spec: 0,
            created: Timestamp::default(),
        };
        let selected = |name: &str| {
            let (stack, service_names) = ("shop".to_owned(), vec![name.to_owned()]);
            selects(&wire::LogSelection { stack, service_names, ..Default::default() }, &owner)
        };
        assert!(selected("web"));
        assert!(!selected("db"));
    }

    #[tokio::test]
    async fn a_stream_that_is_not_shown_is_not_sent() {
        let output = |stderr| wire::LogLine { stderr, ..Default::default() };
        let lines = [output(false), output(true), refusal("gone".to_owned()), past_end()];
        let selection = wire::LogSelection { omit_stdout: true, ..Default::default() };
        let sent: Vec<_> =
            without_omitted(stream::iter(lines.clone()).boxed(), &selection).collect().await;
        assert_eq!(sent, lines[1..]);
    }

    #[test]
    fn a_name_or_id_selects_nothing_outside_the_given_stack() {
        let task = TaskId::from_entropy(7);
        let selected = |own: &str, stack: &str, name: &str| {
            let owner = LogOwner {
                task,
                name: "web.1".to_owned(),
                service: ServiceId::from_entropy(1),
                service_name: "web".parse().unwrap(),
                stack: own.parse().ok(),
                has_image: true,
                spec: 0,
                created: Timestamp::default(),
            };
            let (stack, name) = (stack.to_owned(), name.to_owned());
            selects(&wire::LogSelection { stack, name, ..Default::default() }, &owner)
        };
        for name in ["web", "web.1", task.as_str(), task.short(), ""] {
            assert!(selected("shop", "shop", name), "{name}");
            assert!(!selected("bank", "shop", name) && !selected("", "shop", name), "{name}");
            assert_eq!(selected("shop", "", name), !name.is_empty());
        }
        assert!(!selected("shop", "shop", "db") && !selected("shop", "", &task.as_str()[..3]));
    }
}
