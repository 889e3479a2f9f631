//! Converts secrets and configs, and validates where tasks mount them.

use crate::assignment::SecretOrConfigRecord;
use crate::convert::limits::{MAX_FILE_MODE, MAX_SECRET_OR_CONFIG_BYTES};
use crate::convert::{ConvertError, acme, field, receiver, try_from_wire};
use crate::object::{Data, SecretOrConfig, SecretOrConfigVersion};
use crate::spec::{Delivery, FileRef, SecretOrConfigKind, SecretOrConfigSpec, TREE_MODE};
use crate::time::Timestamp;
use crate::wire::object::Kind;
use crate::{defaults, wire};
use std::collections::BTreeMap;

/// Wraps the message as an object of its kind.
pub(super) fn kind(kind: SecretOrConfigKind, wire: wire::Material) -> Kind {
    match kind {
        SecretOrConfigKind::Secret => Kind::Secret(wire),
        SecretOrConfigKind::Config => Kind::Config(wire),
    }
}

impl From<&SecretOrConfig> for wire::Material {
    fn from(secret_or_config: &SecretOrConfig) -> Self {
        let versions = secret_or_config.versions.iter();
        wire::Material {
            meta: Some(secret_or_config.meta.into()),
            id: secret_or_config.id.to_string(),
            kind: wire::MaterialKind::from(secret_or_config.kind).into(),
            spec: Some((&secret_or_config.spec).into()),
            versions: versions
                .map(|(number, version)| wire::MaterialVersion {
                    number: *number,
                    at_ms: version.at.as_millis(),
                    data: version.data.bytes().to_vec(),
                })
                .collect(),
            rollouts: secret_or_config
                .rollouts
                .iter()
                .map(|(version, deferred)| wire::MaterialRollout {
                    version: *version,
                    deferred_services: deferred.iter().cloned().collect(),
                })
                .collect(),
            acme: secret_or_config.acme.as_ref().map(Into::into),
            receiver: secret_or_config.receiver.as_deref().map(Into::into),
            issuer: secret_or_config.issuer.as_deref().map(Into::into),
            grant: secret_or_config.grant.as_deref().map(Into::into),
        }
    }
}

pub(super) fn read(wire: wire::Material) -> Result<SecretOrConfig, ConvertError> {
    let spec = field::required("spec", wire.spec)?;
    let mut versions = BTreeMap::new();
    for (index, version) in wire.versions.into_iter().enumerate() {
        let item = format!("versions[{index}]");
        let at = Timestamp::from_millis(version.at_ms);
        let data = read_data(version.data).map_err(|error| error.within(&item))?;
        if versions.insert(version.number, SecretOrConfigVersion { at, data }).is_some() {
            let problem = format!("{} is given twice", version.number);
            return Err(ConvertError::at(&format!("{item}.number"), problem));
        }
    }
    let acme =
        wire.acme.map(acme::read_record).transpose().map_err(|error| error.within("acme"))?;
    let receiver =
        wire.receiver.map(receiver::read).transpose().map_err(|error| error.within("receiver"))?;
    // An ACME certificate's secret exists before the certificate is issued. An issuer may have none.
    if versions.is_empty() && acme.is_none() && wire.issuer.is_none() {
        return Err(ConvertError::at("versions", "is empty"));
    }
    Ok(SecretOrConfig {
        meta: wire.meta.unwrap_or_default().into(),
        id: field::parse("id", &wire.id)?,
        kind: field::enumeration::<wire::MaterialKind, SecretOrConfigKind>("kind", wire.kind)?,
        spec: read_spec(spec).map_err(|error| error.within("spec"))?,
        versions,
        rollouts: wire
            .rollouts
            .into_iter()
            .map(|rollout| (rollout.version, rollout.deferred_services.into_iter().collect()))
            .collect(),
        acme,
        receiver: receiver.map(Box::new),
        issuer: wire.issuer.map(TryInto::try_into).transpose()?.map(Box::new),
        grant: wire.grant.map(TryInto::try_into).transpose()?.map(Box::new),
    })
}

try_from_wire!(Material => SecretOrConfig, read, "material");

fn read_data(bytes: Vec<u8>) -> Result<Data, ConvertError> {
    let data = Data::new(bytes);
    if data.bytes().len() > MAX_SECRET_OR_CONFIG_BYTES {
        let problem =
            format!("has {} bytes, at most {MAX_SECRET_OR_CONFIG_BYTES}", data.bytes().len());
        return Err(ConvertError::at("data", problem));
    }
    Ok(data)
}

impl From<&SecretOrConfigSpec> for wire::MaterialSpec {
    fn from(spec: &SecretOrConfigSpec) -> Self {
        wire::MaterialSpec {
            name: spec.name.to_string(),
            labels: field::wire_labels(&spec.labels),
            template: spec.template,
        }
    }
}

fn read_spec(wire: wire::MaterialSpec) -> Result<SecretOrConfigSpec, ConvertError> {
    Ok(SecretOrConfigSpec {
        name: field::parse("name", &wire.name)?,
        labels: field::labels(wire.labels)?,
        template: wire.template,
    })
}

try_from_wire!(MaterialSpec => SecretOrConfigSpec, read_spec, "spec");

