//! Converts and validates mounts.

use crate::convert::secret_or_config::read_target;
use crate::convert::task_spec::without_nul;
use crate::convert::{ConvertError, field};
use crate::spec::{
    BindSource, Mount, MountSource, Propagation, TmpfsSource, VolumeSource, is_plugin_volume_name,
    is_volume_name,
};
use crate::template::{Template, TemplateContext};
use crate::wire;
use crate::wire::mount::Kind;

/// Permission bits of a directory: owner, group and others, plus setuid, setgid and sticky.
const MAX_DIR_MODE: u32 = 0o7777;

impl From<&Mount> for wire::Mount {
    fn from(mount: &Mount) -> Self {
        let common = wire::Mount {
            target: mount.target.clone(),
            read_only: mount.read_only,
            ..wire::Mount::default()
        };
        match &mount.source {
            MountSource::Bind(bind) => wire::Mount {
                kind: Kind::Bind.into(),
                source: bind.path.clone(),
                propagation: if bind.propagation == Propagation::default() {
                    String::new()
                } else {
                    bind.propagation.name().to_owned()
                },
                create_source: bind.create,
                ..common
            },
            MountSource::Volume(volume) => wire::Mount {
                kind: Kind::Volume.into(),
                source: volume.name.clone().unwrap_or_default(),
                driver: volume.driver.clone().unwrap_or_default(),
                driver_options: field::wire_labels(&volume.driver_options),
                labels: field::wire_labels(&volume.labels),
                no_copy: volume.no_copy,
                subpath: volume.subpath.clone().unwrap_or_default(),
                ..common
            },
            MountSource::Tmpfs(tmpfs) => wire::Mount {
                kind: Kind::Tmpfs.into(),
                size_bytes: tmpfs.size_bytes,
                mode: tmpfs.mode,
                exec: tmpfs.exec,
                uid: tmpfs.owner.unwrap_or_default().0,
                gid: tmpfs.owner.unwrap_or_default().1,
                ..common
            },
        }
    }
}

pub(super) fn read_all(wire: Vec<wire::Mount>) -> Result<Vec<Mount>, ConvertError> {
    let mounts = field::list("mounts", wire, read)?;
    for (index, mount) in mounts.iter().enumerate() {
        let before = mounts.iter().take(index);
        if before.into_iter().any(|other| other.target == mount.target) {
            return Err(ConvertError::at(
                &format!("mounts[{index}].target"),
                format!(
                    "{} is already a mount target: give one of the mounts another target",
                    mount.target
                ),
            ));
        }
    }
    Ok(mounts)
}

fn read(wire: wire::Mount) -> Result<Mount, ConvertError> {
    let kind = match Kind::try_from(wire.kind) {
        Ok(Kind::Unspecified) => Err("is missing: expected bind, volume or tmpfs".to_owned()),
        Ok(kind) => Ok(kind),
        Err(_) => Err(format!("unknown value {}: the sender may run a newer version", wire.kind)),
    };
    let kind = kind.map_err(|problem| ConvertError::at("kind", problem))?;
    reject_foreign_fields(kind, &wire)?;
    Ok(Mount {
        target: read_mount_target(&wire.target)?,
        read_only: wire.read_only,
        source: match kind {
            Kind::Unspecified | Kind::Bind => MountSource::Bind(read_bind(wire)?),
            Kind::Volume => MountSource::Volume(read_volume(wire)?),
            Kind::Tmpfs => MountSource::Tmpfs(read_tmpfs(&wire)?),
        },
    })
}

/// Rejects fields that belong to another kind of mount: they would be ignored.
fn reject_foreign_fields(kind: Kind, wire: &wire::Mount) -> Result<(), ConvertError> {
    let of_volume = [
        ("driver", !wire.driver.is_empty()),
        ("driver_options", !wire.driver_options.is_empty()),
        ("labels", !wire.labels.is_empty()),
        ("no_copy", wire.no_copy),
        ("subpath", !wire.subpath.is_empty()),
    ];
    let of_bind =
        [("propagation", !wire.propagation.is_empty()), ("create_source", wire.create_source)];
    let of_tmpfs = [
        ("size_bytes", wire.size_bytes > 0),
        ("mode", wire.mode.is_some()),
        ("exec", wire.exec),
        ("uid", wire.uid > 0),
        ("gid", wire.gid > 0),
    ];
    let groups = [
        (Kind::Volume, "volumes", &of_volume[..]),
        (Kind::Bind, "binds", &of_bind),
        (Kind::Tmpfs, "tmpfs mounts", &of_tmpfs),
    ];
    let foreign = groups.into_iter().filter(|(owner, ..)| *owner != kind);
    for (_, owner, fields) in foreign {
        if let Some((field, _)) = fields.iter().find(|(_, given)| *given) {
            return Err(ConvertError::at(field, format!("is for {owner} only")));
        }
    }
    if kind == Kind::Tmpfs && !wire.source.is_empty() {
        return Err(ConvertError::at("source", "a tmpfs mount has none: omit it"));
    }
    Ok(())
}

