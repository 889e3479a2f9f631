//! Converts lists of tasks. The replicas of a service share one spec, and a copy for each of them could
//! take gigabytes.

use crate::convert::log_codec::{encoded, number};
use crate::convert::{ConvertError, task, task_spec};
use crate::object::Task;
use crate::spec::TaskSpec;
use crate::wire;
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint};
use std::collections::HashMap;
use std::sync::Arc;
use std::{mem, ptr};

/// Number of the field `ListTasksResponse.tasks`.
const LISTED_TASKS: u32 = 1;

/// A listed task, whose own field `spec` is empty, and the spec that it shares with others.
pub type SharedTask = (wire::Task, Option<Arc<wire::TaskSpec>>);

impl wire::ListTasksRequest {
    /// Returns a request for all tasks, with each spec once. Read its response with
    /// [`wire::ListTasksResponse::take_tasks`] or [`wire::ListTasksResponse::read_tasks`].
    pub fn all() -> Self {
        Self { shares_specs: true, ..Self::default() }
    }
}

impl wire::ListTasksResponse {
    /// Lists tasks, and each of their specs once.
    pub fn sharing_specs(tasks: &[Arc<Task>]) -> Self {
        let mut listed = Self::default();
        // By address, so that the list is never larger than the state that it is taken from.
        let mut positions = HashMap::new();
        for task in tasks {
            let next = u32::try_from(positions.len()).unwrap_or(u32::MAX);
            let position = positions.entry(ptr::from_ref::<TaskSpec>(&task.spec));
            listed.spec_positions.push(*position.or_insert_with(|| {
                listed.specs.push((&*task.spec).into());
                next
            }));
            listed.tasks.push(task::without_spec(task));
        }
        listed
    }

    /// Takes the tasks out of the list, each with its spec.
    pub fn take_tasks(&mut self) -> Vec<SharedTask> {
        let specs = Vec::from_iter(mem::take(&mut self.specs).into_iter().map(Arc::new));
        let mut positions = mem::take(&mut self.spec_positions).into_iter();
        let with_spec = |mut task: wire::Task| {
            let shared = positions.next().and_then(|at| specs.get(at as usize).cloned());
            let spec = shared.or_else(|| task.spec.take().map(Arc::new));
            (task, spec)
        };
        mem::take(&mut self.tasks).into_iter().map(with_spec).collect()
    }

    /// Takes the tasks out of the list, and validates them.
    ///
    /// # Errors
    /// A task is invalid.
    pub fn read_tasks(&mut self) -> Result<Vec<Task>, ConvertError> {
        let read_spec = |spec| task_spec::read_required("spec", spec);
        let specs = mem::take(&mut self.specs).into_iter().map(Some).map(read_spec);
        let specs: Vec<_> = specs.collect::<Result<_, _>>().map_err(|it| it.within("task"))?;
        let mut positions = mem::take(&mut self.spec_positions).into_iter();
        let read = |listed| {
            let shared = positions.next().and_then(|at| specs.get(at as usize).cloned());
            task::read_with(listed, |own| shared.map_or_else(|| read_spec(own), Ok))
                .map_err(|it| it.within("task"))
        };
        mem::take(&mut self.tasks).into_iter().map(read).collect()
    }
}

/// The encoding of a task with its own spec. Appended to an encoded list, it adds the task to that.
#[derive(Debug)]
pub struct EncodedTask<'a> {
    start: Vec<u8>,
    spec: &'a [u8],
}

impl<'a> EncodedTask<'a> {
    /// Encodes a task, without copying its spec yet.
    pub fn of(task: &'a Task) -> Self {
        let spec = encoded(&task.spec);
        let mut fields = task::without_spec(task).encode_to_vec();
        encode_key(number::TASK_SPEC.into(), WireType::LengthDelimited, &mut fields);
        encode_varint(spec.len() as u64, &mut fields);
        let mut start = Vec::new();
        encode_key(LISTED_TASKS, WireType::LengthDelimited, &mut start);
        encode_varint((fields.len() + spec.len()) as u64, &mut start);
        start.append(&mut fields);
        EncodedTask { start, spec }
    }

    /// Returns its size in bytes.
    pub fn size(&self) -> usize {
        self.start.len() + self.spec.len()
    }

    /// Appends it.
    pub fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.start);
        out.extend_from_slice(self.spec);
    }
}