impl From<&FileRef> for wire::FileReference {
    fn from(file: &FileRef) -> Self {
        wire::FileReference {
            kind: wire::MaterialKind::from(file.kind).into(),
            material_id: file.secret_or_config.to_string(),
            name: file.name.to_string(),
            version: file.version,
            target: file.target.clone(),
            uid: file.uid,
            gid: file.gid,
            // Older clients could not read the service with the mode of a tree.
            mode: (!file.is_tree() && !file.is_variable()).then_some(file.mode),
            tree: file.is_tree(),
            variable: file.is_variable(),
            has_variables: file.has_variables(),
        }
    }
}

fn read_file(wire: wire::FileReference) -> Result<FileRef, ConvertError> {
    let delivery = read_delivery(&wire)?;
    let default_mode = if wire.variable { 0 } else { defaults::FILE_MODE };
    let mode = if wire.tree { TREE_MODE } else { wire.mode.unwrap_or(default_mode) };
    if mode > MAX_FILE_MODE && mode != TREE_MODE {
        let problem = format!("invalid file mode {mode:o}: expected 0 to {MAX_FILE_MODE:o}");
        return Err(ConvertError::at("mode", problem));
    }
    Ok(FileRef {
        kind: field::enumeration::<wire::MaterialKind, SecretOrConfigKind>("kind", wire.kind)?,
        secret_or_config: field::parse("material_id", &wire.material_id)?,
        name: field::parse("name", &wire.name)?,
        version: wire.version,
        target: if wire.variable { String::new() } else { read_target(wire.target)? },
        uid: wire.uid,
        gid: wire.gid,
        mode,
        delivery,
    })
}

fn read_delivery(wire: &wire::FileReference) -> Result<Delivery, ConvertError> {
    let (delivery, place, rule) = match (wire.variable, wire.has_variables) {
        (false, false) => return Ok(Delivery::File),
        (true, _) => (Delivery::Variable, "variable", "be a variable"),
        (false, true) => (Delivery::FileWithVariables, "has_variables", "contain secret variables"),
    };
    let name = field::shown(&wire.name);
    if wire.kind() != wire::MaterialKind::Secret || wire.tree || wire.mode == Some(TREE_MODE) {
        let problem = format!("{name} is a config or a directory, and only a secret can {rule}");
        return Err(ConvertError::at(place, problem));
    }
    let has_file = !wire.target.is_empty() || (wire.uid, wire.gid, wire.mode) != (0, 0, None);
    if wire.variable && (has_file || wire.has_variables) {
        let problem = format!(
            "{name} is a variable, which has no file: leave out target, owner, mode and has_variables"
        );
        return Err(ConvertError::at(place, problem));
    }
    Ok(delivery)
}

/// Validates a mount path: absolute and normalized, so that it does not depend on what the task's
/// root contains.
pub(super) fn read_target(path: String) -> Result<String, ConvertError> {
    let refuse = |problem: &str| {
        let problem = format!("{} {problem}", field::shown(&path));
        Err(ConvertError::at("target", problem))
    };
    let Some(rest) = path.strip_prefix('/') else {
        return refuse("is relative: start it with '/'");
    };
    if path.contains('\0') {
        return refuse("contains a NUL character, which the kernel does not accept");
    }
    if rest.split('/').any(|part| matches!(part, "" | "." | "..")) {
        return refuse("is not a valid file path: remove \"//\", \".\" and \"..\"");
    }
    if rest.split('/').any(|part| part.len() > 255) || path.len() > 4000 {
        return refuse("is too long for a path");
    }
    Ok(path)
}

pub(super) fn read_files(wire: Vec<wire::FileReference>) -> Result<Vec<FileRef>, ConvertError> {
    let files = field::list("files", wire, read_file)?;
    for (index, file) in files.iter().enumerate() {
        let mut before =
            files.iter().take(index).filter(|other| other.is_variable() == file.is_variable());
        if file.is_variable() {
            if before.any(|other| other.name == file.name) {
                let problem = format!("secret {} is given twice as a variable", file.name);
                return Err(ConvertError::at(&format!("files[{index}]"), problem));
            }
            continue;
        }
        let below = |inner: &FileRef, outer: &FileRef| {
            let rest = inner.target.strip_prefix(&outer.target);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/') && !outer.is_tree())
        };
        if let Some(other) = before.find(|other| below(file, other) || below(other, file)) {
            let problem = format!(
                "{} {} and {} {} cannot both be at {}: give one of them another target",
                other.kind, other.name, file.kind, file.name, file.target
            );
            return Err(ConvertError::at(&format!("files[{index}].target"), problem));
        }
    }
    Ok(files)
}

impl From<&SecretOrConfigRecord> for wire::MaterialRecord {
    fn from(record: &SecretOrConfigRecord) -> Self {
        wire::MaterialRecord {
            kind: wire::MaterialKind::from(record.kind).into(),
            id: record.id.to_string(),
            version: record.version,
            name: record.name.to_string(),
            template: record.template,
            data: record.data.bytes().to_vec(),
        }
    }
}

pub(super) fn read_record(
    wire: wire::MaterialRecord,
) -> Result<SecretOrConfigRecord, ConvertError> {
    Ok(SecretOrConfigRecord {
        kind: field::enumeration::<wire::MaterialKind, SecretOrConfigKind>("kind", wire.kind)?,
        id: field::parse("id", &wire.id)?,
        version: wire.version,
        name: field::parse("name", &wire.name)?,
        template: wire.template,
        data: read_data(wire.data)?,
    })
}
