//! Decides for each relative source where the tasks find it, and which files are sent.

use crate::Stack;
use crate::binds::content::{Content, Files};
use crate::binds::existing_node_path::NodePath;
use crate::binds::names::Shape;
use crate::binds::source::{Source, is_written};
use crate::binds::surroundings::Surroundings;
use crate::binds::{existing_node_path, names};
use crate::report::Report;
use std::path::{Path, PathBuf};
use weft_archive::Outline;
use weft_proto::spec::BIND_FILES_LABEL;

/// What a relative source becomes.
#[derive(Debug)]
pub(super) enum Plan {
    Node(NodePath),
    ReadOnly(Sent),
    Volume(Part, Sent),
}

impl Plan {
    fn is_together_with(&self, other: &Plan) -> bool {
        match (self, other) {
            (Plan::Volume(one, _), Plan::Volume(other, _)) => one.volume == other.volume,
            (Plan::Node(_), Plan::Node(_)) => true,
            _ => false,
        }
    }
}

/// A volume, or something in it.
#[derive(Clone, Debug)]
pub(super) struct Part {
    pub(super) volume: String,
    /// The source that the whole volume stands for.
    pub(super) of: String,
    pub(super) subpath: PathBuf,
    /// What is at the subpath, if the volume tells.
    shape: Option<Shape>,
}

/// The files that go with a mount.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sent {
    /// Those of this machine.
    Local,
    /// Those that the service has.
    Unchanged,
    /// An empty file or directory.
    Blank(Shape),
    /// An empty directory which says that all files of earlier deployments are data.
    AllData,
}

pub(super) struct Planner<'a> {
    pub(super) stack: &'a Stack,
    pub(super) around: &'a Surroundings<'a>,
    pub(super) sources: &'a [Source<'a>],
}

