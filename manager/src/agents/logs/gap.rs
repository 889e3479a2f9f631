//! Tells a reader which logs of a node are missing.

use crate::agents::logs::{LogQuery, note};
use std::collections::BTreeSet;
use std::sync::Arc;
use weft_core::store::State;
use weft_proto::object::Task;
use weft_proto::{NodeId, wire};

/// What a reader lacks if a node does not answer.
#[derive(Debug)]
pub(super) struct Gap {
    node: NodeId,
    pub(super) host: String,
    /// A task that was replaced has the name of its successor.
    tasks: BTreeSet<String>,
    wants_marks: bool,
}

impl Gap {
    pub(super) fn new(view: &State, node: NodeId, tasks: &[Arc<Task>], query: &LogQuery) -> Self {
        let host = view.node(node).map_or(node.short(), |node| node.description.hostname.as_str());
        let tasks = tasks.iter().map(|task| task.name()).collect();
        Gap { node, host: host.to_owned(), tasks, wants_marks: query.selection.marks }
    }

    /// Builds the note for a node that is in this state, such as "is down".
    pub(super) fn note(&self, state: &str) -> Option<wire::LogLine> {
        self.because(&format!("node {} {state}", self.host))
    }

    pub(super) fn because(&self, reason: &str) -> Option<wire::LogLine> {
        if self.tasks.is_empty() {
            let text = format!("{reason}: it may have logs of removed tasks");
            let line =
                wire::LogLine { mark: wire::LogMark::Unreached.into(), ..note(self.node, text) };
            return self.wants_marks.then_some(line);
        }
        let names = self.tasks.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
        let line = note(self.node, format!("{reason}: logs of {names} cannot be read"));
        Some(wire::LogLine { mark: wire::LogMark::Missing.into(), ..line })
    }
}
