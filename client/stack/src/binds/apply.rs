//! Writes what was decided for a relative source into the stack.

use crate::binds::content::Files;
use crate::binds::decide::{Part, Plan, Sent};
use crate::binds::names::Shape;
use crate::binds::source::Source;
use crate::binds::{content, decide, names};
use crate::labels::{label, of_stack};
use crate::report::Report;
use crate::validate::check;
use crate::{File, Service, Stack, Volume};
use std::collections::{BTreeMap, BTreeSet};
use weft_archive::{DataPaths, Item, ItemKind, LargeTree, Tree};
use weft_proto::object::Data;
use weft_proto::spec::{BIND_FILES_LABEL, BIND_PATH_LABEL, SecretOrConfigKind, TREE_MODE};
use weft_proto::wire;

/// Maximum number of files that a hint names.
const MAX_LISTED: usize = 5;

/// What the bind mounts of a stack have become.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Placed {
    /// Mounts that may not behave as intended.
    pub hints: Vec<String>,
    /// A sentence for each file or directory that is sent.
    pub sent: BTreeSet<String>,
    /// Their paths on this machine.
    pub sent_paths: BTreeSet<std::path::PathBuf>,
    /// Those that go into packs, by the names of their secrets. Such a secret has an empty list until the
    /// packs are sent, since those depend on the cluster.
    pub large: BTreeMap<String, LargeSource>,
    /// A sentence for each directory from whose volume files are removed.
    pub removals: BTreeSet<String>,
    /// Where tasks write.
    pub data: Vec<DataPlace>,
}

/// A source that is too large for a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LargeSource {
    /// The source as in `./site`.
    pub written: String,
    /// Its files.
    pub tree: LargeTree,
}

/// Where the data of a writable relative bind mount is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataPlace {
    /// Name of the service in the cluster.
    pub service: String,
    /// The source as in `./data`.
    pub written: String,
    /// Name of the volume, or path on the node.
    pub source: String,
    /// Files are deployed into it.
    pub has_files: bool,
}

impl Service {
    /// Lists the files and directories that are sent for its bind mounts, once those are placed.
    pub fn trees(&self) -> impl Iterator<Item = &wire::FileReference> {
        let files = self.spec.task.iter().flat_map(|task| &task.files);
        files.filter(|file| file.mode == Some(TREE_MODE))
    }
}

pub(super) fn apply(
    stack: &mut Stack,
    source: &Source<'_>,
    plan: Plan,
    placed: &mut Placed,
    report: &Report,
) {
    let (mut mount, mut tree, mut pin, mut has_files) = (None, None, None, false);
    match plan {
        Plan::Node(node) => {
            let path = node.path.to_string_lossy().into_owned();
            mount = Some(wire::Mount {
                source: path,
                create_source: node.create,
                ..source.mount.clone()
            });
            pin = node.pin;
        }
        Plan::ReadOnly(sent) => tree = send(stack, source, sent, placed, report),
        Plan::Volume(part, sent) => {
            // The owner is that of the first deployment, so that one by another user restarts nothing.
            let owner = source
                .old_tree
                .filter(|_| source.old_volume.is_some())
                .map(|old| (old.uid, old.gid));
            let (uid, gid) =
                owner.or(source.content.files().map(|files| files.local.owner)).unwrap_or_default();
            tree = send(stack, source, sent, placed, report).map(|tree| wire::FileReference {
                uid,
                gid,
                ..tree
            });
            has_files = match sent {
                Sent::Local => source.content.files().is_some_and(Files::ships_content),
                Sent::Unchanged => {
                    source.old_volume.is_some_and(|old| old.labels.contains_key(BIND_FILES_LABEL))
                }
                Sent::Blank(_) | Sent::AllData => false,
            };
            mount = Some(volume(stack, source, part, has_files));
        }
    }
    placed.data.extend(mount.iter().filter(|mount| !mount.read_only).map(|mount| DataPlace {
        service: source.service.spec.name.clone(),
        written: source.name.to_owned(),
        source: mount.source.clone(),
        has_files,
    }));
    let Some(service) = stack.services.iter_mut().find(|it| it.name == source.service.name) else {
        return;
    };
    let pin = pin.filter(|_| !service.is_pinned());
    let task = service.spec.task.get_or_insert_default();
    task.constraints.extend(pin);
    task.files.extend(tree);
    if let Some(index) = task.mounts.iter().position(|it| it.target == source.bind.target) {
        task.mounts.splice(index..=index, mount);
    }
    check(service, report);
}

