//! Makes the paths in merged files absolute, relative to the directory of the first file.

use crate::report::Place;
use crate::service::build::is_remote;
use crate::service::mounts;
use crate::yaml::{Content, Entry, Node};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

/// Base directories for relative paths.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Roots<'a> {
    /// Absolute directory of the first file.
    pub(crate) project: &'a Path,
    /// The user's home directory, for `~`.
    pub(crate) home: Option<&'a Path>,
}

impl Roots<'_> {
    /// Makes a path absolute, unless it starts with an uninterpolated variable.
    pub(crate) fn absolute(&self, path: &str) -> String {
        if path.starts_with('$') {
            return path.to_owned();
        }
        let joined = match (path.strip_prefix('~'), self.home) {
            (Some(rest), Some(home)) => home.join(rest.trim_start_matches('/')),
            _ => self.project.join(path),
        };
        let mut clean = PathBuf::new();
        for part in joined.components() {
            match part {
                Component::CurDir => {}
                Component::ParentDir => {
                    clean.pop();
                }
                Component::Prefix(_) | Component::RootDir | Component::Normal(_) => {
                    clean.push(part)
                }
            }
        }
        clean.to_string_lossy().into_owned()
    }

    fn replace(&self, node: &mut Node) {
        if let Content::Text { text, .. } = &mut node.content {
            *text = self.absolute(text);
        }
    }
}

/// Where a bind mount with a relative source is written.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Relative {
    place: Place,
    /// The home directory, if the source starts with `~`.
    home: Option<PathBuf>,
}

/// A bind mount in the merged files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bind {
    /// Name of its service in the file.
    pub service: String,
    /// Where it is declared.
    pub place: Place,
    /// Path in the container.
    pub target: String,
    /// The absolute path of its source.
    pub path: PathBuf,
    /// A relative source, in a form that is the same on every machine: `./data`, `../x`, `~/y`.
    pub relative: Option<String>,
    /// It is written as `SOURCE:TARGET`, for which Compose creates a missing source.
    pub(crate) short: bool,
    /// It has the SELinux option `z` or `Z`.
    pub(crate) asks_for_relabeling: bool,
}

/// Resolves every relative path, both of local files and of bind mounts. Returns the locations of
/// the bind mounts.
pub(crate) fn resolve(tree: &mut Node, roots: Roots<'_>) -> Vec<Relative> {
    for kind in ["secrets", "configs"] {
        for Entry { value: file, .. } in entries(tree.get_mut(kind)) {
            file.get_mut("file").into_iter().for_each(|path| roots.replace(path));
        }
    }
    let mut relative = Vec::new();
    for Entry { value: service, .. } in entries(tree.get_mut("services")) {
        for key in ["env_file", "label_file"] {
            let Some(files) = service.get_mut(key) else {
                continue;
            };
            roots.replace(files);
            for file in items(files) {
                match file.get_mut("path") {
                    Some(path) => roots.replace(path),
                    None => roots.replace(file),
                }
            }
        }
        service.get_mut("build").into_iter().for_each(|field| build(field, roots));
        for volume in service.get_mut("volumes").into_iter().flat_map(items) {
            let place = volume.place.clone();
            let in_home = source(volume).is_some_and(|(written, _)| written.starts_with('~'));
            let home = roots.home.filter(|_| in_home).map(Path::to_owned);
            relative.extend(self::volume(volume, roots).then_some(Relative { place, home }));
        }
    }
    relative
}

/// Gives builds without a context the project's directory. The files must be merged already, since
/// an override would otherwise replace the context of the file before it.
pub(crate) fn with_build_contexts(mut tree: Node, project: &Path) -> Node {
    for Entry { value: service, .. } in entries(tree.get_mut("services")) {
        if let Some(build) = service.get_mut("build").filter(|build| build.get("context").is_none())
            && let Content::Map(entries) = &mut build.content
        {
            let (place, text) = (build.place.clone(), project.display().to_string());
            let value = Node::new(place.clone(), Content::Text { text, plain: false });
            entries.push(Entry { key: "context".to_owned(), place, value });
        }
    }
    tree
}

/// Resolves the directories of a build.
fn build(build: &mut Node, roots: Roots<'_>) {
    let directory = |node: &mut Node| {
        if node.text().is_some_and(|text| !is_remote(text)) {
            roots.replace(node);
        }
    };
    directory(build);
    build.get_mut("context").into_iter().for_each(directory);
    let Some(contexts) = build.get_mut("additional_contexts") else {
        return;
    };
    for item in items(contexts) {
        if let Content::Text { text, .. } = &mut item.content
            && let Some((name, path)) = text.split_once('=').filter(|(_, path)| !is_remote(path))
        {
            *text = format!("{name}={}", roots.absolute(path));
        }
    }
    for Entry { value, .. } in entries(Some(contexts)) {
        directory(value);
    }
}