impl Planner<'_> {
    /// Returns the plan, or why there is none.
    pub(super) fn plan(&self, source: &Source<'_>, report: &Report) -> Result<Plan, String> {
        let (name, service) = (source.name, &source.service.name);
        let existing = self.existing_volume(source);
        if let Some(former) = self.former(source, existing.is_some()) {
            report.hint(&source.bind.place, format!(
                "{service} keeps {name} in {} of its node, so nothing is sent: to mount another \
                 directory of the node, write its absolute path",
                former.path.display()
            ));
            return Ok(Plan::Node(former));
        }
        if let Some(part) = existing {
            let sent = self.for_existing(source, &part, report)?;
            return Ok(Plan::Volume(part, sent));
        }
        if let Some(pin) = self.stays_here(source) {
            report.hint(
                &source.bind.place,
                format!("{name} stays on this node, and so does {service}"),
            );
            let create = matches!(*source.content, Content::Missing);
            return Ok(Plan::Node(NodePath {
                path: source.bind.path.clone(),
                pin: Some(pin),
                create,
            }));
        }
        let sent = self.for_new(source, report)?;
        if !self.is_written(source) {
            return Ok(Plan::ReadOnly(sent));
        }
        let outermost =
            self.around_it(source).min_by_key(|other| other.bind.path.components().count());
        let part = match outermost {
            Some(outer) => {
                self.inside(outer.name, source.bind.path.strip_prefix(&outer.bind.path).ok())
            }
            None => self.own(source, shape(source).unwrap_or(Shape::Directory)),
        };
        Ok(Plan::Volume(part, sent))
    }

    /// Checks whether a service can write to a source, or to a part of it.
    fn is_written(&self, source: &Source<'_>) -> bool {
        is_written(self.stack, source.bind)
    }

    /// Lists the sources that must show the same files as this one, including itself.
    fn related<'s>(&'s self, source: &'s Source<'_>) -> impl Iterator<Item = &'s Source<'s>> {
        self.sources.iter().filter(move |other| {
            other.bind.path == source.bind.path
                || other.overlaps(source) && self.is_written(source) && self.is_written(other)
        })
    }

    /// Lists the related directories that contain a source.
    fn around_it<'s>(&'s self, source: &'s Source<'_>) -> impl Iterator<Item = &'s Source<'s>> {
        self.related(source).filter(|other| !other.bind.path.starts_with(&source.bind.path))
    }

    /// Returns the path of a node that this source, or a related one, has already.
    fn former(&self, source: &Source<'_>, has_volume: bool) -> Option<NodePath> {
        let is_mounted = self.around.service(&source.service.spec.name).is_some();
        if has_volume && (source.old_tree.is_some() || !is_mounted) {
            return None;
        }
        let of_other = |other: &Source<'_>| {
            let theirs = existing_node_path::find(other, self.stack, self.around)?;
            let path = match source.bind.path.strip_prefix(&other.bind.path) {
                Ok(rest) => theirs.path.components().chain(rest.components()).collect(),
                Err(_) => {
                    let depth =
                        other.bind.path.strip_prefix(&source.bind.path).ok()?.components().count();
                    theirs.path.ancestors().nth(depth)?.to_owned()
                }
            };
            Some(NodePath {
                create: path != theirs.path && path.starts_with(&theirs.path),
                path,
                ..theirs
            })
        };
        let follows = !has_volume && source.old_tree.is_none() && self.is_written(source);
        existing_node_path::find(source, self.stack, self.around)
            .or_else(|| self.related(source).filter(|_| follows).find_map(of_other))
    }

    /// Names the volume for a source after this stack, or after the one that has handed it over.
    fn volume_name(&self, shape: Shape, source: &str) -> String {
        let former_stack = self.around.owned.iter().find_map(|volume| {
            let (stack, _) = volume.rsplit_once('_')?;
            let is_for_source = volume.starts_with(&names::object(stack, shape, source));
            (is_for_source && stack != self.stack.name).then_some(stack)
        });
        names::volume(former_stack.unwrap_or(&self.stack.name), shape, source)
    }

    fn own(&self, source: &Source<'_>, shape: Shape) -> Part {
        let file = Path::new(source.name).file_name().filter(|_| shape == Shape::File);
        Part {
            volume: self.volume_name(shape, source.name),
            of: source.name.to_owned(),
            subpath: file.unwrap_or_default().into(),
            shape: Some(shape),
        }
    }

    fn inside(&self, directory: &str, subpath: Option<&Path>) -> Part {
        Part {
            volume: self.volume_name(Shape::Directory, directory),
            of: directory.to_owned(),
            subpath: subpath.map(Path::to_owned).unwrap_or_default(),
            shape: None,
        }
    }

    /// Finds the volume that has stood for a source so far: its own, or that of a directory above.
    fn existing_volume(&self, source: &Source<'_>) -> Option<Part> {
        let has_data = |part: &Part| self.around.volumes.get(&part.volume) == Some(&true);
        let exists = |part: &Part| self.around.volumes.contains_key(&part.volume);
        let is_mounted = |part: &Part| {
            source.old_volume.is_some_and(|old| old.name.as_ref() == Some(&part.volume))
        };
        let expected = shape(source).unwrap_or(Shape::Directory);
        let is_blank = source.content.files().is_none_or(|files| files.local.tree.is_blank());
        // Docker Compose creates a directory in place of a missing file.
        let other =
            Some(self.own(source, expected.other())).filter(|part| is_blank || has_data(part));
        let mounted_above = self.around_it(source).map(|outer| {
            self.inside(outer.name, source.bind.path.strip_prefix(&outer.bind.path).ok())
        });
        let near: Vec<Part> =
            [self.own(source, expected)].into_iter().chain(other).chain(mounted_above).collect();
        let name = Path::new(source.name);
        let above: Vec<Part> = (name.ancestors().skip(1))
            .filter_map(|dir| Some(self.inside(dir.to_str()?, name.strip_prefix(dir).ok())))
            .collect();
        let all = || near.iter().chain(&above);
        if !self.is_written(source) {
            let is_own = |part: &&Part| is_mounted(part) || part.shape.is_some();
            return all().filter(is_own).find(|part| has_data(part)).cloned();
        }
        let mounted = all().find(|part| is_mounted(part));
        let found = mounted.or_else(|| all().find(|part| has_data(part)));
        found.or_else(|| near.iter().find(|part| exists(part))).cloned()
    }

    /// Returns the constraint for this node if the source has data here that is better left in place,
    /// and the services can run here.
    fn stays_here(&self, source: &Source<'_>) -> Option<String> {
        let here = self.around.here?;
        let is_written = self.is_written(source);
        let has_data = |other: &Source<'_>| {
            matches!(*other.content, Content::Unfit(_)) || is_written && other.content.is_database()
        };
        let can_stay = |other: &Source<'_>| {
            let (service, spec) = (other.service, &other.service.spec);
            let mut constraints = spec.task.iter().flat_map(|task| &task.constraints);
            let is_global = spec.global.is_some() || spec.global_job.is_some();
            constraints.all(|text| text.parse().is_ok_and(|constraint| (here.meets)(&constraint)))
                && (service.is_pinned() || !self.around.several_nodes || is_written && !is_global)
        };
        let stays = source.old_tree.is_none()
            && self.related(source).any(has_data)
            && self.related(source).all(can_stay);
        stays.then(|| format!("node.id=={}", here.id))
    }

    fn for_new(&self, source: &Source<'_>, report: &Report) -> Result<Sent, String> {
        let name = source.name;
        match &*source.content {
            Content::Files(files) => {
                let why = files.unfit_for_volume().filter(|_| self.is_written(source));
                why.map_or(Ok(Sent::Local), |why| Err(self.refusal(source, &why)))
            }
            Content::Unfit(why) => Err(self.refusal(source, why)),
            Content::Missing if source.old_tree.is_some() => {
                report.hint(
                    &source.bind.place,
                    format!(
                        "{name} does not exist here, so the service keeps the files that it has"
                    ),
                );
                Ok(Sent::Unchanged)
            }
            Content::Missing if !source.bind.short && !source.mount.create_source => Err(format!(
                "{name} does not exist: create it, or add bind: {{create_host_path: true}}"
            )),
            Content::Missing => {
                if !self.is_written(source) || Path::new(name).extension().is_some() {
                    report.hint(&source.bind.place, format!("{name} does not exist, so {} is an empty directory, as in Docker Compose", source.bind.target));
                }
                Ok(Sent::Blank(Shape::Directory))
            }
        }
    }

    fn for_existing(
        &self,
        source: &Source<'_>,
        part: &Part,
        report: &Report,
    ) -> Result<Sent, String> {
        let (name, volume) = (source.name, &part.volume);
        let had_files =
            source.old_volume.is_some_and(|old| old.labels.contains_key(BIND_FILES_LABEL));
        let is_mounted = source.old_tree.is_some()
            && source.old_volume.is_some_and(|old| old.name.as_ref() == Some(volume));
        let has_data = self.around.volumes.get(volume) == Some(&true);
        let may_have_files =
            has_data || is_mounted && source.old_outline != Some(&Outline::default());
        let nothing = if is_mounted && source.has_unmarked_data && !has_data {
            // Otherwise the volume would go with the stack, as one that no task has written to.
            Sent::AllData
        } else if is_mounted {
            Sent::Unchanged
        } else {
            Sent::Blank(part.shape.or(shape(source)).unwrap_or(Shape::Directory))
        };
        let database = source.content.files().and_then(Files::unfit_for_volume);
        let why = match (&*source.content, &database) {
            (Content::Unfit(why), _) | (_, Some(why)) => {
                if had_files {
                    return Err(self.refusal(source, why));
                }
                why.as_str()
            }
            (Content::Files(files), None) if !files.local.tree.is_blank() => {
                if part.shape.is_some_and(|known| Some(known) != shape(source)) {
                    return Err(format!(
                        "{name} has changed between file and directory, but volume {volume} has what it \
                         was before: change it back, or give the new one another name"
                    ));
                }
                if source.content.is_database()
                    && is_mounted
                    && (!had_files || files.local.tree.is_file())
                {
                    "has a database"
                } else if may_have_files && self.is_written(source) && ships_nothing(source, files)
                {
                    "is writable and has no files under version control, so it counts as data"
                } else if is_mounted && has_data && !had_files && files.ships_much() {
                    // Probably the files of a database that is not recognized, which must not be mixed.
                    "is large and has only been data so far"
                } else {
                    return Ok(Sent::Local);
                }
            }
            (Content::Files(_), None)
                if !is_mounted && part.shape.is_none_or(|known| Some(known) == shape(source)) =>
            {
                return Ok(Sent::Local);
            }
            (Content::Files(_) | Content::Missing, None) if had_files => "is empty or missing",
            (Content::Files(_) | Content::Missing, None) => return Ok(nothing),
        };
        report.hint(
            &source.bind.place,
            format!(
                "{name} {why}, and is not sent: the service keeps what it has in volume {volume}"
            ),
        );
        Ok(nothing)
    }

    fn refusal(&self, source: &Source<'_>, why: &str) -> String {
        let remedy = if self.is_written(source) {
            "to start without its data, move it away or use a named volume; to keep the data, copy \
             it to a node and write its absolute path there"
        } else {
            "put it into the image, or copy it to the nodes and write its absolute path"
        };
        format!("{} {why}, and cannot be sent to the nodes: {remedy}", source.name)
    }
}

