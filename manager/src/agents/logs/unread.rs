//! Keeps account of what a follower has not read from a node, and builds the query for it. Pure.

use crate::agents::logs::LogQuery;
use std::collections::{BTreeMap, BTreeSet};
use weft_proto::{NodeId, TaskId, wire};

/// How far the lines of one task may lag behind those of another on its node, in milliseconds.
const OVERLAP_MS: i64 = 10_000;

/// Lines that a node has yet to send.
#[derive(Clone, Debug, Default)]
pub(super) struct Unread {
    pub(super) tasks: BTreeSet<TaskId>,
    /// Also those of tasks that the cluster has removed.
    pub(super) with_removed: bool,
    /// The last lines from before the reader came.
    pub(super) with_tail: bool,
    /// All lines from this time on, in milliseconds since the Unix epoch.
    pub(super) since_ms: i64,
}

impl Unread {
    pub(super) fn add(&mut self, other: Unread) {
        self.tasks.extend(other.tasks);
        self.with_removed |= other.with_removed;
        self.with_tail |= other.with_tail;
        self.since_ms = self.since_ms.min(other.since_ms);
    }

    /// Builds the query for these lines, as `first` selects them. If the tail is among them, it asks
    /// only for that: lines from after `since_ms` must not count towards it.
    pub(super) fn query(&self, node: NodeId, first: &LogQuery) -> LogQuery {
        let selection =
            if self.with_removed { first.selection.clone() } else { listed_only(&first.selection) };
        let query = LogQuery {
            tasks: self.tasks.iter().copied().collect(),
            node: Some(node),
            selection: wire::LogSelection { ordered: true, ..selection },
            ..first.clone()
        };
        if self.with_tail {
            let until_ms = match first.until_ms {
                0 => self.since_ms,
                until_ms => until_ms.min(self.since_ms),
            };
            LogQuery { follow: false, until_ms, ..query }
        } else {
            LogQuery { follow: true, all: true, since_ms: self.since_ms, ..query }
        }
    }
}

/// Returns a selection without removed tasks.
pub(super) fn listed_only(selection: &wire::LogSelection) -> wire::LogSelection {
    wire::LogSelection {
        grep: selection.grep.clone(),
        omit_stdout: selection.omit_stdout,
        omit_stderr: selection.omit_stderr,
        reader: selection.reader.clone(),
        share: selection.share.clone(),
        ..Default::default()
    }
}

/// How far an open query has come.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// What it was opened for. `with_tail` holds until the tail has come.
    pub(super) wanted: Unread,
    /// Set if it catches up with one node.
    pub(super) node: Option<NodeId>,
    /// It has sent the stored lines.
    pub(super) has_past_ended: bool,
    /// The node of each of its tasks, which outlasts the record of the task.
    pub(super) places: BTreeMap<TaskId, NodeId>,
    /// Time of the newest line from each node.
    pub(super) newest: BTreeMap<NodeId, i64>,
    /// Tasks of which it has sent a line.
    pub(super) met: BTreeSet<TaskId>,
    /// Nodes from which it gets nothing more.
    pub(super) lost: BTreeSet<NodeId>,
}

impl Progress {
    /// Returns what this query has not got from a node.
    pub(super) fn rest(&self, node: NodeId) -> Unread {
        let tasks = self.places.iter().filter(|(_, place)| **place == node).map(|(task, _)| *task);
        let Unread { with_removed, with_tail, since_ms, .. } = self.wanted;
        let reached = match self.newest.get(&node) {
            Some(newest) if !with_tail => since_ms.max(newest.saturating_sub(OVERLAP_MS)),
            Some(_) | None => since_ms,
        };
        Unread { tasks: tasks.collect(), with_removed, with_tail, since_ms: reached }
    }
}
