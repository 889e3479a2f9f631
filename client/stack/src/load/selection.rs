//! Finds the stack files and env files of a command, as Docker Compose does.

use crate::load::{DOT_ENV, dot_env};
use crate::report::{Problems, Report};
use crate::variables::{Encryption, EnvFile, Variables};
use crate::yaml::{Content, Node};
use crate::{Project, SecretVariables, SourceFile, Sources, encoding, yaml};
use std::path::{Path, PathBuf};
use std::{fmt, io};

/// Names of the stack file, by precedence.
const FILES: [&str; 4] =
    ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];

/// Names of the file that is merged into it, by precedence.
const OVERRIDES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];

/// The file name that stands for standard input.
const STANDARD_INPUT: &str = "-";

/// Variable that holds the name of the project.
const PROJECT_NAME: &str = "COMPOSE_PROJECT_NAME";

/// Variable that holds the current directory. Shells set it, but `sudo` removes it.
const PWD: &str = "PWD";

/// Variable that lists env files.
const ENV_FILES: &str = "COMPOSE_ENV_FILES";

/// Variable that turns `.env` off.
const DISABLE_ENV_FILE: &str = "COMPOSE_DISABLE_ENV_FILE";

/// What a command line says about a project.
#[derive(Clone, Copy)]
pub struct Selection<'a> {
    /// The current directory.
    pub here: &'a Path,
    /// Stack files. Without any, `COMPOSE_FILE` or the usual names apply.
    pub files: &'a [PathBuf],
    /// Env files for interpolation. Without any, `COMPOSE_ENV_FILES` or `.env` applies.
    pub env_files: &'a [PathBuf],
    /// The variables whose values stay out of the specs.
    pub secrets: &'a SecretVariables,
    /// Name of the stack, if the command has one.
    pub stack: Option<&'a str>,
    /// Whether interpolation is disabled.
    pub verbatim: bool,
    /// Reads standard input, for the file `-`.
    pub input: &'a dyn Fn() -> io::Result<Vec<u8>>,
}

impl fmt::Debug for Selection<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Selection").field("files", &self.files).finish_non_exhaustive()
    }
}

/// Why the files of a [`Selection`] cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// No stack file is named, and none has a usual name.
    #[error(
        "there is no compose.yaml or docker-compose.yml in the current directory or above it: \
         specify the stack file with -c FILE"
    )]
    NoFile,
    /// A file cannot be read.
    #[error("cannot read {what}")]
    Unreadable {
        /// The file, and what names it.
        what: String,
        /// The cause.
        source: io::Error,
    },
    /// `COMPOSE_DISABLE_ENV_FILE` is not a boolean.
    #[error("invalid {DISABLE_ENV_FILE} {0:?}: expected true or false")]
    NotBoolean(String),
    /// The files have problems.
    #[error(transparent)]
    Invalid(#[from] Problems),
    /// The file of an `--env-file` is encrypted.
    #[error("{0} is encrypted, and --env-file does not decrypt it: pass it with --secret-env-file")]
    Encrypted(String),
}

impl Project {
    /// Finds, reads and merges the files of a command. Its hints name the files that the command
    /// did not.
    ///
    /// # Errors
    /// A file is missing or has problems.
    pub fn find(selection: Selection<'_>, sources: Sources<'_>) -> Result<Project, LoadError> {
        let report = Report::default();
        let finder = Finder { selection, sources, report: &report };
        let mut variables =
            Variables::new(sources.environment, selection.verbatim).with_secrets(selection.secrets);
        // `.env` may name the stack files, and these may be in a directory with another `.env`.
        let first_dir = directory(selection.files.first());
        let uses_dot_env = finder.env_files(first_dir, &mut variables)?;
        let files = finder.stack_files(&variables)?;
        let dir = directory(files.first().map(|(path, _)| path));
        let project: PathBuf = selection.here.join(dir).components().collect();
        if uses_dot_env && project != selection.here.join(first_dir) {
            variables.add_files(finder.dot_env(dir).as_slice());
        }
        let files: Vec<SourceFile> = files.into_iter().map(|(_, file)| file).collect();
        variables.provide(PWD, selection.here.to_string_lossy().into_owned());
        let own_name = variables.get(PROJECT_NAME);
        let name = selection.stack.map(str::to_owned);
        let name = name.unwrap_or_else(|| project_name(&files, &project, &variables));
        // A name that is set stays, since volumes may be named after it.
        variables.provide(PROJECT_NAME, name.clone());
        let dot_env = project.join(DOT_ENV);
        let mut project = Project::load(&files, &project, sources, &variables, report)?;
        if !uses_dot_env {
            let listed = variables.get(ENV_FILES).unwrap_or_default();
            let listed = listed.rsplit(',').find(|path| !path.is_empty()).map(Path::new);
            let chosen = selection.env_files.last().map(PathBuf::as_path).or(listed);
            project.hints.extend(chosen.and_then(|it| env_file_hint(&project.tree, &dot_env, it)));
        }
        if variables.is_used(PROJECT_NAME) {
            project.hints.extend(name_hint(own_name, &name, selection.stack.is_some()));
        }
        Ok(project)
    }
}

