//! Defines how a spec refers to the files and directories that are deployed with a stack.
//!
//! Such a *file tree* is an archive in a secret or config, or in the [packs](crate::packs) that a secret
//! lists. A task gets it unpacked and read-only, unless it mounts a volume at the same target: then the
//! files are put into that volume.

use crate::label::KnownLabel;
use crate::spec::{DataSource, FileRef, MountSource, TaskSpec, VolumeSource};

/// The mode of a reference to a file tree: `S_IFDIR`.
pub const TREE_MODE: u32 = 0o40_000;

/// Label of a secret, config or volume that stands for a relative bind mount, with its source as in
/// `./data`.
pub const BIND_PATH_LABEL: &str = KnownLabel::BindPath.key();

/// Label of the mount of such a volume if its source had content. Tasks rarely write to those.
pub const BIND_FILES_LABEL: &str = KnownLabel::BindFiles.key();

impl FileRef {
    /// Checks whether its data is a file tree.
    pub fn is_tree(&self) -> bool {
        self.mode == TREE_MODE
    }
}

impl TaskSpec {
    /// Checks whether a volume is mounted for the files that are deployed into it.
    pub fn deploys_files_to(&self, source: &DataSource) -> bool {
        let is_it = |volume: &VolumeSource| {
            volume.name.as_deref() == Some(source.as_str())
                && volume.labels.contains_key(BIND_FILES_LABEL)
        };
        let mut sources = self.mounts.iter().map(|mount| &mount.source);
        sources.any(|source| matches!(source, MountSource::Volume(volume) if is_it(volume)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::Image;
    use crate::{fixture, wire};

    fn read(mount: wire::Mount) -> Result<TaskSpec, String> {
        let mut spec = wire::ServiceSpec::from(&fixture::service(1, 1).spec);
        let task = TaskSpec::of_image(Image::of("a".parse().unwrap()));
        spec.task = Some(wire::TaskSpec { mounts: vec![mount], ..(&task).into() });
        let spec = crate::spec::ServiceSpec::try_from(spec).map_err(|error| error.to_string())?;
        Ok(TaskSpec::clone(&spec.task))
    }

    #[test]
    fn a_reference_to_a_tree_has_no_mode_that_older_clients_reject() {
        let mut spec = fixture::service(1, 1).spec;
        spec.task.files =
            vec![FileRef { mode: TREE_MODE, ..fixture::file(&fixture::secret(1, 1), 1) }];
        let sent = wire::ServiceSpec::from(&spec);
        assert_eq!(sent.task.as_ref().unwrap().files[0].mode, None);
        assert_eq!(crate::spec::ServiceSpec::try_from(sent).unwrap(), spec);
    }

    #[test]
    fn only_the_volume_of_a_plugin_may_have_slashes_in_its_name() {
        let volume = |name: &str, driver: &str| {
            read(wire::Mount {
                kind: wire::mount::Kind::Volume.into(),
                source: name.to_owned(),
                target: "/d".to_owned(),
                driver: driver.to_owned(),
                ..wire::Mount::default()
            })
        };
        assert!(volume("pool/app/data", "zfs").is_ok());
        assert!("pool/app/data".parse::<DataSource>().is_ok());
        for (name, driver) in [("a/b", ""), ("a/b", "local"), ("/a", "zfs"), ("a/../b", "zfs")] {
            assert!(volume(name, driver).unwrap_err().contains("is a path"), "{name} {driver}");
        }
    }
}