/// Adds the volume to the stack, and returns its mount.
fn volume(stack: &mut Stack, source: &Source<'_>, part: Part, has_files: bool) -> wire::Mount {
    let labels = of_stack(vec![label(BIND_PATH_LABEL, &part.of)], &stack.name);
    if !stack.volumes.iter().any(|volume| volume.spec.name == part.volume) {
        let spec = wire::VolumeSpec {
            name: part.volume.clone(),
            labels: labels.clone(),
            ..Default::default()
        };
        stack.volumes.push(Volume { spec, external: false, place: source.bind.place.clone() });
    }
    wire::Mount {
        kind: wire::mount::Kind::Volume.into(),
        source: part.volume,
        target: source.bind.target.clone(),
        read_only: source.mount.read_only,
        labels: labels
            .into_iter()
            .chain(has_files.then(|| label(BIND_FILES_LABEL, "true")))
            .collect(),
        // A bind mount hides the files of the image.
        no_copy: true,
        subpath: part.subpath.to_string_lossy().into_owned(),
        ..wire::Mount::default()
    }
}

/// Adds the secret or config to the stack, and returns the reference to it.
fn send(
    stack: &mut Stack,
    source: &Source<'_>,
    sent: Sent,
    placed: &mut Placed,
    report: &Report,
) -> Option<wire::FileReference> {
    let object = |shape| names::object(&stack.name, shape, source.name);
    let (kind, name, data) = match sent {
        Sent::Unchanged => source.old_tree.map(|old| (old.kind, old.name.to_string(), None))?,
        Sent::Blank(shape) => {
            let root =
                if shape == Shape::File { ItemKind::File(Vec::new()) } else { ItemKind::Directory };
            let archive = Tree::of(Item::public(root)).pack().ok().map(Data::new);
            (SecretOrConfigKind::Config, object(shape), archive)
        }
        Sent::AllData => {
            let tree = Tree::of(Item::public(ItemKind::Directory));
            let archive = tree.pack_with_data(&DataPaths::all()).ok().map(Data::new);
            (SecretOrConfigKind::Config, object(Shape::Directory), archive)
        }
        Sent::Local => {
            let files = source.content.files()?;
            let kind = content::kind(source.name, files);
            let name = object(decide::shape(source)?);
            describe(source, kind, &name, placed, report);
            if let Some(tree) = files.large.clone() {
                let large = LargeSource { written: source.name.to_owned(), tree };
                placed.large.insert(name.clone(), large);
            }
            (kind, name, Some(files.archive.clone()))
        }
    };
    match stack.files.iter_mut().find(|file| file.kind == kind && file.spec.name == name) {
        // Another service has the same source. Only files of this machine replace what it has.
        Some(known) if sent == Sent::Local => known.data = data,
        Some(known) if sent == Sent::AllData && !placed.sent_paths.contains(&source.bind.path) => {
            known.data = data
        }
        Some(known)
            if sent == Sent::Unchanged && !placed.sent.iter().any(|line| line.contains(&name)) =>
        {
            known.data = None
        }
        Some(_) => {}
        None => {
            let labels = of_stack(vec![label(BIND_PATH_LABEL, source.name)], &stack.name);
            let spec = wire::MaterialSpec { name: name.clone(), labels, template: false };
            stack.files.push(File {
                kind,
                spec,
                data,
                place: source.bind.place.clone(),
                unset: Vec::new(),
            });
        }
    }
    Some(wire::FileReference {
        kind: wire::MaterialKind::from(kind).into(),
        material_id: name.clone(),
        name,
        target: source.bind.target.clone(),
        mode: Some(TREE_MODE),
        ..wire::FileReference::default()
    })
}

fn describe(
    source: &Source<'_>,
    kind: SecretOrConfigKind,
    object: &str,
    placed: &mut Placed,
    report: &Report,
) {
    let Some(files) = source.content.files() else { return };
    let (name, local) = (source.name, &files.local);
    let bytes = local.tree.size();
    let size = match local.tree.files().count() {
        _ if local.tree.is_file() => format!("{bytes} bytes"),
        1 => format!("1 file, {bytes} bytes"),
        count => format!("{count} files, {bytes} bytes"),
    };
    let blind = match kind {
        SecretOrConfigKind::Secret => "; a dry run cannot tell whether it has changed",
        SecretOrConfigKind::Config => "",
    };
    placed.sent_paths.insert(source.bind.path.clone());
    placed.sent.insert(format!("{name} ({size}) goes to the nodes as {kind} {object}{blind}"));
    if files.outline.files.iter().any(|path| files.outline.data.cover(path)) {
        report.hint(
            &source.bind.place,
            format!(
                "{name} is writable, so what Git ignores in it is data, which only a volume without \
                 data gets: to update such a file with each deployment, mount it as a config or secret"
            ),
        );
    }
    if !local.left_out.is_empty() {
        let paths: Vec<String> =
            local.left_out.iter().take(MAX_LISTED).map(|path| format!("{path:?}")).collect();
        let more = if local.left_out.len() > MAX_LISTED { " and more" } else { "" };
        report.hint(
            &source.bind.place,
            format!(
                "sockets, devices and links that lead out of {name} are not sent: {}{more}",
                paths.join(", ")
            ),
        );
    }
}
