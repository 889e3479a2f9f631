//! Decides whether a task and its replacement may both write to a directory during an update. Managers
//! and nodes apply this one rule, the former to a report and the latter to the disk.

use crate::id::NodeId;
use crate::object::Task;
use crate::spec::DataSource;
use std::path::Path;

/// What kind of files a node has found in a directory that tasks write to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoredFiles {
    /// Images, media and documents, and nothing else. Programs write those once, under a new name.
    Uploads,
    /// None yet, so it may be for anything.
    Nothing,
    /// More than the node reads.
    TooMany,
    /// This one is of another kind, in which a program may keep its state.
    Other(String),
    /// This one belongs to a database, or a program has locked it.
    Database(String),
}

impl StoredFiles {
    /// Returns the path, in the directory, of the file that has decided.
    pub fn path(&self) -> Option<&str> {
        match self {
            Self::Other(path) | Self::Database(path) => Some(path),
            Self::Uploads | Self::Nothing | Self::TooMany => None,
        }
    }
}

impl Task {
    /// Checks whether it may write to a source with these files while its predecessor on the same
    /// `node`, given as ID and host name, still does.
    pub fn may_overlap_on(
        &self,
        source: &DataSource,
        files: &StoredFiles,
        node: (NodeId, &str),
    ) -> bool {
        match files {
            StoredFiles::Uploads => true,
            StoredFiles::Nothing | StoredFiles::TooMany | StoredFiles::Other(_) => {
                self.states_overlap(source, node)
            }
            StoredFiles::Database(_) => false,
        }
    }

    /// Checks whether its label allows an overlap at every path at which it writes to a source.
    pub fn states_overlap(&self, source: &DataSource, node: (NodeId, &str)) -> bool {
        let mut mounts = self.data_mounts(Some(node));
        mounts.retain(|mount| mount.writable && mount.source == *source);
        if mounts.is_empty() {
            let is_declared_at =
                |target: &str| self.slot_volume(target.trim_end_matches('/')) == source.as_str();
            return self.spec.overlap_targets().any(is_declared_at);
        }
        mounts.iter().all(|mount| {
            self.spec.overlap_targets().any(|listed| Path::new(listed) == Path::new(mount.target))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use crate::spec::{Mount, MountSource, OVERLAP_DATA_LABEL, VolumeSource};

    #[test]
    fn only_uploads_overlap_by_themselves_and_a_database_never_does() {
        let overlaps = |label: &str, files: StoredFiles| {
            let mut web = fixture::service(1, 1);
            let volume = VolumeSource { name: Some("up".to_owned()), ..VolumeSource::default() };
            let (target, source) = ("/up".to_owned(), MountSource::Volume(volume));
            web.spec.task.mounts = vec![Mount { target, read_only: false, source }];
            web.spec.task.options.labels.insert(OVERLAP_DATA_LABEL.to_owned(), label.to_owned());
            let source = DataSource::Volume("up".to_owned());
            fixture::task(1, &web).may_overlap_on(&source, &files, (NodeId::FIRST, "n1"))
        };
        assert!(overlaps("", StoredFiles::Uploads));
        let other = StoredFiles::Other("users.json".to_owned());
        for doubtful in [StoredFiles::Nothing, StoredFiles::TooMany, other] {
            assert!(!overlaps("/cache", doubtful.clone()));
            assert!(overlaps("/cache, /up/", doubtful));
        }
        assert!(!overlaps("/up", StoredFiles::Database("app.db".to_owned())));
    }
}
