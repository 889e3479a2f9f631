//! Fetches the last lines of the tasks that explain problems. They are never stored.

use crate::agents::logs::{LogSource, last_lines};
use crate::notifier::Notifier;
use futures::future::join_all;
use weft_core::notifications::Message;
use weft_core::notifications::escape::log_line;
use weft_core::notifications::message::{LOG_LINES, may_see};
use weft_proto::TaskId;
use weft_proto::object::{NotificationStatus, Receiver};

/// Maximum number of tasks whose lines a message has.
const MAX_TASKS: usize = 3;
/// Number of lines in which the beginning of a stack trace is looked for.
const MAX_TRACE: u8 = 200;

impl Notifier {
    /// Adds the lines that the receiver may see, as far as they can be read.
    pub(super) async fn add_last_lines(&self, receiver: &Receiver, message: &mut Message) {
        let timeline = self.judge.timeline();
        let reads: Vec<_> = message
            .all()
            .filter(|news| news.status == NotificationStatus::Problem)
            .filter_map(|news| timeline.active().find(|(problem, _)| problem.key == news.key))
            .filter(|(problem, _)| may_see(receiver, problem))
            .filter_map(|(problem, _)| Some((problem.key.clone(), problem.task?)))
            .take(MAX_TASKS)
            .map(|(key, task)| read(&*self.logs, key, task))
            .collect();
        message.logs = join_all(reads).await.into_iter().collect();
    }
}

async fn read(logs: &dyn LogSource, key: String, task: TaskId) -> (String, Vec<String>) {
    let lines = last_lines(logs, task, MAX_TRACE.into()).await;
    (key, excerpt(&lines).iter().map(|line| log_line(line)).collect())
}

/// Returns the last lines; of a long stack trace, the error and the first frames.
fn excerpt(lines: &[String]) -> &[String] {
    let count = usize::from(LOG_LINES).min(lines.len());
    let error = lines.iter().rposition(|line| line.starts_with(|c: char| !c.is_whitespace()));
    &lines[error.unwrap_or(usize::MAX).min(lines.len() - count)..][..count]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_stack_trace_keeps_its_error() {
        let mut lines = vec!["started".to_owned(), "FATAL".to_owned()];
        assert_eq!(excerpt(&lines), lines);
        lines.extend((0..25).map(|frame| format!("\tat {frame}")));
        assert_eq!(excerpt(&lines), &lines[1..11]);
        lines.push("KeyError".to_owned());
        assert_eq!(excerpt(&lines), &lines[18..]);
    }
}
