//! Decides what becomes of the relative sources that the containers of a Compose project write to, in
//! its move and in all later deployments.
//!
//! A directory of data is copied into its volume and never sent. Its files would otherwise count as
//! the project's, and its outdated original could replace or remove what tasks have written since.

use crate::command::stack::binds::ignore_rules::IgnoreRules;
use crate::command::stack::binds::local_files::{has_context, project_of, recipe};
use crate::command::stack::move_label;
use crate::render::volume::VolumeRow;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use weft_archive::{Found, is_placeholder, read_tree_without};
use weft_proto::spec::{BIND_PATH_LABEL, DOCKER_STACK_LABEL};
use weft_proto::wire;
use weft_stack::{Bind, Stack, Volume};

/// Sources whose files a deployment does not send.
#[derive(Debug, Default)]
pub(in crate::command::stack) struct TakenOver {
    /// Those that tasks mount where they are.
    staying: BTreeSet<PathBuf>,
    /// The outermost directories whose data is in volumes, with their names as in `./data`.
    moved: BTreeMap<PathBuf, String>,
    /// The names of the directories that stay only because `.gitignore` does not exclude their files,
    /// each with one of those.
    not_ignored: BTreeMap<String, PathBuf>,
}

impl TakenOver {
    /// Decides for the `written` sources of a move. `is_shared`: something else mounts a directory too.
    pub(in crate::command::stack) fn of(
        stack: &Stack,
        mut written: BTreeSet<PathBuf>,
        is_shared: &dyn Fn(&Path) -> bool,
    ) -> Self {
        let mut moved = BTreeMap::new();
        let mut not_ignored = BTreeMap::new();
        for bind in stack.binds.iter().filter(|bind| written.contains(&bind.path)) {
            if let Some(name) = &bind.relative
                && !has_project(name)
                && !stack.services.iter().filter_map(recipe).any(|it| has_context(bind, it))
                && is_whole(stack, &bind.path)
                && !is_on_own_disk(&bind.path)
                && !is_shared(&bind.path)
            {
                if let Some(file) = shipped_file(bind) {
                    not_ignored.insert(name.clone(), file);
                } else {
                    moved.insert(bind.path.clone(), name.clone());
                }
            }
        }
        written.retain(|path| !moved.keys().any(|dir| path.starts_with(dir)));
        TakenOver { staying: written, moved, not_ignored }
    }

    /// Finds the directories that an earlier move has copied. Files in one that are not ignored are
    /// shipped as usual.
    pub(super) fn earlier(stack: &Stack, volumes: &[VolumeRow]) -> Self {
        let has_moved = |name: &String| {
            volumes.iter().map(|row| &row.labels).any(|labels| {
                labels.contains_key(move_label::KEY)
                    && labels.get(DOCKER_STACK_LABEL) == Some(&stack.name)
                    && labels.get(BIND_PATH_LABEL) == Some(name)
            })
        };
        let mut moved = BTreeMap::new();
        for bind in &stack.binds {
            if let Some(name) = &bind.relative
                && has_moved(name)
                && bind.path.is_dir()
                && shipped_file(bind).is_none()
            {
                moved.insert(bind.path.clone(), name.clone());
            }
        }
        TakenOver { moved, ..TakenOver::default() }
    }

    pub(super) fn hints(&self) -> Vec<String> {
        let hint = |name: &String| {
            format!("{name} was taken over as data, and is not sent: its volume has the files")
        };
        self.moved.values().map(hint).collect()
    }

    /// Says before a move how more directories would get volumes.
    pub(super) fn advice(&self) -> Vec<String> {
        // Unlike `uploads/*`, a rule for the directory overrides exceptions like `!uploads/.htaccess`.
        let advice = |(name, file): (&String, &PathBuf)| {
            format!(
                "{name} is not copied into a volume, since .gitignore does not exclude {}, which \
                 you may edit: if the directory has only data, list the directory itself at the \
                 end of .gitignore before the move, which needs no repository",
                file.display()
            )
        };
        self.not_ignored.iter().map(advice).collect()
    }

    /// Returns what the deployment is to see at a source; `None` if that is what is there.
    pub(super) fn read(&self, path: &Path) -> Option<Found> {
        if self.staying.contains(path) {
            return Some(Found::Unfit("has the data of a container".to_owned()));
        }
        let has_moved = self.moved.keys().any(|dir| path.starts_with(dir)) && path.is_dir();
        // The directory itself, since an empty volume gets its owner and mode.
        has_moved.then(|| read_tree_without(path, &mut |_| true))
    }

    /// Lists path, name and volume of each directory to copy, once the stack's mounts are placed.
    pub(in crate::command::stack) fn volumes<'a>(
        &'a self,
        stack: &'a Stack,
    ) -> Vec<(&'a Path, &'a str, &'a Volume)> {
        let mut found = Vec::new();
        for (path, name) in &self.moved {
            let is_name =
                |label: &wire::Label| label.key == BIND_PATH_LABEL && label.value == *name;
            let volume = stack.volumes.iter().find(|it| it.spec.labels.iter().any(is_name));
            found.extend(volume.map(|volume| (path.as_path(), name.as_str(), volume)));
        }
        found
    }
}

/// Checks that all mounts of the stack that show files of a directory would show those of its volume.
/// Sources inside each other have one volume, so the outermost one decides for all.
fn is_whole(stack: &Stack, dir: &Path) -> bool {
    stack.binds.iter().all(|other| match other.path.strip_prefix(dir) {
        Ok(inner) => {
            other.relative.is_some()
                && other.path.is_dir()
                && resolve(&other.path) == resolve(dir).join(inner)
        }
        Err(_) => !is_shown_by(dir, &other.path),
    })
}

