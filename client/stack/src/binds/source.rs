//! Collects what is known about each relative bind mount: in the files, on this machine, and in the
//! service as it is deployed now.

use crate::binds::content::Content;
use crate::binds::names;
use crate::binds::surroundings::Surroundings;
use crate::paths::Bind;
use crate::{Service, Stack};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::rc::Rc;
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
}

impl Source<'_> {
    /// Checks whether one of two sources is the other, or is inside it.
    pub(super) fn overlaps(&self, other: &Source<'_>) -> bool {
        self.bind.path.starts_with(&other.bind.path) || other.bind.path.starts_with(&self.bind.path)
    }
}

/// Lists the relative bind mounts of the stack's services.
pub(super) fn read<'a>(stack: &'a Stack, around: &'a Surroundings<'_>) -> Vec<Source<'a>> {
    let mut contents: BTreeMap<&Path, Rc<Content>> = BTreeMap::new();
    let mut seen = BTreeSet::new();
    let source = |bind: &'a Bind| {
        let name = bind.relative.as_deref()?;
        let service = stack.services.iter().find(|service| service.name == bind.service)?;
        let mount =
            service.spec.task.as_ref()?.mounts.iter().find(|it| it.target == bind.target)?;
        seen.insert((&bind.service, &bind.target)).then_some(())?;
        let read = || Rc::new(Content::of((around.look)(&bind.path)));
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
        Some(Source {
            bind,
            name,
            service,
            mount,
            content: Rc::clone(contents.entry(&bind.path).or_insert_with(read)),
            old_volume,
            old_tree: old.and_then(|task| task.files.iter().find(is_own)),
        })
    };
    stack.binds.iter().filter_map(source).collect()
}
