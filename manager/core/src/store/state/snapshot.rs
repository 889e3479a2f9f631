//! Converts the state to a snapshot and back.

use super::State;
use crate::store::item::Item;
use crate::store::unique_claims::claims_of;
use std::io;
use std::io::Write;
use std::sync::Arc;
use weft_proto::audit::AuditRecord;
use weft_proto::command::StoreSnapshot;
use weft_proto::object::{Object, RemovedNode};

impl State {
    /// Converts the whole state to a snapshot.
    pub fn to_snapshot(&self) -> StoreSnapshot {
        let objects = self.items().map(|item| Object::from(&item)).collect();
        let recent = self.recent().collect();
        StoreSnapshot {
            revision: self.revision,
            objects,
            recent,
            removed: self.tombstones().map(|node| RemovedNode::clone(node)).collect(),
            audit: self.audit().map(|one| AuditRecord::clone(one)).collect(),
            parts: self.parts.to_vec(),
        }
    }

    /// Writes the snapshot object by object: the same bytes as the encoding of
    /// [`State::to_snapshot`], without a second copy of the state in memory.
    ///
    /// # Errors
    /// Those of `out`.
    pub fn write_snapshot(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut piece = |piece: StoreSnapshot| out.write_all(&piece.encode());
        piece(StoreSnapshot { revision: self.revision, ..StoreSnapshot::default() })?;
        for item in self.items() {
            piece(StoreSnapshot {
                objects: vec![Object::from(&item)],
                ..StoreSnapshot::default()
            })?;
        }
        for applied in self.recent() {
            piece(StoreSnapshot { recent: vec![applied], ..StoreSnapshot::default() })?;
        }
        for node in self.tombstones() {
            piece(StoreSnapshot {
                removed: vec![RemovedNode::clone(node)],
                ..StoreSnapshot::default()
            })?;
        }
        for record in self.audit() {
            piece(StoreSnapshot {
                audit: vec![AuditRecord::clone(record)],
                ..StoreSnapshot::default()
            })?;
        }
        for part in self.parts.iter() {
            piece(StoreSnapshot { parts: vec![part.clone()], ..StoreSnapshot::default() })?;
        }
        Ok(())
    }

    /// Restores the state from a snapshot.
    pub fn from_snapshot(snapshot: StoreSnapshot) -> State {
        let mut state = State::default();
        state.restore_piece(snapshot);
        state
    }

    /// Adds a piece of a snapshot.
    pub fn restore_piece(&mut self, piece: StoreSnapshot) {
        self.index = self.index.max(piece.revision);
        self.revision = self.revision.max(piece.revision);
        for object in piece.objects {
            let item = Item::from(self.share(object));
            let claims = claims_of(&item);
            self.put_claiming(item, claims);
        }
        for applied in piece.recent {
            self.remember(applied);
        }
        for node in piece.removed {
            self.insert_tombstone(node);
        }
        for record in piece.audit {
            self.restore_audit(record);
        }
        for part in piece.parts {
            Arc::make_mut(&mut self.parts).push(part);
        }
    }
}
