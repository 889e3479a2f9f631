//! Collects what is known about each relative bind mount: in the files, on this machine, and in the
//! service as it is deployed now.

use crate::binds::content::Content;
use crate::binds::ignored::Ignored;
use crate::binds::names;
use crate::binds::surroundings::Surroundings;
use crate::paths::Bind;
use crate::{Service, Stack};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::rc::Rc;
use weft_archive::Outline;
use weft_proto::spec::{BIND_PATH_LABEL, FileRef, MountSource, VolumeSource};
use weft_proto::wire;

/// A relative bind mount of a service.
pub(super) struct Source<'a> {
    pub(super) bind: &'a Bind,
    /// As in `./data`.
    pub(super) name: &'a str,
    pub(super) service: &'a Service,
    pub(super) mount: &'a wire::Mount,
    pub(super) content: Rc<Content>,
    /// The volume that stands for a relative source at this target now.
    pub(super) old_volume: Option<&'a VolumeSource>,
    /// The files that were deployed for it.
    pub(super) old_tree: Option<&'a FileRef>,
    /// Their names, if they are in a volume and the managers can tell.
    pub(super) old_outline: Option<&'a Outline>,
    /// The same for all services that mount the source.
    pub(super) deployed: Vec<&'a Outline>,
    /// Git ignores all that was deployed for it, but the nodes do not know that as data.
    pub(super) has_unmarked_data: bool,
}

impl Source<'_> {
    /// Checks whether one of two sources is the other, or is inside it.
    pub(super) fn overlaps(&self, other: &Source<'_>) -> bool {
        overlap(self.bind, other.bind)
    }
}

fn overlap(one: &Bind, other: &Bind) -> bool {
    one.path.starts_with(&other.path) || other.path.starts_with(&one.path)
}

fn mount_of<'a>(stack: &'a Stack, bind: &Bind) -> Option<(&'a Service, &'a wire::Mount)> {
    let service = stack.services.iter().find(|service| service.name == bind.service)?;
    let mount = service.spec.task.as_ref()?.mounts.iter().find(|it| it.target == bind.target)?;
    Some((service, mount))
}

/// Checks whether a service can write to a source, or to a part of it.
pub(super) fn is_written(stack: &Stack, bind: &Bind) -> bool {
    let mut related = stack.binds.iter().filter(|it| it.relative.is_some() && overlap(it, bind));
    related.any(|other| mount_of(stack, other).is_some_and(|(_, mount)| !mount.read_only))
}

/// Lists the relative bind mounts of the stack's services.
pub(super) fn read<'a>(stack: &'a Stack, around: &'a Surroundings<'_>) -> Vec<Source<'a>> {
    let mut contents: BTreeMap<&Path, Rc<Content>> = BTreeMap::new();
    let mut seen = BTreeSet::new();
    let source = |bind: &'a Bind| {
        let name = bind.relative.as_deref()?;
        let (service, mount) = mount_of(stack, bind)?;
        seen.insert((&bind.service, &bind.target)).then_some(())?;
        let deployed: Vec<&Outline> = (around.outlines.iter())
            .filter(|(tree, _)| names::is_object_of(tree.name.as_str(), &stack.name, name))
            .map(|(_, outline)| outline)
            .collect();
        let by_git = |path: &Path, is_dir| (around.git_ignores)(&bind.path, path, is_dir);
        let ignored = Ignored { by_git: &by_git, deployed: &deployed };
        let ignored = is_written(stack, bind).then_some(&ignored);
        let read = || Rc::new(Content::of((around.look)(&bind.path), ignored));
        let old = around.service(&service.spec.name).map(|spec| &spec.task);
        let old_mount = old.and_then(|task| task.mounts.iter().find(|it| it.target == bind.target));
        let old_volume = old_mount.and_then(|mount| match &mount.source {
            MountSource::Volume(volume) if volume.labels.contains_key(BIND_PATH_LABEL) => {
                Some(volume)
            }
            MountSource::Volume(_) | MountSource::Bind(_) | MountSource::Tmpfs(_) => None,
        });
        let is_own = |file: &&FileRef| {
            file.is_tree()
                && file.target == bind.target
                && names::is_object_of(file.name.as_str(), &stack.name, name)
        };
        let old_tree = old.and_then(|task| task.files.iter().find(is_own));
        Some(Source {
            bind,
            name,
            service,
            mount,
            content: Rc::clone(contents.entry(&bind.path).or_insert_with(read)),
            old_volume,
            old_tree,
            old_outline: old_tree.and_then(|tree| around.outline(tree)),
            has_unmarked_data: ignored.is_some_and(Ignored::is_unmarked_data),
            deployed,
        })
    };
    stack.binds.iter().filter_map(source).collect()
}