/// Checks whether a directory has only data, and directories that its volume has got before.
fn ships_nothing(source: &Source<'_>, files: &Files) -> bool {
    let is_new =
        |path: &Path| source.old_outline.is_some_and(|old| !old.directories.contains(path));
    files.ships_no_file() && !files.outline.shipped_directories().any(is_new)
}

/// Returns what this machine has at a source.
pub(super) fn shape(source: &Source<'_>) -> Option<Shape> {
    let is_file = source.content.files()?.local.tree.is_file();
    Some(if is_file { Shape::File } else { Shape::Directory })
}

/// Refuses a directory that would not show what tasks write to a part of it.
pub(super) fn check_separated(plans: &[(&Source<'_>, Plan)], report: &Report) {
    for (inner, plan) in plans.iter().filter(|(inner, _)| !inner.mount.read_only) {
        for (outer, other) in
            plans.iter().filter(|(outer, _)| inner.bind.path.starts_with(&outer.bind.path))
        {
            let inside = inner.bind.path.strip_prefix(&outer.bind.path).unwrap_or(Path::new(""));
            let target = Path::new(&outer.bind.target).join(inside);
            let is_mounted_there = |(own, theirs): &(&Source<'_>, Plan)| {
                own.service.name == outer.service.name
                    && own.bind.path == inner.bind.path
                    && Path::new(&own.bind.target) == target
                    && plan.is_together_with(theirs)
            };
            if plan.is_together_with(other) || plans.iter().any(is_mounted_there) {
                continue;
            }
            let remedy = if inner.bind.path == outer.bind.path {
                "write the absolute path of its node in both, or use different sources".to_owned()
            } else {
                format!(
                    "also mount {} at {} in {}",
                    inner.name,
                    target.display(),
                    outer.service.name
                )
            };
            report.reject(&outer.bind.place, format!(
                "{} would not show what {} writes to {}, whose data stays where it was deployed before: {remedy}",
                outer.name, inner.service.name, inner.name
            ));
        }
    }
}
