//! Applies `--tail` to each task of a job's run. Nodes cannot: the tasks that the cluster has forgotten
//! share one tail there, which later runs would use up.

use std::collections::{BTreeMap, VecDeque};
use weft_proto::wire;

/// The last lines of each task, of those read so far.
#[derive(Debug)]
pub(super) struct LastLines {
    limit: usize,
    /// Number of lines read.
    read: u64,
    /// By task ID, each line with its position among all.
    tasks: BTreeMap<String, VecDeque<(u64, wire::LogLine)>>,
}

impl LastLines {
    /// Takes over the tail of a request, which then asks for all lines. One that follows keeps its
    /// tail, since its lines have no end.
    pub(super) fn take_over(request: &mut wire::ServiceLogsRequest) -> Option<LastLines> {
        if request.all || request.follow || request.tail == 0 {
            return None;
        }
        let limit = usize::try_from(request.tail).unwrap_or(usize::MAX);
        (request.all, request.tail) = (true, 0);
        Some(LastLines { limit, read: 0, tasks: BTreeMap::new() })
    }

    pub(super) fn push(&mut self, line: wire::LogLine) {
        self.read += 1;
        let lines = self.tasks.entry(line.task_id.clone()).or_default();
        lines.push_back((self.read, line));
        if lines.len() > self.limit {
            lines.pop_front();
        }
    }

    /// Returns the lines in the order in which they came.
    pub(super) fn into_lines(self) -> impl Iterator<Item = wire::LogLine> {
        let ordered: BTreeMap<u64, wire::LogLine> = self.tasks.into_values().flatten().collect();
        ordered.into_values()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_task_of_a_run_has_its_own_tail() {
        let mut request = wire::ServiceLogsRequest { tail: 2, ..Default::default() };
        let mut followed = wire::ServiceLogsRequest { follow: true, ..request.clone() };
        assert!(LastLines::take_over(&mut followed).is_none() && !followed.all);
        let mut last = LastLines::take_over(&mut request).unwrap();
        assert!(request.all);
        for (task, at_ms) in [("b", 1), ("a", 2), ("a", 3), ("a", 4), ("b", 5)] {
            last.push(wire::LogLine { task_id: task.to_owned(), at_ms, ..Default::default() });
        }
        assert_eq!(last.into_lines().map(|line| line.at_ms).collect::<Vec<_>>(), [1, 3, 4, 5]);
    }
}
