//! Reads files into one merged tree, as Docker merges them.

use crate::load::{Loaded, Loader};
use crate::paths::Bind;
use crate::report::{Place, Problems, Report, Unset};
use crate::secret_variables::places;
use crate::variable_lookup::Defaults;
use crate::variables::{Lookup, SecretVariables, Variables, marker};
use crate::yaml::{Content, Node};
use crate::{paths, yaml};
use std::collections::BTreeSet;
use std::path::Path;
use std::{fmt, io};
use weft_proto::spec::secret_variable::reference;

/// The raw content of a stack file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceFile {
    /// Name for messages.
    pub name: String,
    /// Content, in any encoding that [`Project::read`] supports.
    pub bytes: Vec<u8>,
}

/// Access to the caller's environment and filesystem.
#[derive(Clone, Copy)]
pub struct Sources<'a> {
    /// Environment variables.
    pub environment: Lookup<'a>,
    /// Reads a file: `.env`, `env_file`, secrets and configs.
    pub read: &'a dyn Fn(&Path) -> io::Result<Vec<u8>>,
}

impl fmt::Debug for Sources<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sources").finish_non_exhaustive()
    }
}

/// Stack files merged into one, with variables interpolated and paths made absolute.
#[derive(Clone, Debug)]
pub struct Project {
    pub(crate) tree: Node,
    pub(crate) binds: Vec<Bind>,
    /// Variables from `.env` files.
    pub(crate) defaults: Defaults,
    pub(crate) unset: Unset,
    pub(crate) secrets: SecretVariables,
    /// The variables that the files have asked for.
    pub(crate) mentioned: BTreeSet<String>,
    /// Settings that are valid but may not behave as intended.
    pub hints: Vec<String>,
    /// Profiles from `COMPOSE_PROFILES`.
    profiles: Vec<String>,
    verbatim: bool,
}

impl Project {
    /// Reads and merges `files`; later ones win. Relative paths are resolved against `dir`.
    /// `verbatim` disables interpolation.
    ///
    /// # Errors
    /// All problems of all files.
    pub fn read(
        files: &[SourceFile],
        dir: &Path,
        sources: Sources<'_>,
        verbatim: bool,
    ) -> Result<Project, Problems> {
        let report = Report::default();
        let mut variables = Variables::new(sources.environment, verbatim);
        let loader = Loader::new(sources, &report, dir, first_name(files));
        variables.add_files(loader.dot_env(dir).as_slice());
        Project::load(files, dir, sources, &variables, report)
    }

    /// Continues after the env files have been read.
    pub(crate) fn load(
        files: &[SourceFile],
        dir: &Path,
        sources: Sources<'_>,
        variables: &Variables<'_>,
        report: Report,
    ) -> Result<Project, Problems> {
        let mut loader = Loader::new(sources, &report, dir, first_name(files));
        let tree = loader.all(files, variables);
        let Loaded { relative, defaults, unset } = loader.finish();
        let unset: Vec<String> = unset.into_iter().collect();
        if !unset.is_empty() {
            report.note(format!(
                "these variables are not set, and default to an empty string: {}; set them in the \
                 environment, or in the .env file next to the stack file; for a secret variable, use \
                 --secret-env instead",
                unset.join(", ")
            ));
        }
        for (name, bytes) in report.encrypted.take() {
            if variables.secrets().and_then(|secrets| secrets.file(&bytes)).is_none() {
                report.not_decrypted(&name);
            }
        }
        tree.iter().for_each(|tree| places::check(tree, &report));
        let unset = report.unset.take();
        let (tree, hints) = report.finish(tree)?;
        let nowhere = Place { file: "".into(), line: 1, column: 1 };
        let tree = tree.unwrap_or_else(|| Node::new(nowhere, Content::Null));
        let profiles = variables.get("COMPOSE_PROFILES").unwrap_or_default();
        let profiles = profiles.split(',').map(str::trim).filter(|name| !name.is_empty());
        let (profiles, verbatim) = (profiles.map(str::to_owned).collect(), variables.is_verbatim());
        let binds = paths::binds(&tree, &relative, dir);
        let secrets = variables.secrets().cloned().unwrap_or_default();
        let mentioned = variables.mentioned();
        Ok(Project { binds, tree, defaults, unset, secrets, mentioned, hints, profiles, verbatim })
    }

    /// Returns the active profiles: those of the command line, or else of `COMPOSE_PROFILES`.
    pub(crate) fn profiles<'a>(&'a self, chosen: &'a [String], report: &Report) -> &'a [String] {
        if !chosen.is_empty() || self.profiles.is_empty() {
            return chosen;
        }
        report.note(format!("COMPOSE_PROFILES enables {}", self.profiles.join(", ")));
        &self.profiles
    }

    /// Name of the project, if the files have one.
    pub fn name(&self) -> Option<&str> {
        self.tree.get("name").and_then(Node::text)
    }

    /// Returns the merged file as YAML, which parses to the same project. The references of secret
    /// variables are not escaped, so that they are refused there instead of being deployed as text.
    pub fn to_yaml(&self) -> String {
        marker::replace(&yaml::to_yaml(&self.tree, !self.verbatim), any_reference)
    }

    /// Returns the merged file as JSON, with the values that services receive.
    pub fn to_json(&self) -> serde_json::Value {
        let mut tree = self.tree.clone();
        places::replace(&mut tree, any_reference);
        yaml::to_json(&tree)
    }
}

/// Returns the reference to a secret variable where the name of the stack is not known.
fn any_reference(variable: &str) -> String {
    reference(&format!("STACK_{variable}"))
}

fn first_name(files: &[SourceFile]) -> &str {
    files.first().map_or("", |file| &file.name)
}

#[cfg(test)]
#[path = "project_tests.rs"]
mod tests;
