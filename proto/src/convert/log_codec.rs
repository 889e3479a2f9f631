//! Encodes and decodes the objects of the Raft log and of snapshots, each task spec only once.
//!
//! A task spec is most of a task and of a service, and most writes leave it as it is. So it keeps
//! its encoding, and a [`Decoder`] recognizes the specs that it has decoded before. The bytes are
//! ordinary protobuf. Whatever has another shape than expected, or is invalid, is left to the
//! generated code, which also words the errors.

use crate::command::{Change, Command, StoreSnapshot};
use crate::convert::raw_fields::{only_nested, read_except, split, write_fields, write_nested};
use crate::convert::{ConvertError, command, object, service, task, task_spec};
use crate::object::{Object, Service, Task};
use crate::shared::{Shared, WeakShared};
use crate::spec::{ServiceSpec, TaskSpec};
use crate::wire;
use prost::Message;
use std::collections::HashMap;

/// Field numbers of the .proto files, on the way from a command or a snapshot to a task spec.
pub(super) mod number {
    pub(super) const COMMAND_CHANGES: u8 = 3;
    pub(super) const SNAPSHOT_OBJECTS: u8 = 2;
    pub(super) const CHANGE_PUT: u8 = 1;
    pub(super) const PUT_OBJECT: u8 = 1;
    pub(super) const PUT_EXPECT: u8 = 2;
    pub(super) const OBJECT_SERVICE: u8 = 4;
    pub(super) const OBJECT_TASK: u8 = 5;
    pub(super) const SERVICE_SPEC: u8 = 3;
    pub(super) const SERVICE_PREVIOUS: u8 = 6;
    pub(super) const SERVICE_SPEC_TASK: u8 = 3;
    pub(in crate::convert) const TASK_SPEC: u8 = 7;
}

/// Bytes of encoded specs that a decoder holds before it first drops those that nothing uses.
const MIN_SWEEP_BYTES: usize = 256 << 10;

/// Appends changes to an encoded command.
pub(super) fn write_changes(out: &mut Vec<u8>, changes: &[Change]) {
    for change in changes {
        write_nested(out, number::COMMAND_CHANGES, |out| match change {
            Change::Put { object, expect } => write_nested(out, number::CHANGE_PUT, |out| {
                write_nested(out, number::PUT_OBJECT, |out| write_object(out, object));
                let expect = wire::Expect::from(expect);
                write_nested(out, number::PUT_EXPECT, |out| write_fields(out, &expect));
            }),
            Change::Delete { .. } | Change::Guard { .. } | Change::UpdateRelease(_) => {
                write_fields(out, &wire::Change::from(change));
            }
        });
    }
}

/// Appends objects to an encoded snapshot.
pub(super) fn write_objects(out: &mut Vec<u8>, objects: &[Object]) {
    for object in objects {
        write_nested(out, number::SNAPSHOT_OBJECTS, |out| write_object(out, object));
    }
}

fn write_object(out: &mut Vec<u8>, object: &Object) {
    if let Object::Service(service) = object {
        write_nested(out, number::OBJECT_SERVICE, |out| {
            write_fields(out, &service::without_specs(service));
            write_nested(out, number::SERVICE_SPEC, |out| write_service_spec(out, &service.spec));
            if let Some(previous) = &service.previous {
                write_nested(out, number::SERVICE_PREVIOUS, |out| {
                    write_service_spec(out, previous);
                });
            }
        });
    } else if let Object::Task(task) = object {
        write_nested(out, number::OBJECT_TASK, |out| {
            write_fields(out, &task::without_spec(task));
            write_nested(out, number::TASK_SPEC, |out| out.extend(encoded(&task.spec)));
        });
    } else {
        write_fields(out, &wire::Object::from(object));
    }
}

fn write_service_spec(out: &mut Vec<u8>, spec: &ServiceSpec) {
    write_fields(out, &service::without_task(spec));
    write_nested(out, number::SERVICE_SPEC_TASK, |out| out.extend(encoded(&spec.task)));
}

pub(super) fn encoded(spec: &Shared<TaskSpec>) -> &[u8] {
    spec.encoded(|spec| wire::TaskSpec::from(spec).encode_to_vec())
}

impl ServiceSpec {
    /// Returns the size of its encoding, in bytes.
    pub fn encoded_len(&self) -> usize {
        let task = encoded(&self.task).len();
        service::without_task(self).encoded_len() + 1 + prost::length_delimiter_len(task) + task
    }
}

