//! Describes mounts, secrets and configs.

use crate::settings::{Value, flag, named, pairs, size};
use weft_proto::defaults::FILE_MODE;
use weft_proto::spec::secret_variable::reference;
use weft_proto::spec::{
    BindSource, FileRef, Mount, MountSource, Propagation, TmpfsSource, VolumeSource,
};

/// Formats a mount: `volume db at /data`, `/srv at /srv (read-only)`.
pub(super) fn mount(Mount { target, read_only, source }: &Mount) -> Value {
    let mut value = match source {
        MountSource::Bind(source) => bind(source),
        MountSource::Volume(source) => volume(source),
        MountSource::Tmpfs(source) => tmpfs(source),
    };
    let read_only = if *read_only { " (read-only)" } else { "" };
    value.text = format!("{} at {target}{read_only}", value.text);
    value
}

fn bind(BindSource { path, propagation, create }: &BindSource) -> Value {
    let propagation = (*propagation != Propagation::default()).then(|| propagation.name());
    let details = [named("propagation", propagation), flag("created if missing", *create)];
    Value::with_details(path.clone(), details)
}

fn volume(source: &VolumeSource) -> Value {
    let VolumeSource { name, driver, driver_options, labels, no_copy, subpath } = source;
    let details = [
        named("subpath", subpath),
        named("driver", driver),
        named("options", pairs(driver_options)),
        named("labels", pairs(labels)),
        flag("nocopy", *no_copy),
    ];
    let text = format!("volume {}", name.as_deref().unwrap_or("of the slot"));
    let mut value = Value::with_details(text, details);
    // A template names another volume for each task.
    if let Some(name) = name.as_ref().filter(|name| !name.contains("{{")) {
        value.link = format!("volumes/{name}");
    }
    value
}

fn tmpfs(TmpfsSource { size_bytes, mode, exec, owner }: &TmpfsSource) -> Value {
    let details = [
        named("size", size(*size_bytes)),
        mode.map(|mode| format!("mode {mode:04o}")),
        owner.map(|(uid, gid)| format!("owner {uid}:{gid}")),
        flag("exec", *exec),
    ];
    Value::with_details("tmpfs".to_owned(), details)
}

/// Formats a secret or config: `/run/secrets/key (secret key, version 1)`.
pub(super) fn file(file: &FileRef) -> Value {
    let FileRef { kind, secret_or_config, name, version, target, uid, gid, mode, delivery: _ } =
        file;
    let details = [
        ((*uid, *gid) != (0, 0)).then(|| format!("owner {uid}:{gid}")),
        (*mode != FILE_MODE && !file.is_tree()).then(|| format!("mode {mode:04o}")),
        file.has_variables().then(|| "with secret variables".to_owned()),
    ];
    let text = format!("{target} ({kind} {name}, version {version})");
    Value { link: format!("{kind}s/{secret_or_config}"), ..Value::with_details(text, details) }
}

/// Formats a secret variable: `${secret:pw} (version 2)`.
pub(super) fn variable(file: &FileRef) -> Value {
    Value {
        text: format!("{} (version {})", reference(file.name.as_str()), file.version),
        details: String::new(),
        link: format!("secrets/{}", file.secret_or_config),
    }
}
