//! Decides where the files go of a `VOLUME` that an image declares below one of a task's mounts.
//!
//! The engine would hide that part of the mount behind an anonymous volume, which is in none of the
//! mount's backups and ends with the service. So the path stays a part of the mount, unless its
//! replica has such a volume already.

use crate::spec::{
    DataSource, Labels, Mount, MountSource, is_ignored_target, is_kept_image_volume,
};
use std::path::Path;

/// What becomes of the `VOLUME`s below the mounts of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum NestedVolumes {
    /// Each gets an anonymous volume.
    #[default]
    Separate,
    /// They are parts of those mounts.
    Merged {
        /// The anonymous volumes that the replica has on any node, and keeps.
        except: Box<[String]>,
    },
}

impl NestedVolumes {
    /// Returns the mount that keeps the files of the `VOLUME` at `path`, in place of the volume
    /// `anonymous`. `labels` are those of the container.
    pub fn merged_into<'a>(
        &self,
        path: &str,
        anonymous: &str,
        mounts: &'a [Mount],
        labels: &Labels,
    ) -> Option<&'a Mount> {
        let Self::Merged { except } = self else { return None };
        if except.iter().any(|name| name == anonymous) || !is_kept_image_volume(labels, path) {
            return None;
        }
        let mount_at = |dir: &Path| mounts.iter().find(|mount| Path::new(&mount.target) == dir);
        let nearest = Path::new(path).ancestors().find_map(mount_at)?;
        let outlives_service = match &nearest.source {
            MountSource::Volume(volume) => volume.name.is_some(),
            MountSource::Bind(bind) => DataSource::of_bind(&bind.path).is_some(),
            MountSource::Tmpfs(_) => false,
        };
        let is_data =
            outlives_service && !nearest.read_only && !is_ignored_target(labels, &nearest.target);
        let is_above = Path::new(&nearest.target) != Path::new(path);
        (is_data && is_above).then_some(nearest)
    }
}