/// Decodes commands and snapshots. Task specs with the same bytes are decoded and validated once,
/// and shared for as long as an object has them.
#[derive(Debug, Default)]
pub struct Decoder {
    specs: HashMap<Box<[u8]>, WeakShared<TaskSpec>>,
    /// Size of the keys, and of the memory that their values keep allocated.
    bytes: usize,
    /// `bytes` after the last sweep.
    live_bytes: usize,
}

impl Decoder {
    /// Decodes a command from the log.
    ///
    /// # Errors
    /// The bytes are corrupt, or a field is invalid.
    pub fn command(&mut self, bytes: &[u8]) -> Result<Command, ConvertError> {
        self.valid_command(bytes).map_or_else(|| Command::decode(bytes), Ok)
    }

    /// Decodes one field of a snapshot.
    pub(super) fn snapshot_field(&mut self, bytes: &[u8]) -> Result<StoreSnapshot, ConvertError> {
        let object = only_nested(bytes)
            .filter(|(number, _)| *number == number::SNAPSHOT_OBJECTS)
            .and_then(|(_, object)| self.object(object));
        match object {
            Some(object) => Ok(StoreSnapshot { objects: vec![object], ..StoreSnapshot::default() }),
            None => StoreSnapshot::decode(bytes),
        }
    }

    fn valid_command(&mut self, bytes: &[u8]) -> Option<Command> {
        let (mut wire, mut changes) = (wire::Command::default(), Vec::with_capacity(1));
        read_except(bytes, &mut wire, &[number::COMMAND_CHANGES], |_, change| {
            changes.push(self.change(change)?);
            Some(())
        })?;
        Some(Command { changes, ..command::read(wire).ok()? })
    }

    fn change(&mut self, bytes: &[u8]) -> Option<Change> {
        let (number::CHANGE_PUT, put) = only_nested(bytes)? else {
            return command::read_change(wire::Change::decode(bytes).ok()?).ok();
        };
        let [object, expect] = split(put, &mut (), [number::PUT_OBJECT, number::PUT_EXPECT])?;
        let expect = command::read_expect(wire::Expect::decode(expect?).ok()?).ok()?;
        Some(Change::Put { object: self.object(object?)?, expect })
    }

    fn object(&mut self, bytes: &[u8]) -> Option<Object> {
        match only_nested(bytes) {
            Some((number::OBJECT_SERVICE, service)) => self.service(service).map(Object::Service),
            Some((number::OBJECT_TASK, task)) => self.task(task).map(Object::Task),
            _ => object::read(wire::Object::decode(bytes).ok()?).ok(),
        }
    }

    fn service(&mut self, bytes: &[u8]) -> Option<Service> {
        let mut wire = wire::Service::default();
        let [spec, previous] =
            split(bytes, &mut wire, [number::SERVICE_SPEC, number::SERVICE_PREVIOUS])?;
        let previous = match previous {
            Some(previous) => Some(Box::new(self.service_spec(previous)?)),
            None => None,
        };
        service::read_with(wire, self.service_spec(spec?)?, previous).ok()
    }

    fn service_spec(&mut self, bytes: &[u8]) -> Option<ServiceSpec> {
        let mut wire = wire::ServiceSpec::default();
        let [task] = split(bytes, &mut wire, [number::SERVICE_SPEC_TASK])?;
        let task = self.task_spec(task?)?;
        service::read_spec_with(wire, |_| Ok(task)).ok()
    }

    fn task(&mut self, bytes: &[u8]) -> Option<Task> {
        let mut wire = wire::Task::default();
        let [spec] = split(bytes, &mut wire, [number::TASK_SPEC])?;
        let spec = self.task_spec(spec?)?;
        task::read_with(wire, |_| Ok(spec)).ok()
    }

    fn task_spec(&mut self, bytes: &[u8]) -> Option<Shared<TaskSpec>> {
        if let Some(known) = self.specs.get(bytes).and_then(WeakShared::upgrade) {
            return Some(known);
        }
        let spec = Shared::from(task_spec::read(wire::TaskSpec::decode(bytes).ok()?).ok()?);
        if self.specs.insert(bytes.into(), spec.downgrade()).is_none() {
            self.bytes += weight(bytes);
        }
        if self.bytes > MIN_SWEEP_BYTES.max(2 * self.live_bytes) {
            self.specs.retain(|_, spec| spec.upgrade().is_some());
            self.bytes = self.specs.keys().map(|bytes| weight(bytes)).sum();
            self.live_bytes = self.bytes;
        }
        Some(spec)
    }
}

fn weight(encoded_spec: &[u8]) -> usize {
    encoded_spec.len() + size_of::<TaskSpec>()
}

#[cfg(test)]
#[path = "log_codec_tests.rs"]
mod tests;