/// Returns the directory of the first stack file, relative to the current one.
fn directory(file: Option<&PathBuf>) -> &Path {
    file.and_then(|file| file.parent()).unwrap_or(Path::new(""))
}

/// Points out a service that gets the values of `.env`, although another env file was chosen.
fn env_file_hint(tree: &Node, dot_env: &Path, chosen: &Path) -> Option<String> {
    tree.get("services")?.entries().iter().find_map(|service| {
        let node = service.value.get("env_file")?;
        let items =
            if let Content::List(items) = &node.content { items.as_slice() } else { std::slice::from_ref(node) };
        let paths = || items.iter().filter_map(|it| it.get("path").unwrap_or(it).text()).map(Path::new);
        let has_chosen = paths().any(|path| path.ends_with(chosen.strip_prefix(".").unwrap_or(chosen)));
        (paths().any(|path| path == dot_env) && !has_chosen).then(|| {
            let (place, name, chosen) = (&node.place, &service.key, chosen.display());
            format!(
                "{place}: {name} still gets the values of {DOT_ENV}, since --env-file only sets the \
                 variables of the stack file: write env_file: ${{ENV_FILE:-{DOT_ENV}}}, and add \
                 ENV_FILE={chosen} to {chosen}"
            )
        })
    })
}

fn name_hint(own: Option<String>, name: &str, is_stack: bool) -> Option<String> {
    match own {
        Some(own) if own == name || !is_stack => None,
        Some(own) => Some(format!(
            "{PROJECT_NAME} is set, so its value in the files is {own:?}, not the stack's name"
        )),
        None if is_stack => None,
        None => {
            Some(format!("{PROJECT_NAME} is {name} here, and the stack's name in a deployment"))
        }
    }
}

/// Returns the name that Compose gives a project: its `name`, or that of its directory.
fn project_name(files: &[SourceFile], dir: &Path, variables: &Variables<'_>) -> String {
    // Problems are reported when the files are loaded.
    let report = Report::default();
    let verbatim = Variables::new(&|_| None, true);
    let written = |file: &SourceFile| {
        let text = encoding::decode(&file.bytes).ok()?;
        text.lines().find(|line| line.starts_with("name"))?;
        let documents = yaml::documents(&"".into(), &text, &verbatim, &report)?;
        let name = documents.iter().rev().find_map(|tree| tree.get("name")?.text())?;
        variables.replace(name, &report.budget).ok()
    };
    let name = files.iter().rev().find_map(written).filter(|name| !name.is_empty());
    variables.unset();
    let name = name.unwrap_or_else(|| dir.file_name().unwrap_or_default().display().to_string());
    let mut name = name.to_lowercase();
    name.retain(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-'));
    name.trim_start_matches(['_', '-']).to_owned()
}

struct Finder<'a> {
    selection: Selection<'a>,
    sources: Sources<'a>,
    report: &'a Report,
}

