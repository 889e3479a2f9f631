//! Names the tasks that a change cannot reach. Nobody waits for a node that is down, since it may never
//! return, but its containers can outlive its daemon or its network.

use std::collections::BTreeMap;
use std::fmt;
use weft_deploy::progress::Progress;
use weft_proto::object::{Node, Task};
use weft_proto::task_state::TaskState;

/// Names of tasks that are not known to have ended, by the host name of their node.
#[derive(Debug, Default)]
pub(super) struct UnreachedTasks(BTreeMap<String, Vec<String>>);

impl UnreachedTasks {
    pub(super) fn add(&mut self, node: &Node, task: String) {
        self.0.entry(node.description.hostname.clone()).or_default().push(task);
    }

    /// Adds those `tasks` of a node that is down which may still run: it was given them, and has not
    /// reported their end.
    pub(super) fn add_alive<'a>(&mut self, node: &Node, tasks: impl IntoIterator<Item = &'a Task>) {
        for task in tasks {
            let state = task.status.state;
            if state >= TaskState::Assigned && !state.is_terminal() {
                self.add(node, task.name());
            }
        }
    }

    /// Returns the host names of the nodes, as a command takes them.
    pub(super) fn hostnames(&self) -> String {
        Vec::from_iter(self.0.keys().map(String::as_str)).join(" ")
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns `progress` with these as stopping, so that it does not say that all have stopped.
    pub(super) fn as_stopping(&self, progress: &Progress) -> Progress {
        let mut shown = progress.clone();
        for (node, tasks) in &self.0 {
            shown.surplus += tasks.len();
            shown.reasons.push(format!("{node} is down"));
        }
        shown
    }
}

impl fmt::Display for UnreachedTasks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes = self.0.iter().map(|(node, tasks)| format!("{} on {node}", tasks.join(", ")));
        f.write_str(&Vec::from_iter(nodes).join("; "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tasks_on_down_nodes_are_listed_by_node() {
        let mut unreached = UnreachedTasks::default();
        for (host, task) in [("n4", "web.1"), ("n5", "web.3"), ("n4", "web.2")] {
            let mut node = weft_proto::fixture::node(1);
            node.description.hostname = host.to_owned();
            unreached.add(&node, task.to_owned());
        }
        assert_eq!(unreached.to_string(), "web.1, web.2 on n4; web.3 on n5");
        let line = unreached.as_stopping(&Progress::default()).line();
        assert_eq!(line, "3 tasks stopping; n4 is down; n5 is down");
    }
}
