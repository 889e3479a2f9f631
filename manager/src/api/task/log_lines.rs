//! Prepares the merged lines of all nodes for one reader.

use crate::agents::logs::LogLines;
use futures::{StreamExt, stream};
use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::{TaskId, wire};

/// Drops the lines of services that have left the reader's stack, which nodes do not learn.
pub(super) fn in_scope(lines: LogLines, state: &State, scope: &Scope) -> LogLines {
    let foreign: BTreeSet<String> = state
        .services()
        .filter(|it| !scope.has(&it.spec.labels))
        .map(|it| it.id.to_string())
        .collect();
    lines.filter(move |line| ready(!foreign.contains(&line.service_id))).boxed()
}

/// Marks the first line of each task that has the name of an earlier one.
pub(super) fn with_replacements(lines: LogLines) -> LogLines {
    let (mut seen, mut newest) = (BTreeSet::new(), BTreeMap::new());
    let marked = lines.flat_map(move |line| {
        let new = line
            .task_id
            .parse::<TaskId>()
            .ok()
            .filter(|task| line.note.is_empty() && seen.insert(*task));
        let mark =
            new.and_then(|task| newest.insert(line.task_name.clone(), task)).map(|old: TaskId| {
                wire::LogLine {
                    note: format!("replaces task {}", old.short()),
                    mark: wire::LogMark::Replaced.into(),
                    line: Vec::new(),
                    ..line.clone()
                }
            });
        stream::iter(mark.into_iter().chain([line]))
    });
    marked.boxed()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::propose::fake::FakeProposer;
    use weft_core::fixture::{name, service, service_id, task_id};

    #[tokio::test]
    async fn a_replacement_is_marked_once_although_the_old_task_still_writes() {
        let lines = [(1, "web.1"), (2, "web.2"), (3, "web.1"), (1, "web.1"), (3, "web.1")].map(
            |(task, name)| wire::LogLine {
                task_id: task_id(task).to_string(),
                task_name: name.to_owned(),
                ..Default::default()
            },
        );
        let notes: Vec<_> =
            with_replacements(stream::iter(lines).boxed()).map(|it| it.note).collect().await;
        assert_eq!(notes, ["", "", &format!("replaces task {}", task_id(1).short()), "", "", ""]);
    }

    #[tokio::test]
    async fn a_service_that_left_the_stack_takes_its_old_output_along() {
        let view = FakeProposer::new(vec![service(1, 1).into()]).store().view();
        let lines = [1, 2]
            .map(|n| wire::LogLine { service_id: service_id(n).to_string(), ..Default::default() });
        let shown =
            in_scope(stream::iter(lines.clone()).boxed(), &view, &Scope::stack(name("shop")));
        assert_eq!(shown.collect::<Vec<_>>().await, lines[1..]);
    }
}
