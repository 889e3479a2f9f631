//! Converts between two versions of a published port or routed service, and the backends that differ.

use crate::assignment::{Assignment, AssignmentKey, HttpServiceRecord, PublishedRecord};
use crate::convert::{ConvertError, assignment_record, field, http_routing};
use crate::{TaskId, wire};
use std::collections::BTreeMap;

impl wire::BackendChanges {
    /// Returns what leads from one record to the other; `None` if more than their backends differ.
    pub fn between(was: &Assignment, is: &Assignment) -> Option<Self> {
        let mut changes = Self { key: Some((&is.key()).into()), ..Self::default() };
        if let (Assignment::Published(was), Assignment::Published(is)) = (was, is) {
            (changes.published, changes.removed_task_ids) =
                compare(&was.backends, &is.backends, |backend| backend.task);
            let rest =
                |of: &PublishedRecord| PublishedRecord { backends: Vec::new(), ..of.clone() };
            (rest(was) == rest(is)).then_some(changes)
        } else if let (Assignment::HttpService(was), Assignment::HttpService(is)) = (was, is) {
            (changes.http, changes.removed_task_ids) =
                compare(&was.backends, &is.backends, |backend| backend.task);
            let rest =
                |of: &HttpServiceRecord| HttpServiceRecord { backends: Vec::new(), ..of.clone() };
            (rest(was) == rest(is)).then_some(changes)
        } else {
            None
        }
    }

    /// Returns the key of the record that changes.
    pub fn record_key(&self) -> Result<AssignmentKey, ConvertError> {
        field::required("backends.key", self.key.clone())?.try_into()
    }

    /// Returns that record with these changes.
    pub fn apply(self, mut record: Assignment) -> Result<Assignment, ConvertError> {
        let removed = field::list("backends.removed_task_ids", self.removed_task_ids, |id| {
            field::parse::<TaskId>("", &id)
        })?;
        if let Assignment::Published(port) = &mut record {
            let new =
                field::list("backends.published", self.published, assignment_record::read_backend)?;
            merge(&mut port.backends, new, &removed, |backend| backend.task);
        } else if let Assignment::HttpService(service) = &mut record {
            let new = field::list("backends.http", self.http, http_routing::read_backend)?;
            merge(&mut service.backends, new, &removed, |backend| backend.task);
        } else {
            return Err(ConvertError::at("backends.key", "is of a record without backends"));
        }
        Ok(record)
    }
}

/// Returns the new and changed backends, and the tasks of the removed ones.
fn compare<'a, B: PartialEq, W: From<&'a B>>(
    was: &'a [B],
    is: &'a [B],
    task: impl Fn(&B) -> TaskId,
) -> (Vec<W>, Vec<String>) {
    let mut left: BTreeMap<TaskId, &B> = was.iter().map(|one| (task(one), one)).collect();
    let changed =
        is.iter().filter(|one| left.remove(&task(one)) != Some(*one)).map(W::from).collect();
    (changed, left.keys().map(ToString::to_string).collect())
}

/// Keeps the backends in the order of their tasks' IDs, as a snapshot has them.
fn merge<B>(backends: &mut Vec<B>, new: Vec<B>, removed: &[TaskId], task: impl Fn(&B) -> TaskId) {
    let mut all: BTreeMap<TaskId, B> = backends.drain(..).map(|one| (task(&one), one)).collect();
    all.extend(new.into_iter().map(|one| (task(&one), one)));
    for id in removed {
        all.remove(id);
    }
    backends.extend(all.into_values());
}
