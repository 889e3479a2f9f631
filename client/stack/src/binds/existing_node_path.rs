//! Finds the path of a node that a service has for a relative source already: from release 0.2.0, or
//! from a deployment on that node. The stack file may be in another directory now.

use crate::Stack;
use crate::binds::source::Source;
use crate::binds::surroundings::Surroundings;
use std::path::{Component, Path, PathBuf};
use weft_proto::spec::{BindSource, MountSource, ServiceSpec};

/// A path of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NodePath {
    pub(super) path: PathBuf,
    /// The constraint that selects the node.
    pub(super) pin: Option<String>,
    /// The node may create it.
    pub(super) create: bool,
}

pub(super) fn find(
    source: &Source<'_>,
    stack: &Stack,
    around: &Surroundings<'_>,
) -> Option<NodePath> {
    if source.old_tree.is_some() {
        return None;
    }
    let name = source.service.spec.name.as_str();
    let own = around.service(name);
    // It may have been renamed.
    let leftovers =
        around.services.iter().filter(|old| own.is_none() && !stack.has(old.name.as_str()));
    let mounted =
        own.into_iter().chain(leftovers).find_map(|old| in_service(source, stack, around, old));
    mounted.or_else(|| {
        let data = around.node_data.iter().find(|data| {
            own.is_none()
                && data.service == name
                && may_be(source, stack, Path::new(&data.path), false)
        })?;
        let pin = Some(format!("node.id=={}", data.node));
        Some(NodePath { path: data.path.clone().into(), pin, create: false })
    })
}

fn in_service(
    source: &Source<'_>,
    stack: &Stack,
    around: &Surroundings<'_>,
    old: &ServiceSpec,
) -> Option<NodePath> {
    let pin = old
        .task
        .constraints
        .iter()
        .map(ToString::to_string)
        .find(|text| text.starts_with("node.hostname==") || text.starts_with("node.id=="));
    let binds = old.task.mounts.iter().filter_map(|mount| match &mount.source {
        MountSource::Bind(bind) => Some((mount, bind)),
        MountSource::Volume(_) | MountSource::Tmpfs(_) => None,
    });
    let has_files = source.content.files().is_some_and(|files| !files.local.tree.is_blank());
    let candidates = binds.filter(|(mount, BindSource { path, .. })| {
        // Relative sources were refused for such a service, so its file had an absolute one.
        let was_absolute =
            pin.is_none() && around.several_nodes && Path::new(path) != source.bind.path;
        let is_own = old.name.as_str() == source.service.spec.name;
        (is_own || !was_absolute || mount.target == source.bind.target)
            && !(was_absolute && mount.read_only && has_files)
            && may_be(source, stack, Path::new(path), mount.target == source.bind.target)
    });
    let (_, bind) = candidates.min_by_key(|(mount, _)| mount.target != source.bind.target)?;
    Some(NodePath { path: bind.path.clone().into(), pin, create: bind.create })
}

/// Checks whether a path of a node is what a source was, seen from some directory.
fn may_be(source: &Source<'_>, stack: &Stack, path: &Path, same_target: bool) -> bool {
    let tail = tail(source.name);
    // Another mount of the service fits better.
    let mut others = stack
        .binds
        .iter()
        .filter(|other| other.service == source.bind.service && other.path != source.bind.path);
    let is_taken = others.any(|other| match other.relative.as_deref().map(self::tail) {
        Some(longer) => {
            longer.components().count() > tail.components().count() && path.ends_with(longer)
        }
        None => other.path == path,
    });
    let fits = if tail.as_os_str().is_empty() { same_target } else { path.ends_with(&tail) };
    path == source.bind.path || fits && (same_target || !is_taken)
}

/// Returns the part of a relative source that every absolute form of it ends with.
fn tail(name: &str) -> PathBuf {
    let parts = Path::new(name.strip_prefix('~').unwrap_or(name)).components();
    parts.filter(|part| matches!(part, Component::Normal(_))).collect()
}
