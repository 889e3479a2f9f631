//! Reads the mounts of a service: named volumes, bind mounts and tmpfs.

use crate::field::{Field, Fields, amount, nearest};
use crate::volumes::{IF_UNSET, Volumes, is_empty};
use crate::yaml::{Content, Node};
use weft_proto::wire;
use weft_proto::wire::mount::Kind;

/// Returns the identity of a `volumes` item for merging: its target path.
pub(crate) fn identity(node: &Node) -> Option<String> {
    match node.text() {
        Some(text) => short(text).ok().map(|mount| mount.target),
        None => node.get("target")?.text().map(str::to_owned),
    }
}

/// Checks whether a `volumes` item has the SELinux option `z` or `Z`.
pub(crate) fn asks_for_relabeling(node: &Node) -> bool {
    let options = match node.text() {
        Some(text) => text.split(':').nth(2),
        None => node.get("bind").and_then(|bind| bind.get("selinux")?.text()),
    };
    options.unwrap_or_default().split(',').any(|option| matches!(option, "z" | "Z"))
}

/// Checks whether the source of a short form is a path rather than a volume's name.
pub(crate) fn is_path(source: &str) -> bool {
    source.starts_with(['/', '.', '~'])
}

/// Reads the volumes of a service.
pub(crate) fn read(field: Field<'_>, volumes: &Volumes) -> Vec<wire::Mount> {
    let mut mounts: Vec<wire::Mount> = Vec::new();
    for item in field.items() {
        let mount = match &item.node.content {
            Content::Map(_) => long(item),
            Content::Null | Content::Text { .. } | Content::List(_) => item.parse(short),
        };
        let Some(mount) = mount.and_then(|mount| named(item, mount, volumes)) else {
            continue;
        };
        if mounts.contains(&mount) {
            continue;
        }
        if let Some(other) = mounts.iter().find(|other| other.target == mount.target) {
            let (target, other) = (&mount.target, &other.source);
            item.reject(format!("{target} is mounted twice, first from {other:?}: remove one"));
        }
        mounts.push(mount);
    }
    mounts
}

/// Reads `tmpfs` of a service: `/run` or `/run:size=64m,mode=1777`.
pub(crate) fn read_tmpfs(field: Field<'_>) -> Vec<wire::Mount> {
    let parse = |text: &str| {
        let (target, options) = text.split_once(':').unwrap_or((text, ""));
        let mut mount = of(Kind::Tmpfs, "", target)?;
        for option in options.split(',').filter(|option| !option.is_empty()) {
            match option.split_once('=').unwrap_or((option, "")) {
                ("size", size) => mount.size_bytes = weft_units::bytes(size)?,
                ("mode", mode) => {
                    let mode = u32::from_str_radix(mode, 8);
                    mount.mode = Some(mode.map_err(|_| "expected a mode in octal, e.g. 1777")?);
                }
                ("uid", uid) => mount.uid = uid.parse().map_err(|_| "expected a number as uid")?,
                ("gid", gid) => mount.gid = gid.parse().map_err(|_| "expected a number as gid")?,
                (flag @ ("ro" | "rw"), _) => mount.read_only = flag == "ro",
                (flag @ ("exec" | "noexec"), _) => mount.exec = flag == "exec",
                // The first two are always set, and the others only save writes to a disk.
                (
                    "nosuid" | "nodev" | "defaults" | "async" | "sync" | "atime" | "noatime"
                    | "nodiratime" | "relatime" | "strictatime",
                    _,
                ) => {}
                _ => {
                    return Err(format!(
                        "unsupported option {option:?}: expected size, mode, uid, gid, exec or ro"
                    ));
                }
            }
        }
        Ok(mount)
    };
    let items = field.one_or_more();
    let mut mounts = Vec::new();
    for mount in items.into_iter().filter_map(|item| item.parse(parse)) {
        if !mounts.contains(&mount) {
            mounts.push(mount);
        }
    }
    mounts
}

fn of(kind: Kind, source: &str, target: &str) -> Result<wire::Mount, String> {
    if !target.starts_with('/') {
        return Err(format!(
            "the target path {target:?} must start with /: expected e.g. data:/var/lib/data"
        ));
    }
    let shorter = target.trim_end_matches('/');
    if shorter.is_empty() {
        return Err("cannot mount over the root directory: choose a subdirectory".to_owned());
    }
    Ok(wire::Mount {
        kind: kind.into(),
        source: source.to_owned(),
        target: shorter.to_owned(),
        ..wire::Mount::default()
    })
}

