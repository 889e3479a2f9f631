//! Loads stack files into trees, with the files that they include and those that their services
//! extend.

mod extends;
mod include;
mod selection;

pub use selection::{LoadError, Selection};

use crate::merge::{merge, settle};
use crate::paths::Roots;
use crate::project::SourceFile;
use crate::report::{Place, Report};
use crate::variable_lookup::Defaults;
use crate::variables::{EnvFile, Variables};
use crate::yaml::Node;
use crate::{Sources, encoding, paths, scalars, yaml};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

/// Name of the env file next to a stack file.
const DOT_ENV: &str = ".env";

/// Loads the files of a stack.
pub(crate) struct Loader<'a> {
    sources: Sources<'a>,
    report: &'a Report,
    /// Base directory for the first file's relative paths.
    project: &'a Path,
    /// The same directory, as the user specified it.
    written: PathBuf,
    home: Option<PathBuf>,
    /// Locations of bind mounts with relative paths.
    relative: BTreeSet<paths::Relative>,
    defaults: Defaults,
    unset: BTreeSet<String>,
    /// Number of files included so far.
    included: usize,
}

/// State shared by the files of one project: those on the command line, or those of one `include`
/// item.
pub(crate) struct Context<'c> {
    variables: &'c Variables<'c>,
    defaults: Arc<BTreeMap<String, String>>,
    /// The chain of includes that leads to the current file.
    chain: Vec<Arc<str>>,
    /// Cache of the files that `extends` refers to.
    bases: BTreeMap<PathBuf, Option<Rc<extends::Services>>>,
}

impl<'c> Context<'c> {
    /// `outer` holds the defaults of the including project, which take precedence.
    fn new(variables: &'c Variables<'c>, outer: &BTreeMap<String, String>) -> Self {
        let mut defaults = variables.defaults().clone();
        defaults.extend(outer.iter().map(|(name, value)| (name.clone(), value.clone())));
        Context {
            variables,
            defaults: Arc::new(defaults),
            chain: Vec::new(),
            bases: BTreeMap::new(),
        }
    }
}

/// Information collected while loading.
pub(crate) struct Loaded {
    /// Locations of bind mounts with relative paths.
    pub(crate) relative: BTreeSet<paths::Relative>,
    /// Variables from `.env` files.
    pub(crate) defaults: Defaults,
    /// Names of unset variables, which were replaced by an empty string.
    pub(crate) unset: BTreeSet<String>,
}

impl<'a> Loader<'a> {
    /// Creates a loader that resolves relative paths against `project`. `first` is the name of the
    /// first file.
    pub(crate) fn new(
        sources: Sources<'a>,
        report: &'a Report,
        project: &'a Path,
        first: &str,
    ) -> Self {
        let written = Path::new(first).parent().unwrap_or(Path::new(""));
        Loader {
            sources,
            report,
            project,
            written: written.to_owned(),
            home: (sources.environment)("HOME").map(PathBuf::from),
            relative: BTreeSet::new(),
            defaults: Defaults::new(),
            unset: BTreeSet::new(),
            included: 0,
        }
    }

    /// Loads and merges files. Without interpolation, references to other files stay unresolved.
    pub(crate) fn all(&mut self, files: &[SourceFile], variables: &Variables<'_>) -> Option<Node> {
        let mut context = Context::new(variables, &BTreeMap::new());
        let mut trees = Vec::new();
        for file in files {
            context.chain = vec![file.name.as_str().into()];
            trees.extend(match variables.is_verbatim() {
                true => self.parse(file, self.project, &context),
                false => self.whole(file, self.project, &mut context),
            });
        }
        self.unset.extend(variables.unset());
        let merged = self.merge(trees.into_iter().flatten())?;
        Some(paths::with_build_contexts(merged, self.project))
    }

    /// Merges documents; later ones win.
    fn merge(&self, trees: impl IntoIterator<Item = Node>) -> Option<Node> {
        trees.into_iter().reduce(|earlier, later| merge(earlier, later, self.report)).map(settle)
    }

    /// Returns the collected information.
    pub(crate) fn finish(self) -> Loaded {
        Loaded { relative: self.relative, defaults: self.defaults, unset: self.unset }
    }

    /// Loads the documents of a file, with everything that they include and extend.
    fn whole(
        &mut self,
        file: &SourceFile,
        dir: &Path,
        context: &mut Context<'_>,
    ) -> Option<Vec<Node>> {
        let mut trees = self.parse(file, dir, context)?;
        for tree in &mut trees {
            include::apply(self, tree, dir, context);
            extends::apply(self, tree, dir, context);
        }
        Some(trees)
    }

    /// Parses the documents of a file, and makes their paths absolute.
    fn parse(&mut self, file: &SourceFile, dir: &Path, context: &Context<'_>) -> Option<Vec<Node>> {
        let name: Arc<str> = file.name.as_str().into();
        self.defaults.insert(name.clone(), context.defaults.clone());
        let text = match encoding::decode(&file.bytes) {
            Ok(text) => text,
            Err(error) => {
                let place = Place { file: name, line: error.line, column: error.column };
                self.report.reject(&place, format!("this {}", error.reason));
                return None;
            }
        };
        let mut trees = yaml::documents(&name, &text, context.variables, self.report)?;
        for tree in &mut trees {
            if !context.variables.is_verbatim() {
                scalars::respell(tree, self.report);
            }
            let relative = paths::resolve(tree, self.roots(dir));
            self.relative.extend(relative);
        }
        Some(trees)
    }

    fn roots<'r>(&'r self, project: &'r Path) -> Roots<'r> {
        Roots { project, home: self.home.as_deref() }
    }

    /// Reads a file that is referenced at `node`.
    fn read(&self, path: &Path, node: &Node) -> Option<SourceFile> {
        let name = self.shown(path);
        match (self.sources.read)(path) {
            Ok(bytes) => Some(SourceFile { name, bytes }),
            Err(error) => {
                let text = format!("cannot read {name}: {error}");
                self.report.reject(&node.place, text);
                None
            }
        }
    }

    /// Returns a file's name for messages, as the user would write it.
    fn shown(&self, path: &Path) -> String {
        let shown = match path.strip_prefix(self.project) {
            Ok(inner) => self.written.join(inner),
            Err(_) => path.to_owned(),
        };
        shown.to_string_lossy().into_owned()
    }

    /// Opens the `.env` file of a directory, if it exists.
    pub(crate) fn dot_env(&self, dir: &Path) -> Option<EnvFile<'a>> {
        let path = dir.join(DOT_ENV);
        dot_env(self.shown(&path), (self.sources.read)(&path), self.report)
    }
}

/// Returns the `.env` file that was read, unless there is none.
fn dot_env(name: String, read: io::Result<Vec<u8>>, report: &Report) -> Option<EnvFile<'_>> {
    match read {
        Ok(bytes) => Some(EnvFile { name: name.into(), bytes, report }),
        Err(error) if is_absent(&error) => None,
        Err(error) => {
            let place = Place { file: name.into(), line: 1, column: 1 };
            report.reject(&place, format!("cannot read this env file: {error}"));
            None
        }
    }
}

/// A directory is no file: Python virtual environments are often named `.env`.
fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::IsADirectory)
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
