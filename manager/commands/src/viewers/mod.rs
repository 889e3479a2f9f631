//! Decides what viewers get to see: the names of variables and of programs, and no values or
//! arguments. Whoever reads an application's passwords can write to its data.
//!
//! Every response to a viewer passes [`shown`], so Docker's API and the console need no rules of their
//! own. What is hidden is replaced by a mark. The spec stays valid for every client, and is refused if
//! somebody sends it back.

mod responses;
mod spec;
#[cfg(test)]
mod tests;

use crate::error::ApiError;
use crate::error_kind::ErrorKind;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::ptr;
use std::sync::Arc;
use weft_core::caller::Scope;
use weft_proto::object::{Task, TaskStatus};
use weft_proto::spec::TaskSpec;
use weft_proto::{Shared, wire};

/// Stands for what is hidden. It is valid in a URL and in a header, and is nobody's real value.
pub const HIDDEN: &str = "(hidden-from-viewers)";

/// A message that viewers may get.
pub trait HideValues {
    /// Replaces what viewers may not read. Doing that twice changes nothing more.
    fn hide_values(&mut self);
}

impl<T: HideValues> HideValues for Option<T> {
    fn hide_values(&mut self) {
        if let Some(message) = self {
            message.hide_values();
        }
    }
}

impl<T: HideValues> HideValues for Vec<T> {
    fn hide_values(&mut self) {
        self.iter_mut().for_each(T::hide_values);
    }
}

/// Returns a message as the caller may see it.
pub fn shown<T: HideValues>(scope: &Scope, mut message: T) -> T {
    if scope.is_viewer() {
        message.hide_values();
    }
    message
}

/// Returns tasks as the caller may see them, for a list that is too large to become a message. Those
/// that share a spec still do.
///
/// # Errors
/// A spec is invalid without its values.
pub fn shown_tasks(scope: &Scope, tasks: Vec<Arc<Task>>) -> Result<Vec<Arc<Task>>, ApiError> {
    if !scope.is_viewer() {
        return Ok(tasks);
    }
    let mut specs: HashMap<*const TaskSpec, Shared<TaskSpec>> = HashMap::new();
    let mut hidden = Vec::with_capacity(tasks.len());
    for task in &tasks {
        let spec = match specs.entry(ptr::from_ref::<TaskSpec>(&task.spec)) {
            Entry::Occupied(known) => known.get().clone(),
            Entry::Vacant(new) => {
                let spec = TaskSpec::try_from(shown(scope, wire::TaskSpec::from(&*task.spec)))?;
                new.insert(Shared::from(spec)).clone()
            }
        };
        hidden.push(Arc::new(Task { spec, ..Task::clone(task) }));
    }
    Ok(hidden)
}

/// Returns a status that quotes no arguments of its task.
///
/// A command line that was written as one word is not found, and the runtime's error repeats it. From
/// there it would reach updates, releases, problems and notifications, so it is cut for all readers.
pub fn without_arguments(spec: &TaskSpec, mut status: TaskStatus) -> TaskStatus {
    let entrypoint = spec.image.as_ref().and_then(|image| image.entrypoint.as_ref()?.first());
    let check = spec.health.as_ref().and_then(|check| check.command.first());
    for word in [entrypoint, spec.command.first(), check].into_iter().flatten() {
        let mut parts = word.split_inclusive(|c: char| c.is_whitespace() || c == '=');
        let (Some(start), Some(_)) = (parts.next(), parts.next()) else { continue };
        let cut = format!("{start}{HIDDEN}");
        for text in [&mut status.message, &mut status.error] {
            *text = text.replace(&format!("{word:?}"), &format!("{cut:?}"));
            *text = text.replace(word.as_str(), &cut);
        }
    }
    status
}

/// Refuses a spec that was copied from what a viewer sees.
pub(crate) fn check_not_hidden(spec: &impl prost::Message) -> Result<(), ApiError> {
    // The encoding has the texts of all fields as they are, also those of fields that are added later.
    if spec.encode_to_vec().windows(HIDDEN.len()).all(|part| part != HIDDEN.as_bytes()) {
        return Ok(());
    }
    let text = format!(
        "the request has {HIDDEN} in place of a value, so it was copied from what a viewer sees: \
         read the original as an operator, or write the real value"
    );
    Err(ErrorKind::InvalidArgument.with(text).into())
}
