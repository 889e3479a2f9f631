//! Converts mounts.

use crate::error::{ApiError, Result};
use crate::objects::units::{labels, positive, signed, wire_labels};
use crate::objects::unknown_fields::{Unknown, unsupported};
use serde::{Deserialize, Serialize};
use weft_proto::spec::{Labels, Propagation};
use weft_proto::wire;
use weft_proto::wire::mount::Kind;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Mount {
    #[serde(rename = "Type")]
    kind: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    source: String,
    target: String,
    read_only: bool,
    #[serde(skip_serializing_if = "is_default")]
    bind_options: BindOptions,
    #[serde(skip_serializing_if = "is_default")]
    volume_options: VolumeOptions,
    #[serde(skip_serializing_if = "is_default")]
    tmpfs_options: TmpfsOptions,
    /// For Docker's virtual machines on other systems. No effect on Linux.
    #[serde(skip_serializing)]
    consistency: String,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct BindOptions {
    propagation: String,
    create_mountpoint: bool,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct VolumeOptions {
    no_copy: bool,
    labels: Labels,
    subpath: String,
    driver_config: VolumeDriver,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct VolumeDriver {
    name: String,
    options: Labels,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct TmpfsOptions {
    size_bytes: i64,
    /// 0 means 1777.
    mode: u32,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

impl From<&wire::Mount> for Mount {
    fn from(mount: &wire::Mount) -> Self {
        // Ansible compares it with the playbook, where users also spell out the default.
        let propagation = match (mount.kind(), mount.propagation.as_str()) {
            (Kind::Bind, "") => Propagation::default().name(),
            (_, propagation) => propagation,
        };
        Mount {
            kind: match mount.kind() {
                Kind::Unspecified | Kind::Volume => "volume",
                Kind::Bind => "bind",
                Kind::Tmpfs => "tmpfs",
            }
            .to_owned(),
            source: mount.source.clone(),
            target: mount.target.clone(),
            read_only: mount.read_only,
            bind_options: BindOptions {
                propagation: propagation.to_owned(),
                create_mountpoint: mount.create_source,
                unknown: Unknown::default(),
            },
            volume_options: VolumeOptions {
                no_copy: mount.no_copy,
                labels: labels(&mount.labels),
                subpath: mount.subpath.clone(),
                driver_config: VolumeDriver {
                    name: mount.driver.clone(),
                    options: labels(&mount.driver_options),
                },
                unknown: Unknown::default(),
            },
            tmpfs_options: TmpfsOptions {
                size_bytes: signed(mount.size_bytes),
                mode: mount.mode.unwrap_or_default(),
                unknown: Unknown::default(),
            },
            consistency: String::new(),
            unknown: Unknown::default(),
        }
    }
}

impl Mount {
    pub(super) fn read(&self) -> Result<wire::Mount> {
        self.unknown.reject("Mounts")?;
        self.bind_options.unknown.reject("Mounts.BindOptions")?;
        self.volume_options.unknown.reject("Mounts.VolumeOptions")?;
        self.tmpfs_options.unknown.reject("Mounts.TmpfsOptions")?;
        let kind = match self.kind.as_str() {
            "bind" => Kind::Bind,
            "volume" | "" => Kind::Volume,
            "tmpfs" => Kind::Tmpfs,
            known @ ("image" | "cluster" | "npipe") => {
                return Err(unsupported(&format!("Mounts of type {known}")));
            }
            other => {
                return Err(ApiError::invalid(format!(
                    "invalid type {other:?} of the mount at {}: expected bind, volume or tmpfs",
                    self.target
                )));
            }
        };
        let volume = &self.volume_options;
        Ok(wire::Mount {
            kind: kind.into(),
            source: self.source.clone(),
            target: self.target.clone(),
            read_only: self.read_only,
            propagation: self.bind_options.propagation.clone(),
            create_source: self.bind_options.create_mountpoint,
            driver: volume.driver_config.name.clone(),
            driver_options: wire_labels(&volume.driver_config.options),
            labels: wire_labels(&volume.labels),
            no_copy: volume.no_copy,
            subpath: volume.subpath.clone(),
            size_bytes: positive("TmpfsOptions.SizeBytes", self.tmpfs_options.size_bytes)?,
            mode: Some(self.tmpfs_options.mode).filter(|mode| *mode > 0),
            ..wire::Mount::default()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::loose_json;

    fn read(json: &str) -> Result<wire::Mount> {
        loose_json::from_str::<Mount>(json).unwrap().read()
    }

    #[test]
    fn a_volume_of_a_stack_keeps_its_labels() {
        let json = r#"{"Type":"volume","Source":"shop_db","Target":"/data","VolumeOptions":
            {"Labels":{"com.docker.stack.namespace":"shop"},"DriverConfig":{}}}"#;
        let mount = read(json).unwrap();
        assert_eq!(mount.labels[0].value, "shop");
        assert_eq!(Mount::from(&mount).read().unwrap(), mount);
    }

    #[test]
    fn an_unsupported_option_is_rejected_by_name() {
        let error = |json| read(json).unwrap_err().message;
        let json =
            r#"{"Type":"bind","Source":"/","Target":"/x","BindOptions":{"NonRecursive":true}}"#;
        assert!(error(json).contains("BindOptions.NonRecursive"));
        assert!(error(r#"{"Type":"cluster","Target":"/x"}"#).contains("type cluster"));
        assert!(error(r#"{"Type":"disk","Target":"/x"}"#).contains("expected bind"));
    }
}