impl Finder<'_> {
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        (self.sources.read)(&self.selection.here.join(path))
    }

    fn dot_env(&self, dir: &Path) -> Option<EnvFile<'_>> {
        let path = dir.join(DOT_ENV);
        dot_env(path.display().to_string(), self.read(&path), self.report)
    }

    /// Adds the variables of the env files, and reports whether those are the default, `.env`.
    fn env_files(&self, dir: &Path, variables: &mut Variables<'_>) -> Result<bool, LoadError> {
        let mut paths = self.selection.env_files.to_vec();
        let mut origin = String::new();
        if let (true, Some(list)) = (paths.is_empty(), variables.get(ENV_FILES)) {
            paths = list.split(',').filter(|path| !path.is_empty()).map(PathBuf::from).collect();
            origin = format!(" from {ENV_FILES}");
            self.announce(&paths, &origin);
        }
        if !paths.is_empty() {
            let open = |path: &PathBuf| {
                let name = path.display().to_string();
                let what = format!("env file {name}{origin}");
                let bytes =
                    self.read(path).map_err(|source| LoadError::Unreadable { what, source })?;
                let file = EnvFile { name: name.into(), bytes, report: self.report };
                if !self.selection.env_files.is_empty()
                    && Encryption::of(&file.bytes).is_some()
                    && self.selection.secrets.file(&file.bytes).is_none()
                {
                    return Err(LoadError::Encrypted(file.name.to_string()));
                }
                Ok(file)
            };
            variables.add_files(&paths.iter().map(open).collect::<Result<Vec<_>, LoadError>>()?);
            return Ok(false);
        }
        if is_disabled(variables)? {
            return Ok(false);
        }
        variables.add_files(self.dot_env(dir).as_slice());
        if variables.defaults().contains_key(ENV_FILES) {
            self.report.note(format!(
                "{ENV_FILES} has no effect in {DOT_ENV}, as in Compose: set it in the environment, \
                 or use --env-file"
            ));
        }
        let disables_itself = is_disabled(variables)?;
        if disables_itself {
            variables.retain(|name| name.starts_with("COMPOSE_"));
        }
        Ok(!disables_itself)
    }

    /// Reads the stack files, and returns them with their paths.
    fn stack_files(
        &self,
        variables: &Variables<'_>,
    ) -> Result<Vec<(PathBuf, SourceFile)>, LoadError> {
        let set = |name| variables.get(name).filter(|value| !value.is_empty());
        let (paths, origin) = match (self.selection.files, set("COMPOSE_FILE")) {
            ([], Some(list)) => {
                let separator = set("COMPOSE_PATH_SEPARATOR").unwrap_or_else(|| ":".to_owned());
                (list.split(&separator).map(PathBuf::from).collect(), " from COMPOSE_FILE")
            }
            ([], None) => (self.usual_files().ok_or(LoadError::NoFile)?, ""),
            (named, _) => (named.to_vec(), ""),
        };
        if self.selection.files.is_empty() {
            self.announce(&paths, origin);
        }
        let open = |path: PathBuf| {
            let (name, bytes) = match path == Path::new(STANDARD_INPUT) {
                true => ("standard input".to_owned(), (self.selection.input)()),
                false => (path.display().to_string(), self.read(&path)),
            };
            let what = format!("stack file {name}{origin}");
            let bytes = bytes.map_err(|source| LoadError::Unreadable { what, source })?;
            Ok((path, SourceFile { name, bytes }))
        };
        paths.into_iter().map(open).collect()
    }

    /// Finds the stack file and its override in the nearest directory that has one.
    fn usual_files(&self) -> Option<Vec<PathBuf>> {
        let here = self.selection.here;
        here.ancestors().find_map(|dir| {
            let dir = if dir == here { Path::new("") } else { dir };
            let file = self.first_of(dir, FILES)?;
            Some([file].into_iter().chain(self.first_of(dir, OVERRIDES)).collect())
        })
    }

    fn first_of(&self, dir: &Path, names: [&str; 4]) -> Option<PathBuf> {
        let exists = |path: &PathBuf| !self.read(path).is_err_and(|error| super::is_absent(&error));
        let mut found = names.into_iter().map(|name| dir.join(name)).filter(exists);
        let first = found.next()?;
        for other in found {
            let (other, first) = (other.display(), first.display());
            self.report.note(format!("{other} is ignored, since there is {first}: choose with -c"));
        }
        Some(first)
    }

    fn announce(&self, paths: &[PathBuf], origin: &str) {
        let names: Vec<String> = paths.iter().map(|path| path.display().to_string()).collect();
        if !names.is_empty() {
            self.report.note(format!("reading {}{origin}", names.join(", ")));
        }
    }
}

fn is_disabled(variables: &Variables<'_>) -> Result<bool, LoadError> {
    let value = variables.get(DISABLE_ENV_FILE).unwrap_or_default();
    match value.to_ascii_lowercase().as_str() {
        "1" | "t" | "true" => Ok(true),
        "" | "0" | "f" | "false" => Ok(false),
        _ => Err(LoadError::NotBoolean(value)),
    }
}

#[cfg(test)]
#[path = "selection_tests.rs"]
mod tests;
