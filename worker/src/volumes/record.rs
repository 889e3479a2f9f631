//! Compares what a node remembers about a volume or bind mount with what it finds there. Pure.

use crate::volumes::image_volumes::Declared;
use crate::volumes::inspect::{Fingerprint, Found};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use weft_proto::object::{Content, DataChoice, DataCopy, DataEpoch, DataId, Replica};

/// What the node remembers about a source that its tasks have used.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Record {
    /// It is a volume of tasks without an image, which is separate from the engine's of that name.
    pub(super) of_process: bool,
    /// The directory that the volume is bound to by its options. It outlives the volume.
    pub(super) device: Option<PathBuf>,
    id: Option<DataId>,
    /// Its ID before a choice, until it is inspected again. If it is empty then, it gets a new one, so
    /// that what tasks write next does not pass for a later state of the former data.
    #[serde(skip_serializing_if = "Option::is_none")]
    former_id: Option<DataId>,
    has_data: bool,
    /// Its fingerprint with only the files that the engine copied from an image.
    image_files: Option<Fingerprint>,
    /// The replicas that have written to it, or run on its data.
    pub(super) replicas: BTreeMap<Replica, DataEpoch>,
    /// Replicas that use it now, and have not changed it yet. If their tasks stop before they do,
    /// nothing of them is here.
    pending: BTreeMap<Replica, DataEpoch>,
    /// The fingerprint of a bind mount when the first of those started.
    unchanged: Option<Fingerprint>,
    choice: u64,
    /// What the images of its replicas declare.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) declared: BTreeMap<Replica, Declared>,
    /// The `VOLUME` that it is for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) image_path: Option<String>,
}

impl Record {
    /// Sets which of the two volumes with its name it is about. What it knew of the other one's
    /// files does not apply.
    pub(super) fn set_kind(&mut self, of_process: bool) {
        if self.of_process != of_process {
            let replicas = std::mem::take(&mut self.replicas);
            *self = Record { of_process, replicas, choice: self.choice, ..Record::default() };
        }
    }

    /// Checks whether its next update needs the fingerprint.
    pub(super) fn needs_fingerprint(&self) -> bool {
        self.image_files.is_some() || self.unchanged.is_some()
    }

    /// Checks whether a task's first write would change the report.
    pub(super) fn awaits_write(&self) -> bool {
        !self.has_data || !self.pending.is_empty()
    }

    /// Checks whether it says no more than a look at the disk does.
    pub(super) fn is_blank(&self) -> bool {
        !self.has_data
            && self.image_files.is_none()
            && self.replicas.is_empty()
            && self.pending.is_empty()
            && self.choice == 0
    }

    /// Judges what was found; `None`: it cannot be inspected now.
    pub(super) fn content(&self, found: Option<Found>) -> Content {
        let Some(found) = found else {
            return if self.has_data { Content::Data } else { Content::Empty };
        };
        match found {
            Found::Absent if self.has_data => Content::Missing,
            Found::Absent => Content::Absent,
            Found::Special => Content::Special,
            Found::Shared => Content::Shared,
            Found::Opaque => Content::Data,
            Found::Local(files) if files.empty && self.has_data => Content::Emptied,
            Found::Local(files) if files.empty => Content::Empty,
            Found::Local(files) if self.has_data && self.id.is_some() && files.id != self.id => {
                Content::Replaced
            }
            Found::Local(files)
                if self.image_files.is_some() && files.fingerprint == self.image_files =>
            {
                Content::Empty
            }
            Found::Local(_) => Content::Data,
        }
    }

    /// Checks whether a volume without an ID should get one. One that took the place of lost data
    /// stays without.
    pub(super) fn wants_id(&self) -> bool {
        self.device.is_none() && (!self.has_data || self.id.is_none())
    }

    pub(super) fn former_id(&self) -> Option<DataId> {
        self.former_id
    }

    /// Takes in what was found. `written`: a task could write to it since the last update.
    pub(super) fn update(&mut self, found: Found, written: bool) {
        let files = match found {
            Found::Local(files) => Some(files),
            Found::Absent | Found::Special | Found::Shared | Found::Opaque => None,
        };
        // A task may delete its own files, as from a queue.
        if written && files.is_some_and(|files| files.empty && files.id == self.id) {
            self.has_data = false;
        }
        let content = self.content(Some(found));
        if content.is_lost() {
            return;
        }
        self.id = files.map_or(self.id, |files| files.id);
        self.former_id = None;
        if content == Content::Data {
            self.image_files = None;
            let fingerprint = files.and_then(|files| files.fingerprint);
            if self.unchanged.is_none() || self.unchanged != fingerprint {
                self.replicas.append(&mut self.pending);
            }
        }
        if content == Content::Shared {
            // It is the same on every node, so no copy is older than another.
            (self.replicas, self.pending) = (BTreeMap::new(), BTreeMap::new());
        }
        self.has_data = matches!(content, Content::Data | Content::Shared)
            && !files.is_some_and(|files| files.in_memory);
        if self.pending.is_empty() {
            self.unchanged = None;
        }
    }

    /// Notes that a volume, which had no data before a container was created, has only that
    /// container's image's files.
    pub(super) fn populated(&mut self, found: Found) {
        // A directory that a volume is bound to may have had its files before the volume existed.
        if let (false, None, Found::Local(files)) = (self.has_data, &self.device, found) {
            self.image_files = files.fingerprint.filter(|_| !files.empty);
        }
    }

    /// Notes that a task of a replica is about to use it. A bind mount often has files that were
    /// put on every node and never change, so it is given with its fingerprint, and becomes the
    /// replica's only when that changes.
    pub(super) fn claim(&mut self, replica: Replica, epoch: DataEpoch, bind: Option<Fingerprint>) {
        if self.replicas.get(&replica).is_some_and(|known| *known >= epoch) {
            return;
        }
        if self.pending.is_empty() {
            self.unchanged = bind;
        }
        self.pending.insert(replica, epoch);
    }