/// Resolves the source of a volume; returns true if it was relative.
fn volume(volume: &mut Node, roots: Roots<'_>) -> bool {
    let Some((written, is_path)) = source(volume) else {
        return false;
    };
    let written = written.to_owned();
    if !is_path || written.starts_with('$') {
        return false;
    }
    let path = roots.absolute(&written);
    if let Some(source) = volume.get_mut("source") {
        *source = source.with_text(&path);
    } else if let Some((_, rest)) = volume.text().and_then(|text| text.split_once(':')) {
        *volume = volume.with_text(format!("{path}:{rest}"));
    }
    !written.starts_with('/')
}

/// Returns a mount's source, and whether it is a host path. The source of an explicit bind mount
/// always is.
fn source(volume: &Node) -> Option<(&str, bool)> {
    let Some(text) = volume.text() else {
        let source = volume.get("source")?.text().filter(|text| !text.is_empty())?;
        let is_path = match volume.get("type").and_then(Node::text) {
            Some(kind) => kind == "bind",
            None => mounts::is_path(source),
        };
        return Some((source, is_path));
    };
    let (source, _) = text.split_once(':')?;
    Some((source, mounts::is_path(source)))
}

/// Finds the bind mounts in the merged files. `project` is the directory of the first one.
pub(crate) fn binds(tree: &Node, relative: &BTreeSet<Relative>, project: &Path) -> Vec<Bind> {
    let project = PathBuf::from(Roots { project, home: None }.absolute("."));
    let relative: BTreeMap<&Place, &Relative> = relative.iter().map(|it| (&it.place, it)).collect();
    let services = tree.get("services").map(Node::entries).unwrap_or_default();
    let mut binds = Vec::new();
    for Entry { key, value: service, .. } in services {
        let Some(Content::List(volumes)) = service.get("volumes").map(|node| &node.content) else {
            continue;
        };
        binds.extend(volumes.iter().filter_map(|volume| {
            let path = PathBuf::from(source(volume).filter(|(_, is_path)| *is_path)?.0);
            let relative = relative.get(&volume.place).map(|written| match &written.home {
                Some(home) => seen_from(home, "~", &path),
                None => seen_from(&project, ".", &path),
            });
            Some(Bind {
                service: key.clone(),
                place: volume.place.clone(),
                target: mounts::identity(volume)?.trim_end_matches('/').to_owned(),
                path,
                relative,
                short: volume.text().is_some(),
                asks_for_relabeling: mounts::asks_for_relabeling(volume),
            })
        }));
    }
    binds
}

/// Writes a path relative to `base`, whose name is `start`.
fn seen_from(base: &Path, start: &str, path: &Path) -> String {
    let common = base.components().zip(path.components()).take_while(|(a, b)| a == b).count();
    let up = base.components().skip(common).map(|_| Component::ParentDir);
    let rest: PathBuf = up.chain(path.components().skip(common)).collect();
    match rest.to_string_lossy().as_ref() {
        "" => start.to_owned(),
        up if start == "." && rest.starts_with("..") => up.to_owned(),
        rest => format!("{start}/{rest}"),
    }
}

fn entries(node: Option<&mut Node>) -> &mut [Entry] {
    match node.map(|node| &mut node.content) {
        Some(Content::Map(entries)) => entries,
        Some(Content::Null | Content::Text { .. } | Content::List(_)) | None => &mut [],
    }
}

fn items(node: &mut Node) -> Vec<&mut Node> {
    match &mut node.content {
        Content::List(items) => items.iter_mut().collect(),
        Content::Null | Content::Text { .. } | Content::Map(_) => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::tree;
    use crate::yaml::to_json;

    #[test]
    fn paths_are_relative_to_the_first_files_directory() {
        let mut files = tree(
            "services: {a: {env_file: [.env, {path: ../x}], volumes: ['./d e:/d:ro', '~/c:/c', \
             '/a/../b:/b', 'data:/data', '.:/w', {type: bind, source: ./s, target: /s}, \
             {type: bind, source: conf/x, target: /c2}, '$DIR/x:/y', \
             {type: volume, source: v, target: /v}]}, b: {env_file: [b.env, $DIR/c.env]}}\n\
             secrets: {s: {file: s.txt}}",
        );
        let (project, home) = (Path::new("/srv/my app"), Path::new("/root"));
        let roots = Roots { project, home: Some(home) };
        let relative = resolve(&mut files, roots).into_iter().collect();
        let binds = binds(&files, &relative, project);
        let names: Vec<&str> = binds.iter().filter_map(|bind| bind.relative.as_deref()).collect();
        assert_eq!(names, ["./d e", "~/c", ".", "./s", "./conf/x"]);
        assert_eq!(seen_from(project, ".", Path::new("/srv/files/x")), "../files/x");
        let expected = tree(
            "services: {a: {env_file: [/srv/my app/.env, {path: /srv/x}], volumes: [\
             '/srv/my app/d e:/d:ro', '/root/c:/c', '/b:/b', 'data:/data', '/srv/my app:/w', \
             {type: bind, source: /srv/my app/s, target: /s}, \
             {type: bind, source: /srv/my app/conf/x, target: /c2}, '$DIR/x:/y', \
             {type: volume, source: v, target: /v}]}, \
             b: {env_file: [/srv/my app/b.env, $DIR/c.env]}}\nsecrets: {s: {file: /srv/my app/s.txt}}",
        );
        assert_eq!(to_json(&files), to_json(&expected));
    }
}
