//! Converts the nodes' reports about their data, and users' choices between copies. Reading drops
//! what is invalid, as for the rest of a node's description.

use crate::convert::{ConvertError, field};
use crate::migrate::Hostnames;
use crate::object::{
    Content, DataChoice, DataCopy, DataEpoch, DataId, DataReport, ForeignWriter, LostCopy,
    RemovedCopy, RemovedVolume, ReplacedFile, Replica, SkippedFiles, SpareCopy, SpareRole,
    StoredFiles, VolumeRemoval,
};
use crate::spec::{DataSource, is_volume_name};
use crate::time::Timestamp;
use crate::{VolumeId, wire};
use std::collections::BTreeMap;

impl From<&DataReport> for wire::DataReport {
    fn from(report: &DataReport) -> Self {
        let copies = report.copies.iter().map(|(source, copy)| wire::DataCopy {
            source: source.to_string(),
            content: copy.content.name().to_owned(),
            replicas: wire_replicas(&copy.replicas),
            in_use: copy.in_use,
            modified_ms: copy.modified.map_or(0, Timestamp::as_millis),
            choice: copy.choice,
            data_id: DataId::number(copy.data),
            image_path: copy.image_path.clone().unwrap_or_default(),
        });
        let spares = report.spares.iter().map(Into::into).collect();
        let replaced_files = report.replaced_files.iter().map(|file| wire::ReplacedFile {
            task_id: file.task.to_string(),
            path: file.path.clone(),
            saved: file.saved.clone(),
        });
        let skipped_files = report.skipped_files.iter().map(|files| wire::SkippedFiles {
            task_id: files.task.to_string(),
            is_ignored: files.is_ignored,
            paths: files.paths.clone(),
            more: files.more,
        });
        wire::DataReport {
            number: report.number,
            copies: copies.collect(),
            spares,
            removed: report.removed.iter().map(Into::into).collect(),
            replaced_files: replaced_files.collect(),
            skipped_files: skipped_files.collect(),
            stored_files: report.stored_files.iter().map(wire_stored_files).collect(),
            foreign_writers: report.foreign_writers.iter().map(wire_writer).collect(),
        }
    }
}

fn wire_writer(writer: &ForeignWriter) -> wire::ForeignWriter {
    wire::ForeignWriter {
        container: writer.container.clone(),
        compose_project: writer.compose_project.clone().unwrap_or_default(),
        source: writer.source.to_string(),
    }
}

fn read_writer(wire: wire::ForeignWriter) -> Option<ForeignWriter> {
    Some(ForeignWriter {
        source: wire.source.parse().ok()?,
        container: wire.container,
        compose_project: Some(wire.compose_project).filter(|project| !project.is_empty()),
    })
}

fn wire_stored_files((source, files): (&DataSource, &StoredFiles)) -> wire::StoredFiles {
    let kind = match files {
        StoredFiles::Uploads => "uploads",
        StoredFiles::Nothing => "nothing",
        StoredFiles::TooMany => "too-many",
        StoredFiles::Other(_) => "other",
        StoredFiles::Database(_) => "database",
    };
    wire::StoredFiles {
        source: source.to_string(),
        kind: kind.to_owned(),
        path: files.path().unwrap_or_default().to_owned(),
    }
}

fn read_stored_files(wire: wire::StoredFiles) -> Option<(DataSource, StoredFiles)> {
    let files = match wire.kind.as_str() {
        "uploads" => StoredFiles::Uploads,
        "nothing" => StoredFiles::Nothing,
        "too-many" => StoredFiles::TooMany,
        "other" => StoredFiles::Other(wire.path),
        "database" => StoredFiles::Database(wire.path),
        _ => return None,
    };
    Some((wire.source.parse().ok()?, files))
}

impl From<&RemovedVolume> for wire::RemovedVolume {
    fn from(volume: &RemovedVolume) -> Self {
        let labels = volume.labels.clone().into_iter();
        wire::RemovedVolume {
            name: volume.name.clone(),
            at_ms: volume.at.as_millis(),
            labels: labels.map(|(key, value)| wire::removed_volume::Label { key, value }).collect(),
            defaults: volume.hostnames.to_wire(),
            was_current: volume.was_current,
        }
    }
}

impl From<wire::RemovedVolume> for RemovedVolume {
    fn from(wire: wire::RemovedVolume) -> Self {
        let labels = wire.labels.into_iter().map(|it| wire::Label { key: it.key, value: it.value });
        RemovedVolume {
            name: wire.name,
            at: Timestamp::from_millis(wire.at_ms),
            labels: field::labels(labels.collect()).unwrap_or_default(),
            hostnames: Hostnames::from_wire(wire.defaults),
            was_current: wire.was_current,
        }
    }
}

impl From<&RemovedCopy> for wire::RemovedCopy {
    fn from(copy: &RemovedCopy) -> Self {
        wire::RemovedCopy { volume: Some((&copy.volume).into()), at_ms: copy.at.as_millis() }
    }
}

impl From<wire::RemovedCopy> for RemovedCopy {
    fn from(wire: wire::RemovedCopy) -> Self {
        let volume = wire.volume.unwrap_or_default().into();
        RemovedCopy { volume, at: Timestamp::from_millis(wire.at_ms) }
    }
}

