//! Makes the paths in merged files absolute, relative to the directory of the first file.

use crate::mounts;
use crate::report::Place;
use crate::yaml::{Content, Entry, Node};
use std::collections::BTreeSet;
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

/// A bind mount whose source is relative to the first file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RelativeBind {
    pub(crate) service: String,
    pub(crate) place: Place,
    /// The absolute path that nodes will mount.
    pub(crate) path: String,
}

/// Resolves every relative path, both of local files and of bind mounts. Returns the locations of
/// the bind mounts.
pub(crate) fn resolve(tree: &mut Node, roots: Roots<'_>) -> Vec<Place> {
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
        for volume in service.get_mut("volumes").into_iter().flat_map(items) {
            let place = volume.place.clone();
            relative.extend(self::volume(volume, roots).then_some(place));
        }
    }
    relative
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

/// Finds the mounts that were relative in the merged files.
pub(crate) fn binds(tree: &Node, relative: &BTreeSet<Place>) -> Vec<RelativeBind> {
    let services = tree.get("services").map(Node::entries).unwrap_or_default();
    let mut binds = Vec::new();
    for Entry { key, value: service, .. } in services {
        let Some(Content::List(volumes)) = service.get("volumes").map(|node| &node.content) else {
            continue;
        };
        let volumes = volumes.iter().filter(|node| relative.contains(&node.place));
        binds.extend(volumes.filter_map(|volume| {
            Some(RelativeBind {
                service: key.clone(),
                place: volume.place.clone(),
                path: source(volume)?.0.to_owned(),
            })
        }));
    }
    binds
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
        let binds = binds(&files, &relative);
        let binds: Vec<&str> = binds.iter().map(|bind| bind.path.as_str()).collect();
        let here = ["/srv/my app/d e", "/root/c", "/srv/my app", "/srv/my app/s"];
        assert_eq!(binds, [&here[..], &["/srv/my app/conf/x"]].concat());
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