fn read_mount_target(text: &str) -> Result<String, ConvertError> {
    match text.trim_end_matches('/') {
        "" if text.is_empty() => {
            Err(ConvertError::at("target", "is missing: specify a path in the task"))
        }
        "" => Err(ConvertError::at("target", "\"/\" is the task's root: use a directory below it")),
        path => read_target(path.to_owned()),
    }
}

fn read_bind(wire: wire::Mount) -> Result<BindSource, ConvertError> {
    without_nul("source", &wire.source)?;
    let path = &wire.source;
    if !path.starts_with('/') {
        return Err(ConvertError::at(
            "source",
            format!("{} is not an absolute path on the node", field::shown(path)),
        ));
    }
    if path.split('/').any(|part| part == "..") {
        return Err(ConvertError::at(
            "source",
            format!("{} contains \"..\": write the path without it", field::shown(path)),
        ));
    }
    template("source", path)?;
    let named = |name: &str| Propagation::ALL.into_iter().find(|known| known.name() == name);
    Ok(BindSource {
        propagation: field::optional("propagation", &wire.propagation, |field, text| {
            named(text).ok_or_else(|| {
                let names = Propagation::ALL.map(Propagation::name).join(", ");
                let text = field::shown(text);
                ConvertError::at(field, format!("invalid propagation {text}: expected {names}"))
            })
        })?
        .unwrap_or_default(),
        create: wire.create_source,
        path: wire.source,
    })
}

fn read_volume(wire: wire::Mount) -> Result<VolumeSource, ConvertError> {
    let labels = |field: &str, labels| field::labels(labels).map_err(|e| e.within(field));
    let is_of_plugin = !["", "local"].contains(&wire.driver.as_str());
    Ok(VolumeSource {
        name: if is_of_plugin && is_plugin_volume_name(&wire.source) {
            Some(wire.source.clone())
        } else {
            field::optional("source", &wire.source, read_volume_name)?
        },
        driver: field::optional("driver", &wire.driver, |field, text| {
            without_nul(field, text)?;
            Ok(text.to_owned())
        })?,
        driver_options: labels("driver_options", wire.driver_options)?,
        labels: field::labels(wire.labels)?,
        no_copy: wire.no_copy,
        subpath: field::optional("subpath", &wire.subpath, |field, text| {
            let plain = !text.contains('\0')
                && text.split('/').all(|part| !matches!(part, "" | "." | ".."));
            plain.then(|| text.to_owned()).ok_or_else(|| {
                let text = field::shown(text);
                ConvertError::at(
                    field,
                    format!("invalid subpath {text}: expected a form like data/db"),
                )
            })
        })?,
    })
}

/// Validates the name of a volume by Docker's rules, or the placeholders in it.
pub(super) fn read_volume_name(field: &str, text: &str) -> Result<String, ConvertError> {
    if text.contains("{{") {
        template(field, text)?;
        return Ok(text.to_owned());
    }
    if text.contains('/') {
        let text = field::shown(text);
        let problem = format!("{text} is a path: use a bind mount, or the name of a volume");
        return Err(ConvertError::at(field, problem));
    }
    if is_volume_name(text) {
        Ok(text.to_owned())
    } else {
        let problem = format!(
            "invalid volume name {}: expected 2 to 255 letters, digits, '_', '.' and '-', \
             beginning with a letter or digit",
            field::shown(text)
        );
        Err(ConvertError::at(field, problem))
    }
}

fn read_tmpfs(wire: &wire::Mount) -> Result<TmpfsSource, ConvertError> {
    if let Some(mode) = wire.mode.filter(|mode| *mode > MAX_DIR_MODE) {
        let problem = format!("invalid mode {mode:o}: expected 0 to {MAX_DIR_MODE:o}");
        return Err(ConvertError::at("mode", problem));
    }
    let owner = Some((wire.uid, wire.gid)).filter(|owner| *owner != (0, 0));
    Ok(TmpfsSource { size_bytes: wire.size_bytes, mode: wire.mode, exec: wire.exec, owner })
}

fn template(field: &str, text: &str) -> Result<(), ConvertError> {
    Template::parse(text, TemplateContext::Name)
        .map(|_| ())
        .map_err(|error| ConvertError::at(field, error.to_string()))
}