/// Checks whether a mounted path shows files of a directory. Monitoring mounts `/`, and not for those.
pub(in crate::command::stack) fn is_shown_by(dir: &Path, mounted: &Path) -> bool {
    let (real_dir, real) = (resolve(dir), resolve(mounted));
    let is_around = dir.starts_with(mounted) || real_dir.starts_with(&real);
    real.starts_with(&real_dir) || is_around && real.parent().is_some()
}

/// Resolves the links in a path, if it exists.
pub(in crate::command::stack) fn resolve(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

/// Checks for a source like `.`, `..` or `~`, which is more than the data of a service.
fn has_project(name: &str) -> bool {
    name.split('/').all(|part| ["", ".", "..", "~"].contains(&part))
}

/// Checks for a mount or a link to one, as for a large disk or one that other machines share.
fn is_on_own_disk(dir: &Path) -> bool {
    let device = |path: &Path| fs::metadata(path).ok().map(|meta| meta.dev());
    device(dir) != dir.parent().and_then(device)
}

/// Finds a file of a directory that `.gitignore` does not exclude. Nothing else tells uploads
/// from settings, whose later edits would never reach a copy.
fn shipped_file(bind: &Bind) -> Option<PathBuf> {
    let Some(project) = project_of(bind) else { return Some(bind.path.clone()) };
    let rules = IgnoreRules::new(project, Vec::new());
    let mut pending = vec![bind.path.clone()];
    while let Some(dir) = pending.pop() {
        for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
            let (path, is_dir) = (entry.path(), entry.file_type().is_ok_and(|it| it.is_dir()));
            if rules.is_unversioned(&path, is_dir) {
                continue;
            }
            if is_dir {
                pending.push(path);
            } else if !is_placeholder(&path) {
                return Some(path.strip_prefix(project).unwrap_or(&path).to_owned());
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::stack::files::SOURCES;
    use weft_stack::{Project, SourceFile};

    const IGNORED: (&str, &str) = (".gitignore", "up\nshared\nCaddyfile");

    /// Decides for a container that writes to all mounts without `:ro`.
    fn decided(files: &[(&str, &str)], mounts: &[&str]) -> TakenOver {
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in files {
            fs::create_dir_all(dir.path().join(name).parent().unwrap()).unwrap();
            fs::write(dir.path().join(name), text).unwrap();
        }
        let text = format!("services: {{app: {{image: a, volumes: {mounts:?}}}}}");
        let file = SourceFile { name: "compose.yaml".to_owned(), bytes: text.into_bytes() };
        let project = Project::read(&[file], dir.path(), SOURCES, false).unwrap();
        let stack = project.stack("shop", &[], SOURCES).unwrap();
        let is_written = |target: &str| mounts.iter().any(|it| it.ends_with(&format!(":{target}")));
        let binds = stack.binds.iter().filter(|bind| is_written(&bind.target));
        let written: BTreeSet<PathBuf> = binds.map(|bind| bind.path.clone()).collect();
        let taken = TakenOver::of(&stack, written.clone(), &|dir| dir.ends_with("shared"));
        assert!(written.iter().all(|path| taken.read(path).is_some()), "a source would be sent");
        taken
    }

    fn moved(files: &[(&str, &str)], mounts: &[&str]) -> Vec<String> {
        decided(files, mounts).moved.into_values().collect()
    }

    #[test]
    fn the_advice_names_an_exception_in_gitignore_and_following_it_works() {
        let files = |rules| [(".gitignore", rules), ("up/.htaccess", "x"), ("up/a.pdf", "x")];
        let advice = decided(&files("up/*\n!up/.htaccess"), &["./up:/up"]).advice().concat();
        assert!(advice.contains("does not exclude up/.htaccess"), "{advice}");
        assert_eq!(moved(&files("up/*\n!up/.htaccess\nup/"), &["./up:/up"]), ["./up"]);
    }

    #[test]
    fn a_directory_moves_with_those_inside_it() {
        let files = [IGNORED, ("up/a/1", "x"), ("up/b/1", "x")];
        assert_eq!(moved(&files, &["./up:/up", "./up/a:/a", "./up/b:/b:ro"]), ["./up"]);
    }

    #[test]
    fn what_cannot_become_one_volume_of_data_stays() {
        let files = [IGNORED, ("up/a/1", "x"), ("shared/1", "x"), ("Caddyfile", "x")];
        let cases: [&[&str]; 5] = [
            &["./Caddyfile:/Caddyfile"],
            &[".:/app", "./up:/up"],
            &["./up:/up:ro", "./up/a:/a"],
            &["./up:/up", "./up/a/1:/one"],
            &["./shared:/shared"],
        ];
        for mounts in cases {
            assert!(moved(&files, mounts).is_empty(), "{mounts:?}");
        }
    }

    #[test]
    fn a_directory_is_shown_by_links_into_it_and_by_mounts_around_it() {
        let project = tempfile::tempdir().unwrap();
        let path = |name: &str| project.path().join(name);
        fs::create_dir_all(path("up/a")).unwrap();
        fs::create_dir(path("other")).unwrap();
        std::os::unix::fs::symlink("up/a", path("link")).unwrap();
        let shows = |name: &str| is_shown_by(&path("up"), &path(name));
        assert_eq!(["link", "", "other", "/"].map(shows), [true, true, false, false]);
    }

    #[test]
    fn only_a_directory_of_ignored_files_moves_with_or_without_a_repository() {
        let files = [
            (".git/HEAD", ""),
            (".gitignore", "*.pdf"),
            ("up/.gitkeep", ""),
            ("up/2026/a.pdf", "x"),
            ("conf/deep/site.conf", "x"),
        ];
        for files in [&files[..], &files[1..]] {
            assert_eq!(moved(files, &["./up:/up", "./conf:/conf"]), ["./up"]);
        }
    }
}