    /// Forgets the replicas that stopped without having changed it.
    pub(super) fn release(&mut self, uses: impl Fn(&Replica) -> bool) {
        self.pending.retain(|replica, _| uses(replica));
        if self.pending.is_empty() {
            self.unchanged = None;
        }
    }

    /// Accepts whatever it holds now. Does nothing if the choice was applied before.
    pub(super) fn choose(&mut self, choice: &DataChoice) {
        if self.choice != choice.id {
            self.former_id = self.id.take().or(self.former_id);
            (self.choice, self.has_data) = (choice.id, false);
            self.pending.retain(|replica, _| !choice.replicas.contains_key(replica));
            self.replicas.extend(choice.replicas.clone());
        }
    }

    /// Returns the ID of the last choice that was applied; 0: none.
    pub(super) fn choice(&self) -> u64 {
        self.choice
    }

    /// Describes it for the managers. `in_use`: a task can write to it.
    pub(super) fn report(&self, found: Option<Found>, in_use: bool) -> DataCopy {
        let content = self.content(found);
        let mut replicas = self.replicas.clone();
        replicas.extend(self.pending.clone());
        DataCopy {
            content,
            replicas,
            in_use: matches!(content, Content::Absent | Content::Empty)
                && (in_use || !self.pending.is_empty()),
            modified: None,
            image_path: self.image_path.clone(),
            choice: self.choice,
            data: match found {
                Some(Found::Local(files)) if content == Content::Data => files.id,
                Some(_) | None => self.id.filter(|_| self.has_data),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::volumes::inspect::Files;

    fn db() -> Replica {
        "db.1".to_owned().try_into().unwrap()
    }

    /// A directory with this ID and fingerprint; 0: none, and empty.
    fn dir(id: u64, files: u64) -> Found {
        Found::Local(Files {
            empty: files == 0,
            id: (id > 0).then_some(DataId(id)),
            fingerprint: Some(Fingerprint(files)),
            ..Files::default()
        })
    }

    fn written() -> Record {
        let mut record = Record::default();
        record.claim(db(), DataEpoch(1), None);
        record.update(dir(7, 1), true);
        record.release(|_| false);
        record
    }

    #[test]
    fn data_that_is_gone_stays_lost_until_it_is_back_or_a_user_chooses() {
        let cases = [
            (Found::Absent, Content::Missing),
            (dir(7, 0), Content::Emptied),
            (dir(0, 5), Content::Replaced),
        ];
        for (found, lost) in cases {
            let mut record = written();
            record.update(found, false);
            assert_eq!(record.content(Some(found)), lost);
            assert_eq!(record.content(Some(dir(7, 1))), Content::Data);
            record.choose(&DataChoice { id: 3, replicas: [(db(), DataEpoch(2))].into() });
            record.update(found, false);
            let report = record.report(Some(found), false);
            assert!(!report.content.is_lost());
            assert_eq!((report.replicas[&db()], report.choice), (DataEpoch(2), 3));
        }
    }

    #[test]
    fn a_repeated_choice_does_not_accept_a_later_loss() {
        let (mut record, choice) = (written(), DataChoice { id: 3, replicas: BTreeMap::new() });
        record.choose(&choice);
        record.update(dir(7, 1), false);
        record.choose(&choice);
        assert_eq!(record.content(Some(Found::Absent)), Content::Missing);
    }

    #[test]
    fn a_task_may_empty_its_own_volume() {
        let mut record = written();
        record.update(dir(7, 0), true);
        assert_eq!(record.content(Some(dir(7, 0))), Content::Empty);
    }

    #[test]
    fn files_from_the_image_are_data_only_once_they_change() {
        let mut record = Record::default();
        record.populated(dir(7, 1));
        record.claim(db(), DataEpoch(1), None);
        record.update(dir(7, 1), true);
        let report = record.report(Some(dir(7, 1)), true);
        assert_eq!((report.content, report.in_use), (Content::Empty, true));
        let mut stopped = record.clone();
        stopped.release(|_| false);
        assert_eq!(stopped.report(Some(dir(7, 1)), false), DataCopy::default());
        record.update(dir(7, 2), true);
        record.release(|_| false);
        let report = record.report(Some(dir(7, 2)), false);
        assert_eq!((report.content, report.replicas.len()), (Content::Data, 1));
    }

    #[test]
    fn files_in_the_directory_that_a_new_volume_is_bound_to_are_data() {
        let mut record = Record { device: Some("/srv/db".into()), ..Record::default() };
        record.populated(dir(0, 1));
        assert_eq!(record.content(Some(dir(0, 1))), Content::Data);
    }

    #[test]
    fn a_bind_mount_belongs_to_a_replica_only_once_that_has_changed_it() {
        for (after, replicas) in [(1, 0), (2, 1)] {
            let mut record = Record::default();
            record.claim(db(), DataEpoch(1), Some(Fingerprint(1)));
            record.update(dir(0, after), true);
            record.release(|_| false);
            assert_eq!(record.report(Some(dir(0, after)), false).replicas.len(), replicas);
        }
    }

    #[test]
    fn a_network_file_system_that_is_not_mounted_is_lost_and_a_tmpfs_never_is() {
        let mut record = Record::default();
        record.update(Found::Shared, true);
        assert_eq!(record.content(Some(dir(0, 0))), Content::Emptied);
        let mut record = Record::default();
        record.update(Found::Local(Files { in_memory: true, ..Files::default() }), true);
        assert_eq!(record.content(Some(Found::Absent)), Content::Absent);
    }
}