fn short(text: &str) -> Result<wire::Mount, String> {
    let parts: Vec<&str> = text.split(':').collect();
    let (source, target, options) = match parts.as_slice() {
        [target] => ("", *target, ""),
        ["", _, ..] => {
            return Err(format!(
                "the source is empty: {IF_UNSET}; for an anonymous volume, write only the target"
            ));
        }
        [_, "", ..] => return Err(format!("the target is empty: {IF_UNSET}")),
        [source, target] if target.starts_with('/') => (*source, *target, ""),
        [target, options] if target.starts_with('/') => ("", *target, *options),
        [source, target] => (*source, *target, ""),
        // A Windows path, whose drive letter would otherwise be read as a volume name.
        [drive, path, ..] if drive.len() == 1 && path.starts_with('\\') => {
            return Err("nodes run Linux: use a Linux path, like /srv/data".to_owned());
        }
        [source, target, options] => (*source, *target, options.trim_start_matches('/')),
        _ => return Err("expected SOURCE:TARGET or SOURCE:TARGET:ro".to_owned()),
    };
    let kind = if is_path(source) { Kind::Bind } else { Kind::Volume };
    let mut mount = of(kind, source, target)?;
    for option in options.split(',').filter(|option| !option.is_empty()) {
        match option {
            "ro" | "readonly" => mount.read_only = true,
            "nocopy" => mount.no_copy = true,
            "shared" | "rshared" | "slave" | "rslave" | "private" | "rprivate" => {
                option.clone_into(&mut mount.propagation);
            }
            // SELinux and Docker Desktop options, which have no effect here: see `binds/selinux.rs`.
            "rw" | "z" | "Z" | "cached" | "delegated" | "consistent" | "copy" => {}
            _ => return Err(format!("unknown option {option:?}: expected ro or rw")),
        }
    }
    Ok(mount)
}

fn long(item: Field<'_>) -> Option<wire::Mount> {
    let mut fields = item.fields();
    let kind = fields.get("type").and_then(|field| {
        field.parse(|text| match text {
            "bind" => Ok(Kind::Bind),
            "volume" => Ok(Kind::Volume),
            "tmpfs" => Ok(Kind::Tmpfs),
            "cluster" => Err("CSI volumes are not supported: use a volume with a driver"),
            "npipe" => Err("nodes run Linux: expected volume, bind or tmpfs"),
            _ => Err("expected volume, bind or tmpfs"),
        })
    });
    let mut text = |key| fields.get(key).and_then(Field::text).unwrap_or_default();
    let (source, target) = (text("source"), text("target"));
    let read_only = fields.get("read_only").is_some_and(Field::flag);
    fields.skip(&["consistency"]);
    let (bind, volume, tmpfs) = (fields.get("bind"), fields.get("volume"), fields.get("tmpfs"));
    fields.finish();
    let kind = match kind {
        Some(kind) => kind,
        None if item.node.get("type").is_some() => return None,
        None if is_path(source) => Kind::Bind,
        None => Kind::Volume,
    };
    let mut mount = match of(kind, source, target) {
        Ok(mount) => mount,
        Err(error) => {
            item.reject(format!("invalid volume: {error}"));
            return None;
        }
    };
    mount.read_only = read_only;
    if kind == Kind::Bind && source.is_empty() {
        item.reject("a bind mount has no source: add source: PATH, a directory on the node");
    } else if kind == Kind::Volume && is_empty(item.node, "source") {
        item.reject(format!("the source is empty: {IF_UNSET}; for an anonymous volume, omit it"));
    }
    if let Some(bind) = bind {
        bind_options(bind.fields(), &mut mount);
    }
    if let Some(volume) = volume {
        if is_empty(volume.node, "subpath") {
            volume
                .reject(format!("the subpath is empty: {IF_UNSET}; for the whole volume, omit it"));
        }
        let mut fields = volume.fields();
        mount.no_copy = fields.get("nocopy").is_some_and(Field::flag);
        let subpath = fields.get("subpath").and_then(Field::text);
        mount.subpath = subpath.unwrap_or_default().to_owned();
        let labels = fields.get("labels").map(crate::labels::read);
        mount.labels = labels.unwrap_or_default();
        fields.finish();
    }
    if let Some(tmpfs) = tmpfs {
        let mut fields = tmpfs.fields();
        let size = fields.get("size").and_then(|field| field.parse(weft_units::bytes));
        mount.size_bytes = size.unwrap_or_default();
        mount.mode = fields.get("mode").and_then(|field| field.parse(amount::mode));
        fields.finish();
    }
    Some(mount)
}

fn bind_options(mut fields: Fields<'_>, mount: &mut wire::Mount) {
    let propagation = fields.get("propagation").and_then(Field::text);
    mount.propagation = propagation.unwrap_or_default().to_owned();
    mount.create_source = fields.get("create_host_path").is_some_and(Field::flag);
    if let Some(field) = fields.get("recursive")
        && let Some(mode @ ("disabled" | "readonly")) = field.text()
    {
        field.reject(format!(
            "recursive: {mode} is not supported, so tasks could reach the mounts below the source: \
             mount only the directories that they need, and remove it"
        ));
    }
    fields.skip(&["selinux"]);
    fields.finish();
}

/// Replaces a volume's name in the file with its name on the nodes.
fn named(item: Field<'_>, mut mount: wire::Mount, volumes: &Volumes) -> Option<wire::Mount> {
    if mount.kind() != Kind::Volume || mount.source.is_empty() {
        return Some(mount);
    }
    let Some(volume) = volumes.get(&mount.source) else {
        let name = &mount.source;
        let remedy = match nearest(name, volumes.keys().map(String::as_str)) {
            Some(near) => format!("did you mean {near}?"),
            None if name.contains('/') => format!("write ./{name} for a directory"),
            None => format!("add {name}: to volumes at the top level"),
        };
        item.reject(format!("volume {name} is not declared: {remedy}"));
        return None;
    };
    let spec = volume.spec.clone();
    mount.source = spec.name;
    mount.driver = spec.driver;
    mount.driver_options = spec.options;
    mount.labels.extend(spec.labels);
    Some(mount)
}

#[cfg(test)]
#[path = "mounts_tests.rs"]
mod tests;
