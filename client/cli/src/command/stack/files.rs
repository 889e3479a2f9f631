//! Reads stack files from disk or standard input.

use crate::command::stack::secret_env::SecretEnvArgs;
use crate::environment;
use anyhow::Context as _;
use clap::Args;
use std::io;
use std::io::Read;
use std::path::{Path, PathBuf};
use weft_client::text_file;
use weft_stack::{LoadError, Project, SecretVariables, Selection, Sources};

/// Placeholder stack name for validating files; the result does not depend on the name.
pub(crate) const ANY_STACK: &str = "stack";

/// Options that name stack files.
#[derive(Debug, Default, Args)]
pub(crate) struct FileArgs {
    /// Path to a Compose file, or - for standard input; later files extend and override earlier
    /// ones (repeatable) [default: the files in COMPOSE_FILE, or compose.yaml or docker-compose.yml
    /// and its override file in the current directory or above]
    #[arg(short = 'c', long, value_name = "FILE")]
    compose_file: Vec<PathBuf>,
    /// Read the variables for interpolation from this file instead of .env; later files win
    /// (repeatable)
    #[arg(long, value_name = "FILE")]
    env_file: Vec<PathBuf>,
    #[command(flatten)]
    pub(super) secret_env: SecretEnvArgs,
}

/// Gives stack files access to the local environment and filesystem.
pub(crate) const SOURCES: Sources<'static> =
    Sources { environment: &environment::variable, read: &read_file };

fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    read_all(std::fs::File::open(path)?)
}

fn read_all(input: impl Read) -> io::Result<Vec<u8>> {
    Ok(text_file::read_bytes(input)?.to_vec())
}

impl FileArgs {
    /// Selects a single file.
    pub(crate) fn of(path: &Path) -> Self {
        FileArgs { compose_file: vec![path.to_owned()], ..FileArgs::default() }
    }

    /// Checks whether no file was named.
    pub(super) fn is_default(&self) -> bool {
        self.compose_file.is_empty() && self.env_file.is_empty() && self.secret_env.is_empty()
    }

    /// Names the Compose files as the user has, or else the current directory.
    pub(super) fn describe(&self) -> String {
        let names: Vec<String> =
            self.compose_file.iter().map(|path| path.display().to_string()).collect();
        if names.is_empty() { ".".to_owned() } else { names.join(", ") }
    }

    /// Reads and merges the files, to show or check them. `verbatim` disables interpolation.
    pub(crate) fn read(&self, verbatim: bool) -> anyhow::Result<Project> {
        self.find(None, &self.secret_env.read_for_checking()?, verbatim)
    }

    /// Reads and merges the files, to deploy them as `stack`.
    pub(crate) fn read_as(
        &self,
        stack: &str,
        secrets: &SecretVariables,
    ) -> anyhow::Result<Project> {
        self.find(Some(stack), secrets, false)
    }

    fn find(
        &self,
        stack: Option<&str>,
        secrets: &SecretVariables,
        verbatim: bool,
    ) -> anyhow::Result<Project> {
        let selection = Selection {
            here: &std::env::current_dir().context("cannot find the current directory")?,
            files: &self.compose_file,
            env_files: &self.env_file,
            secrets,
            stack,
            verbatim,
            input: &|| read_all(io::stdin().lock()),
        };
        match Project::find(selection, SOURCES) {
            Ok(project) => Ok(project),
            // Callers look for this type.
            Err(LoadError::Invalid(problems)) => Err(problems.into()),
            Err(error) => Err(error.into()),
        }
    }
}

/// Prints one hint per line.
pub(crate) fn print_hints(hints: &[String]) {
    for hint in hints {
        eprintln!("weft: {hint}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_relative_to_the_directory_of_the_first_file() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
        write("a.yml", "secrets: {s: {file: s.txt}}\nx-a: $WEFT_TEST_A\n");
        write("b.yml", "x-b: 1\n");
        write(".env", "WEFT_TEST_A=from file\n");
        let compose_file = ["a.yml", "b.yml"].map(|name| dir.path().join(name)).to_vec();
        let mut args = FileArgs { compose_file, ..FileArgs::default() };
        let json = args.read(false).unwrap().to_json();
        assert_eq!(json["x-a"], "from file");
        assert_eq!(json["x-b"], 1);
        let secret = dir.path().join("s.txt");
        assert_eq!(json["secrets"]["s"]["file"], secret.to_str().unwrap());
        write("other.env", "WEFT_TEST_A=from the flag\n");
        args.env_file.push(dir.path().join("other.env"));
        assert_eq!(
            args.read_as("shop", &SecretVariables::default()).unwrap().to_json()["x-a"],
            "from the flag"
        );
        assert!(read_file(Path::new("/dev/zero")).is_err());
        let gone = FileArgs::of(&dir.path().join("gone.yml"));
        let error = gone.read(false).unwrap_err().to_string();
        assert!(error.contains("cannot read stack file"), "{error}");
    }

    #[test]
    fn dot_env_as_an_env_file_gets_each_hint_once_and_one_if_another_was_chosen() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
        write("a.yml", "services: {web: {image: a, env_file: '${WEFT_TEST_FILE:-.env}'}}");
        write(".env", "A=open$sesame\n");
        write("staging", "");
        let mut args = FileArgs::of(&dir.path().join("a.yml"));
        let project = args.read_as("shop", &SecretVariables::default()).unwrap();
        assert_eq!(
            project.hints.len() + project.stack("shop", &[], SOURCES).unwrap().hints.len(),
            1
        );
        args.env_file.push(dir.path().join("staging"));
        assert!(
            args.read_as("shop", &SecretVariables::default()).unwrap().hints[0]
                .contains("still gets the values of .env")
        );
        write("staging", "WEFT_TEST_FILE=staging");
        assert!(args.read_as("shop", &SecretVariables::default()).unwrap().hints.is_empty());
    }
}
