//! Tells which files `.gitignore` and `.dockerignore` exclude. It needs neither Git nor a repository,
//! which the containers of pipelines often lack.

use ignore::gitignore::{Gitignore, GitignoreBuilder};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use weft_client::text_file;

/// The rules for the files below a directory.
pub(super) struct IgnoreRules {
    /// The outermost directory whose `.gitignore` counts.
    top: PathBuf,
    /// The `.gitignore` of each directory that was needed so far.
    git: RefCell<BTreeMap<PathBuf, Gitignore>>,
    docker: Vec<DockerIgnore>,
}

/// A `.dockerignore`.
pub(super) struct DockerIgnore {
    context: PathBuf,
    patterns: Gitignore,
    /// The exceptions, up to their first wildcard. Unlike Git's, they reach into excluded directories.
    exceptions: Vec<PathBuf>,
}

impl DockerIgnore {
    /// Reads the Dockerfile's own file, or else that of the context.
    pub(super) fn read(context: &Path, dockerfile: &Path) -> Self {
        let text = text_file::read(&dockerfile.with_added_extension("dockerignore"));
        let text =
            text.or_else(|_| text_file::read(&context.join(".dockerignore"))).unwrap_or_default();
        let (mut builder, mut exceptions) = (GitignoreBuilder::new(context), Vec::new());
        let lines = text.lines().map(str::trim);
        for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let (sign, pattern) = line.strip_prefix('!').map_or(("", line), |rest| ("!", rest));
            let pattern = pattern.trim_start_matches("./").trim_matches('/');
            if !sign.is_empty() {
                exceptions.extend(pattern.split(['*', '?', '[']).next().map(|it| context.join(it)));
            }
            // Docker's patterns start at the context. The build reports those that are invalid.
            for below in ["", "/**"] {
                drop(builder.add_line(None, &format!("{sign}/{pattern}{below}")));
            }
        }
        let patterns = builder.build().unwrap_or_else(|_| Gitignore::empty());
        DockerIgnore { context: context.to_owned(), patterns, exceptions }
    }

    pub(super) fn excludes(&self, path: &Path) -> bool {
        let inner = path.strip_prefix(&self.context).ok().filter(|_| path != self.context);
        inner.is_some_and(|inner| self.patterns.matched(inner, false).is_ignore())
            && !(path.is_dir() && self.exceptions.iter().any(|it| it.starts_with(path)))
    }
}

impl IgnoreRules {
    /// Outside of a repository, or in one that ignores all of `project`, the rules start at `project`.
    pub(super) fn new(project: &Path, docker: Vec<DockerIgnore>) -> Self {
        let top = project.ancestors().find(|dir| dir.join(".git").exists()).unwrap_or(project);
        let mut rules = IgnoreRules { top: top.to_owned(), git: RefCell::default(), docker };
        if rules.is_unversioned(project, true) {
            project.clone_into(&mut rules.top);
        }
        rules
    }

    pub(super) fn excludes(&self, path: &Path) -> bool {
        self.git_excludes(path, path.is_dir()) || self.docker_excludes(path)
    }

    /// Checks whether Git ignores a path, or a directory that it is in.
    pub(super) fn is_unversioned(&self, path: &Path, is_dir: bool) -> bool {
        path.ancestors().any(|it| self.git_excludes(it, is_dir || it != path))
    }

    fn git_excludes(&self, path: &Path, is_dir: bool) -> bool {
        let mut known = self.git.borrow_mut();
        let mut above = path.ancestors().skip(1).take_while(|dir| dir.starts_with(&self.top));
        let by_git = above.find_map(|dir| {
            let rules = known
                .entry(dir.to_owned())
                .or_insert_with(|| Gitignore::new(dir.join(".gitignore")).0);
            let found = rules.matched(path, is_dir);
            (!found.is_none()).then(|| found.is_ignore())
        });
        by_git == Some(true)
    }

    pub(super) fn docker_excludes(&self, path: &Path) -> bool {
        self.docker.iter().any(|rules| rules.excludes(path))
    }
}
