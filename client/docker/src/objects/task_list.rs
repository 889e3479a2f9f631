//! Writes a list of tasks. Docker's format repeats the spec and the networks in each task, which can
//! make gigabytes of text, so the pieces of the text share their memory.

use crate::body::serialize;
use crate::error::Result;
use crate::objects::addresses::Networks;
use crate::objects::spec::{Mode, TaskSpec};
use crate::objects::task::{Task, attached};
use crate::unread::Pieces;
use axum::body::Bytes;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::mem;
use std::sync::Arc;
use weft_proto::convert::SharedTask;
use weft_proto::wire;

/// Names what tasks have in common.
#[derive(Debug, PartialEq, Eq, Hash)]
enum Part {
    Spec { address: usize },
    Network { id: String },
}

/// The JSON of a list, as far as it is written.
pub(super) struct TaskList<'a> {
    networks: &'a Networks,
    pieces: Pieces,
    /// The text since the last shared part.
    own: Vec<u8>,
    shared: HashMap<Part, Bytes>,
    /// The spec of each task. While it is kept, no other one gets its address.
    specs: Vec<Arc<wire::TaskSpec>>,
}

impl<'a> TaskList<'a> {
    pub(super) fn new(networks: &'a Networks) -> Self {
        let (pieces, shared, specs) = Default::default();
        TaskList { networks, pieces, own: b"[".to_vec(), shared, specs }
    }

    /// Adds a task of a service in `mode`, with the fields of [`Task::show`].
    pub(super) fn add(&mut self, (mut task, spec): SharedTask, mode: &Mode) -> Result<()> {
        let spec = spec.unwrap_or_default();
        let networks = self.networks;
        let addresses = mem::take(&mut task.addresses);
        self.own.extend((!self.specs.is_empty()).then_some(b','));
        self.own.extend(serialize(&Task::own_part(task, &spec, mode))?);
        // The object gets two more fields.
        self.own.pop();
        self.own.extend(br#","Spec":"#);
        let address = Arc::as_ptr(&spec).addr();
        self.share(Part::Spec { address }, || serialize(&TaskSpec::from(&*spec)))?;
        self.specs.push(spec);
        self.own.extend(br#","NetworksAttachments":["#);
        for (at, wire::TaskAddress { network_id: id, addr }) in addresses.iter().enumerate() {
            self.own.extend((at > 0).then_some(b','));
            self.own.extend(br#"{"Network":"#);
            self.share(Part::Network { id: id.clone() }, || serialize(&attached(id, networks)))?;
            self.own.extend(br#","Addresses":"#);
            self.own.extend(serialize(&[networks.with_prefix(id, addr)])?);
            self.own.push(b'}');
        }
        self.own.extend(b"]}");
        Ok(())
    }

    /// Adds a part, and computes its text unless an earlier task has it.
    fn share(&mut self, part: Part, text: impl FnOnce() -> Result<Vec<u8>>) -> Result<()> {
        self.pieces.push(Bytes::copy_from_slice(&self.own));
        self.own.clear();
        match self.shared.entry(part) {
            Entry::Occupied(known) => self.pieces.repeat(known.get().clone()),
            Entry::Vacant(new) => self.pieces.push(new.insert(text()?.into()).clone()),
        }
        Ok(())
    }

    pub(super) fn finish(mut self) -> Pieces {
        self.own.push(b']');
        self.pieces.push(self.own.into());
        self.pieces
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::unread::UNREAD;
    use axum::body::to_bytes;
    use serde_json::Value;

    #[tokio::test]
    async fn a_list_has_each_task_as_it_is_inspected_and_holds_a_shared_spec_once() {
        let env = vec![format!("A={}", "a".repeat(100_000))];
        let spec = Arc::new(wire::TaskSpec { env, ..Default::default() });
        let address =
            |id: &str| wire::TaskAddress { network_id: id.to_owned(), addr: "10.0.0.2".to_owned() };
        let task = |slot| wire::Task {
            slot,
            addresses: vec![address("front"), address("back")],
            ..Default::default()
        };
        let networks = Networks::default();
        let mode = Mode::default();
        for count in [0, 1, 20] {
            let mut list = TaskList::new(&networks);
            let mut inspected = Vec::new();
            for slot in 1..=count {
                list.add((task(slot), Some(spec.clone())), &mode).unwrap();
                inspected.push(Task::show(task(slot), &spec, &mode, &networks));
            }
            let pieces = list.finish();
            assert!(pieces.memory() < 150_000, "{}", pieces.memory());
            let text = to_bytes(UNREAD.json(pieces).into_body(), usize::MAX).await.unwrap();
            let listed: Value = serde_json::from_slice(&text).unwrap();
            assert!(listed == serde_json::to_value(inspected).unwrap(), "{count}");
        }
    }
}
