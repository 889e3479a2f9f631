//! Converts references to secrets and configs.

use crate::error::{ApiError, Result};
use crate::objects::merge::merge_items;
use crate::objects::unknown_fields::{Unknown, unsupported};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use weft_proto::convert::MAX_FILE_MODE;
use weft_proto::wire::MaterialKind;
use weft_proto::{defaults, wire};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SecretReference {
    #[serde(rename = "File")]
    file: File,
    #[serde(rename = "SecretID")]
    id: String,
    #[serde(rename = "SecretName")]
    name: String,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ConfigReference {
    #[serde(rename = "File")]
    file: File,
    /// Set instead of a file for Windows credential specs.
    #[serde(rename = "Runtime", skip_serializing)]
    runtime: Option<Value>,
    #[serde(rename = "ConfigID")]
    id: String,
    #[serde(rename = "ConfigName")]
    name: String,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct File {
    #[serde(rename = "Name")]
    name: String,
    #[serde(rename = "UID")]
    uid: String,
    #[serde(rename = "GID")]
    gid: String,
    #[serde(rename = "Mode")]
    mode: Option<u32>,
}

impl File {
    /// Converts a file. The default directory is omitted, as clients do.
    fn of(file: &wire::FileReference) -> File {
        let target = &file.target;
        let short = match file.kind() {
            MaterialKind::Secret | MaterialKind::Unspecified => {
                target.strip_prefix(defaults::SECRETS_DIR).and_then(|rest| rest.strip_prefix('/'))
            }
            MaterialKind::Config => target.strip_prefix('/').filter(|rest| !rest.contains('/')),
        };
        File {
            name: short.unwrap_or(target).to_owned(),
            uid: file.uid.to_string(),
            gid: file.gid.to_string(),
            mode: Some(file.mode.unwrap_or(defaults::FILE_MODE)),
        }
    }

    /// Explains a mode with more than permissions, which is mostly an octal number read as decimal.
    fn mode_warning(&self, name: &str) -> Option<String> {
        let mode = self.mode.filter(|mode| *mode > MAX_FILE_MODE)?;
        Some(format!(
            "the mode {mode} of {name} is {mode:o} in octal, so its file gets the permissions {:04o}: \
             write an octal mode with a leading zero, as in 0600",
            mode & MAX_FILE_MODE
        ))
    }

    fn read(&self, kind: MaterialKind, id: &str, name: &str) -> Result<wire::FileReference> {
        let owner = |field: &str, text: &str| match text {
            "" => Ok(0),
            text => text.parse().map_err(|_| {
                let problem = format!("invalid {field} {text:?} of {name}: expected a number");
                ApiError::invalid(problem)
            }),
        };
        Ok(wire::FileReference {
            kind: kind.into(),
            material_id: if id.is_empty() { name } else { id }.to_owned(),
            name: name.to_owned(),
            version: 0,
            target: self.name.clone(),
            uid: owner("UID", &self.uid)?,
            gid: owner("GID", &self.gid)?,
            mode: self.mode.map(|mode| mode & MAX_FILE_MODE),
            // Managers restore it if the service has this tree already.
            tree: false,
            variable: false,
            has_variables: false,
        })
    }
}

impl From<&wire::FileReference> for SecretReference {
    fn from(file: &wire::FileReference) -> Self {
        SecretReference {
            file: File::of(file),
            id: file.material_id.clone(),
            name: file.name.clone(),
            unknown: Unknown::default(),
        }
    }
}

impl From<&wire::FileReference> for ConfigReference {
    fn from(file: &wire::FileReference) -> Self {
        ConfigReference {
            file: File::of(file),
            runtime: None,
            id: file.material_id.clone(),
            name: file.name.clone(),
            unknown: Unknown::default(),
        }
    }
}

/// Converts the files of one kind. Docker has no form for secret variables, and shows only their text.
pub(super) fn show<T: for<'a> From<&'a wire::FileReference>>(
    files: &[wire::FileReference],
    kind: MaterialKind,
) -> Vec<T> {
    files.iter().filter(|file| file.kind() == kind && !file.variable).map(T::from).collect()
}

/// Returns the warnings about the modes of these files.
pub(super) fn warnings(secrets: &[SecretReference], configs: &[ConfigReference]) -> Vec<String> {
    let secrets = secrets.iter().map(|secret| (&secret.file, &secret.name));
    let configs = configs.iter().map(|config| (&config.file, &config.name));
    secrets.chain(configs).filter_map(|(file, name)| file.mode_warning(name)).collect()
}

/// Applies the files of a task. An unchanged file keeps the version of its data. Secret variables
/// stay, and managers drop those that are no longer used.
pub(super) fn apply_to(
    secrets: &[SecretReference],
    configs: &[ConfigReference],
    stored: &[wire::FileReference],
) -> Result<Vec<wire::FileReference>> {
    let same = show::<SecretReference>(stored, MaterialKind::Secret) == secrets
        && show::<ConfigReference>(stored, MaterialKind::Config) == configs;
    if same {
        return Ok(stored.to_vec());
    }
    let (variables, stored): (Vec<_>, Vec<_>) =
        stored.iter().cloned().partition(|file| file.variable);
    let of = |kind| stored.iter().filter(|file| file.kind() == kind).cloned().collect::<Vec<_>>();
    let mut files = merge_items(
        secrets,
        &of(MaterialKind::Secret),
        |file| file.into(),
        |_, _| false,
        |sent, _| {
            sent.unknown.reject("Secrets")?;
            let file = sent.file.read(MaterialKind::Secret, &sent.id, &sent.name)?;
            let has_variables = stored.iter().any(|old| {
                old.has_variables && [&old.material_id, &old.name].contains(&&file.material_id)
            });
            Ok(wire::FileReference { has_variables, ..file })
        },
    )?;
    files.extend(merge_items(
        configs,
        &of(MaterialKind::Config),
        |file| file.into(),
        |_, _| false,
        |sent, _| {
            sent.unknown.reject("Configs")?;
            if sent.runtime.is_some() {
                return Err(unsupported("Configs.Runtime"));
            }
            sent.file.read(MaterialKind::Config, &sent.id, &sent.name)
        },
    )?);
    files.extend(variables);
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::loose_json;

    fn stored(kind: MaterialKind, target: &str) -> wire::FileReference {
        wire::FileReference {
            kind: kind.into(),
            material_id: "id".to_owned(),
            name: "pw".to_owned(),
            version: 3,
            target: target.to_owned(),
            uid: 0,
            gid: 0,
            mode: Some(0o400),
            tree: false,
            variable: false,
            has_variables: false,
        }
    }

    #[test]
    fn relative_names_stay_relative() {
        for (kind, target, shown) in [
            (MaterialKind::Secret, "/run/secrets/a/b", "a/b"),
            (MaterialKind::Secret, "/etc/pw", "/etc/pw"),
            (MaterialKind::Config, "/site.conf", "site.conf"),
            (MaterialKind::Config, "/etc/site.conf", "/etc/site.conf"),
        ] {
            assert_eq!(File::of(&stored(kind, target)).name, shown);
        }
    }

    #[test]
    fn an_unchanged_file_keeps_the_version_of_its_data() {
        let old = [stored(MaterialKind::Secret, "/run/secrets/pw")];
        let mut sent = show::<SecretReference>(&old, MaterialKind::Secret);
        assert_eq!(apply_to(&sent, &[], &old).unwrap(), old);
        let config = r#"{"File":{"Name":"a","UID":"33","GID":"","Mode":292},"ConfigName":"site"}"#;
        let config: ConfigReference = loose_json::from_str(config).unwrap();
        let both = apply_to(&sent, &[config], &old).unwrap();
        assert_eq!(both[0].version, 3);
        let (new, owner) = (&both[1], (both[1].uid, both[1].mode));
        assert_eq!((&*new.material_id, new.version, owner), ("site", 0, (33, Some(0o444))));
        sent[0].file.uid = "www-data".to_owned();
        let error = apply_to(&sent, &[], &old).unwrap_err();
        assert_eq!(error.message, "invalid UID \"www-data\" of pw: expected a number");
    }

    #[test]
    fn a_config_without_a_file_is_rejected() {
        let sent = r#"{"ConfigID":"x","ConfigName":"x","Runtime":{}}"#;
        let sent: ConfigReference = loose_json::from_str(sent).unwrap();
        assert!(apply_to(&[], &[sent], &[]).unwrap_err().message.contains("Runtime"));
    }

    #[test]
    fn secret_variables_are_not_shown_as_files_and_survive_any_update() {
        let variable =
            wire::FileReference { variable: true, mode: None, ..stored(MaterialKind::Secret, "") };
        let file =
            wire::FileReference { has_variables: true, ..stored(MaterialKind::Secret, "/pw") };
        let old = [variable.clone(), file];
        let mut sent = show::<SecretReference>(&old, MaterialKind::Secret);
        assert_eq!(sent.len(), 1);
        assert_eq!(apply_to(&sent, &[], &old).unwrap(), old);
        sent[0].file.mode = Some(0o440);
        let changed = apply_to(&sent, &[], &old).unwrap();
        assert!(changed[0].has_variables && changed[1] == variable);
        assert_eq!(apply_to(&[], &[], &old).unwrap(), [variable]);
    }
}