impl From<&SpareCopy> for wire::SpareCopy {
    fn from(spare: &SpareCopy) -> Self {
        wire::SpareCopy {
            volume: spare.volume.clone(),
            role: spare.role.to_string(),
            at_ms: spare.at.as_millis(),
            bytes: spare.bytes,
            data_id: DataId::number(spare.data),
        }
    }
}

impl From<wire::SpareCopy> for SpareCopy {
    fn from(wire: wire::SpareCopy) -> Self {
        SpareCopy {
            volume: wire.volume,
            role: wire.role.parse().unwrap_or(SpareRole::Diverged),
            at: Timestamp::from_millis(wire.at_ms),
            bytes: wire.bytes,
            data: DataId::known(wire.data_id),
        }
    }
}

impl From<wire::DataReport> for DataReport {
    fn from(wire: wire::DataReport) -> Self {
        let copies = wire.copies.into_iter().filter_map(|copy| {
            let known = Content::ALL.into_iter().find(|known| known.name() == copy.content);
            let read = DataCopy {
                // Content of a later release's kind may be somebody's data.
                content: known.unwrap_or(Content::Data),
                replicas: read_replicas(copy.replicas),
                in_use: copy.in_use,
                modified: (copy.modified_ms != 0).then(|| Timestamp::from_millis(copy.modified_ms)),
                choice: copy.choice,
                data: DataId::known(copy.data_id),
                image_path: Some(copy.image_path).filter(|path| !path.is_empty()),
            };
            Some((copy.source.parse().ok()?, read))
        });
        let spares = wire.spares.into_iter().map(Into::into).collect();
        let removed = wire.removed.into_iter().map(RemovedCopy::from);
        let replaced_files = wire.replaced_files.into_iter().filter_map(|file| {
            Some(ReplacedFile {
                task: file.task_id.parse().ok()?,
                path: file.path,
                saved: file.saved,
            })
        });
        let skipped_files = wire.skipped_files.into_iter().filter_map(|files| {
            Some(SkippedFiles {
                task: files.task_id.parse().ok()?,
                is_ignored: files.is_ignored,
                paths: files.paths,
                more: files.more,
            })
        });
        DataReport {
            number: wire.number,
            copies: copies.collect(),
            spares,
            removed: removed.filter(|copy| is_volume_name(&copy.volume.name)).collect(),
            replaced_files: replaced_files.collect(),
            skipped_files: skipped_files.collect(),
            stored_files: wire.stored_files.into_iter().filter_map(read_stored_files).collect(),
            foreign_writers: wire.foreign_writers.into_iter().filter_map(read_writer).collect(),
        }
    }
}

/// Converts the volumes that a node has to delete.
pub fn wire_removals(removals: &BTreeMap<VolumeId, VolumeRemoval>) -> Vec<wire::VolumeRemoval> {
    let convert = |(id, removal): (&VolumeId, &VolumeRemoval)| wire::VolumeRemoval {
        volume_id: id.to_string(),
        name: removal.name.clone(),
        data_id: DataId::number(removal.data),
        keep: removal.keep.as_ref().map(Into::into),
    };
    removals.iter().map(convert).collect()
}

impl From<wire::VolumeRemoval> for VolumeRemoval {
    fn from(wire: wire::VolumeRemoval) -> Self {
        VolumeRemoval {
            name: wire.name,
            data: DataId::known(wire.data_id),
            keep: wire.keep.map(Into::into),
        }
    }
}

impl From<&LostCopy> for wire::LostCopy {
    fn from(lost: &LostCopy) -> Self {
        wire::LostCopy {
            source: lost.source.to_string(),
            hostname: lost.hostname.clone(),
            replicas: wire_replicas(&lost.replicas),
            was_empty: lost.was_empty,
        }
    }
}

pub(super) fn read_lost(wire: wire::LostCopy) -> Result<LostCopy, ConvertError> {
    Ok(LostCopy {
        source: field::parse("source", &wire.source)?,
        hostname: wire.hostname,
        replicas: read_replicas(wire.replicas),
        was_empty: wire.was_empty,
    })
}

/// Converts choices to their wire form.
pub fn wire_choices(choices: &BTreeMap<DataSource, DataChoice>) -> Vec<wire::DataChoice> {
    choices
        .iter()
        .map(|(source, choice)| wire::DataChoice {
            source: source.to_string(),
            id: choice.id,
            replicas: wire_replicas(&choice.replicas),
        })
        .collect()
}

/// Reads choices from their wire form.
pub fn read_choices(wire: Vec<wire::DataChoice>) -> BTreeMap<DataSource, DataChoice> {
    wire.into_iter()
        .filter_map(|choice| {
            let read = DataChoice { id: choice.id, replicas: read_replicas(choice.replicas) };
            Some((choice.source.parse().ok()?, read))
        })
        .collect()
}

pub(super) fn wire_replicas(replicas: &BTreeMap<Replica, DataEpoch>) -> Vec<wire::ReplicaEpoch> {
    replicas
        .iter()
        .map(|(replica, epoch)| wire::ReplicaEpoch { replica: replica.to_string(), epoch: epoch.0 })
        .collect()
}

pub(super) fn read_replicas(wire: Vec<wire::ReplicaEpoch>) -> BTreeMap<Replica, DataEpoch> {
    wire.into_iter()
        .filter_map(|one| Some((one.replica.try_into().ok()?, DataEpoch(one.epoch))))
        .collect()
}
