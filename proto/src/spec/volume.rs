//! Defines the spec of a volume, and distinguishes node-local drivers from shared ones.

use crate::label::KnownLabel;
use crate::spec::{Labels, STACK_LABEL};
use serde::{Deserialize, Serialize};

/// Name, driver and labels of a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeSpec {
    /// Name: the same in the container engines of the nodes.
    pub name: String,
    /// Driver that creates it; `None`: `local`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub driver: Option<String>,
    /// Options of the driver.
    #[serde(default)]
    pub options: Labels,
    /// Labels.
    #[serde(default)]
    pub labels: Labels,
}

impl VolumeSpec {
    /// Name of the driver.
    pub fn driver(&self) -> &str {
        self.driver.as_deref().unwrap_or(LOCAL)
    }
}

/// Label of a volume with a command whose output is backed up instead of the files.
pub const DUMP_LABEL: &str = KnownLabel::BackupDump.key();

impl super::VolumeSource {
    /// Identifies the dump command that a mount gives its volume, if it gives one.
    pub fn dump_key(&self) -> Option<String> {
        let command = self.labels.get(DUMP_LABEL)?;
        Some(format!("{:?} {command:?}", self.name.as_deref().unwrap_or_default()))
    }
}

impl super::TaskSpec {
    /// Lists the [keys](super::VolumeSource::dump_key) of the dump commands in its mounts.
    pub fn dump_keys(&self) -> impl Iterator<Item = String> {
        self.mounts.iter().filter_map(|mount| match &mount.source {
            super::MountSource::Volume(volume) => volume.dump_key(),
            super::MountSource::Bind(_) | super::MountSource::Tmpfs(_) => None,
        })
    }
}

/// Driver of volumes on the disks of a node.
const LOCAL: &str = "local";

/// File systems that the driver `local` mounts over the network, as mount(8) names them.
const REMOTE: &[&str] =
    &["nfs", "nfs4", "cifs", "smb3", "ceph", "glusterfs", "9p", "lustre", "beegfs"];

/// Checks whether a volume's data is node-local, which pins its tasks to that node. Network file
/// systems and plugins are reachable from all nodes, and tmpfs stores nothing persistently.
pub fn is_kept_by_node(driver: Option<&str>, options: &Labels) -> bool {
    let kind = options.get("type").map(String::as_str).unwrap_or_default();
    let remote = REMOTE.contains(&kind)
        || options
            .get("o")
            .is_some_and(|text| text.split(',').any(|part| part.starts_with("addr=")));
    driver.is_none_or(|driver| driver == LOCAL) && !remote && kind != "tmpfs"
}

/// Checks the name of a volume by Docker's rules: 2 to 255 letters, digits, `_`, `.` and `-`, the
/// first a letter or digit.
pub fn is_volume_name(text: &str) -> bool {
    let inner = |b: u8| b.is_ascii_alphanumeric() || b"_.-".contains(&b);
    let first = text.bytes().next();
    first.is_some_and(|b| b.is_ascii_alphanumeric())
        && (2..=255).contains(&text.len())
        && text.bytes().all(inner)
}

/// Checks whether a label of a volume is meant as a setting of its backups or its standby: it is any of
/// Weft's, other than those that a stack sets.
pub fn is_protection_label(key: &str) -> bool {
    key.starts_with("weft.") && key != STACK_LABEL && !key.starts_with("weft.bind.")
}

/// Checks for a name with slashes, as in `pool/app/data`, which only plugins give their volumes.
pub fn is_plugin_volume_name(text: &str) -> bool {
    text.contains('/')
        && is_volume_name(&text.replace('/', "-"))
        && text.split('/').all(|part| !matches!(part, "" | "." | ".."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_node_local_data_pins_a_task_to_its_node() {
        let kept = |driver, options: &[(&str, &str)]| {
            let options =
                options.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
            is_kept_by_node(driver, &options.collect())
        };
        assert!(kept(None, &[]));
        assert!(kept(Some("local"), &[]));
        assert!(kept(None, &[("type", "none"), ("o", "bind"), ("device", "/srv/db")]));
        assert!(kept(None, &[("type", "ext4"), ("device", "/dev/sdb1")]));
        assert!(!kept(None, &[("type", "nfs"), ("o", "addr=192.0.2.1,rw")]));
        assert!(!kept(Some("local"), &[("o", "rw,addr=192.0.2.1")]));
        assert!(!kept(None, &[("type", "tmpfs")]));
        assert!(!kept(Some("rexray/ebs"), &[]));
    }
}
