//! Fetches the last lines of the tasks that explain problems. They are never stored.

use crate::agents::logs::{LogSource, last_lines};
use crate::notifications::Message;
use crate::notifications::escape::log_line;
use crate::notifications::message::{LOG_LINES, may_see};
use crate::notifications::sender::Notifier;
use futures::future::join_all;
use weft_proto::TaskId;
use weft_proto::object::{NotificationStatus, Receiver};

/// Maximum number of tasks whose lines a message has.
const MAX_TASKS: usize = 3;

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
    let lines = last_lines(logs, task, LOG_LINES.into()).await;
    (key, lines.iter().map(|line| log_line(line)).collect())
}
