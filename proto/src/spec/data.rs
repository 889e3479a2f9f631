//! Names the places where tasks keep data, and decides which mounts count as data.

use crate::label::KnownLabel;
use crate::spec::{Labels, TaskSpec, is_plugin_volume_name, is_volume_name};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::path::Path;
use std::str::FromStr;

/// Container label that lists mount targets, separated by commas, whose content is not the
/// replica's data: a cache, or a directory that many tasks are meant to write.
pub const IGNORE_DATA_LABEL: &str = KnownLabel::IgnoreData.key();

/// Container label that lists mount targets, separated by commas, which hold data, but which a task and
/// its replacement may both write to during an update.
pub const OVERLAP_DATA_LABEL: &str = KnownLabel::OverlapData.key();

/// Directories that programs do not expect to outlive them. Images often declare them as volumes.
pub const TEMPORARY_DIRS: [&str; 5] = ["/tmp", "/var/tmp", "/run", "/var/run", "/var/log"];

/// File systems of the kernel.
const KERNEL_DIRS: [&str; 3] = ["/proc", "/sys", "/dev"];

/// Maximum length of a path, PATH_MAX.
const MAX_PATH: usize = 4096;

/// A place on a node where tasks keep data.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum DataSource {
    /// A volume, by its name.
    Volume(String),
    /// The source of a bind mount, by its absolute path.
    Bind(String),
}

impl DataSource {
    /// Returns the source of a bind mount; `None` if the path belongs to the operating system.
    pub fn of_bind(path: &str) -> Option<Self> {
        let path = path.trim_end_matches('/');
        let system = path.is_empty()
            || TEMPORARY_DIRS.contains(&path)
            || KERNEL_DIRS.iter().any(|dir| Path::new(path).starts_with(dir))
            || path.ends_with(".sock");
        (!system).then(|| Self::Bind(path.to_owned()))
    }

    /// The name of the volume, or the path.
    pub fn as_str(&self) -> &str {
        match self {
            Self::Volume(text) | Self::Bind(text) => text,
        }
    }

    /// Describes it for users, as in `volume db` or `bind mount /srv/db`.
    pub fn describe(&self) -> String {
        match self {
            Self::Volume(name) => format!("volume {name}"),
            Self::Bind(path) => format!("bind mount {path}"),
        }
    }
}

impl fmt::Display for DataSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// The text is neither a volume name nor the path of a directory with data.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is neither the name of a volume nor the absolute path of a directory for data")]
pub struct InvalidDataSource(String);

impl FromStr for DataSource {
    type Err = InvalidDataSource;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let source = if text.starts_with('/') {
            Self::of_bind(text).filter(|_| text.len() <= MAX_PATH)
        } else {
            (is_volume_name(text) || is_plugin_volume_name(text))
                .then(|| Self::Volume(text.to_owned()))
        };
        source.ok_or_else(|| InvalidDataSource(text.to_owned()))
    }
}

impl TryFrom<String> for DataSource {
    type Error = InvalidDataSource;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<DataSource> for String {
    fn from(source: DataSource) -> String {
        match source {
            DataSource::Volume(text) | DataSource::Bind(text) => text,
        }
    }
}

/// Checks whether container labels list a mount target in [`IGNORE_DATA_LABEL`].
pub fn is_ignored_target(labels: &Labels, target: &str) -> bool {
    ignored_targets(labels).any(|ignored| Path::new(ignored) == Path::new(target))
}

/// Checks whether a volume has the kind of name that container engines give to anonymous ones.
pub fn is_anonymous_in_engine(name: &str) -> bool {
    name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Checks whether a `VOLUME` that the image declares at `target` holds the replica's data. If not,
/// every task gets a new one, filled from its image.
pub fn is_kept_image_volume(labels: &Labels, target: &str) -> bool {
    let temporary = TEMPORARY_DIRS.iter().any(|dir| Path::new(target).starts_with(dir));
    !temporary && !is_ignored_target(labels, target)
}

fn ignored_targets(labels: &Labels) -> impl Iterator<Item = &str> {
    targets(labels.get(IGNORE_DATA_LABEL))
}

fn targets(list: Option<&String>) -> impl Iterator<Item = &str> {
    list.into_iter().flat_map(|list| list.split(',')).map(str::trim)
}

impl TaskSpec {
    /// Returns the mount targets that [`IGNORE_DATA_LABEL`] lists.
    pub fn ignored_targets(&self) -> impl Iterator<Item = &str> {
        ignored_targets(&self.options.labels)
    }

    /// Returns the mount targets that [`OVERLAP_DATA_LABEL`] lists.
    pub fn overlap_targets(&self) -> impl Iterator<Item = &str> {
        targets(self.options.labels.get(OVERLAP_DATA_LABEL))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_of_the_operating_system_are_not_data() {
        for path in ["/", "/var/run/", "/var/run/docker.sock", "/sys/fs/cgroup", "/dev", "/tmp"] {
            assert_eq!(DataSource::of_bind(path), None, "{path}");
        }
        for path in ["/srv/db", "/tmp/db", "/devices"] {
            assert_eq!(format!("{path}/").parse(), Ok(DataSource::Bind(path.to_owned())));
        }
    }

    #[test]
    fn image_volumes_are_kept_unless_they_are_temporary_or_ignored() {
        let labels = Labels::from([(IGNORE_DATA_LABEL.to_owned(), "/www/, /cache".to_owned())]);
        let kept = |target| is_kept_image_volume(&labels, target);
        assert!(kept("/data") && kept("/www/uploads") && kept("/runtime"));
        assert!(!kept("/www") && !kept("/cache") && !kept("/tmp") && !kept("/var/log/nginx"));
    }
}
