//! Reads stack files from disk or standard input.

use crate::environment;
use anyhow::{Context as _, bail};
use clap::Args;
use std::io;
use std::io::Read;
use std::path::{Path, PathBuf};
use weft_stack::{Project, SourceFile, Sources};

/// File names to try when no file is specified, as in Docker Compose.
const DEFAULT_FILES: [&str; 4] =
    ["compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"];

/// Maximum size of a stack file and of any file it references. Real ones have a few KiB.
const MAX_BYTES: u64 = 4 << 20;

/// Placeholder stack name for validating files; the result does not depend on the name.
pub(crate) const ANY_STACK: &str = "stack";

/// Options that name stack files.
#[derive(Debug, Default, Args)]
pub(crate) struct FileArgs {
    /// Path to a Compose file, or - for standard input; later files extend and override earlier
    /// ones (repeatable) [default: compose.yaml or docker-compose.yml in the current directory]
    #[arg(short = 'c', long, value_name = "FILE")]
    compose_file: Vec<PathBuf>,
}

/// Gives stack files access to the local environment and filesystem.
pub(crate) const SOURCES: Sources<'static> =
    Sources { environment: &environment::variable, read: &read_file };

/// Reads a file that a stack file references. The size is limited because some files, such as
/// devices, never end.
fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let file = std::fs::File::open(path)?;
    file.take(MAX_BYTES + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_BYTES {
        Err(io::Error::other(format!("it is too large (limit {} MiB)", MAX_BYTES >> 20)))
    } else {
        Ok(bytes)
    }
}

impl FileArgs {
    /// Selects a single file.
    pub(crate) fn of(path: &Path) -> Self {
        FileArgs { compose_file: vec![path.to_owned()] }
    }

    /// Reads and merges the files. `verbatim` disables interpolation.
    pub(crate) fn read(&self, verbatim: bool) -> anyhow::Result<Project> {
        let here = std::env::current_dir().context("cannot find the current directory")?;
        let mut paths = self.compose_file.clone();
        if paths.is_empty() {
            let mut usual = DEFAULT_FILES.iter().map(PathBuf::from);
            let Some(found) = usual.find(|name| here.join(name).is_file()) else {
                bail!(
                    "there is no compose.yaml or docker-compose.yml in the current directory: \
                     specify the stack file with -c FILE"
                );
            };
            paths.push(found);
        }
        let files: anyhow::Result<Vec<SourceFile>> = paths.iter().map(|path| read(path)).collect();
        let dir = paths
            .first()
            .filter(|path| path.as_path() != Path::new("-"))
            .and_then(|path| here.join(path).parent().map(Path::to_owned))
            .unwrap_or(here);
        Ok(Project::read(&files?, &dir, SOURCES, verbatim)?)
    }
}

fn read(path: &Path) -> anyhow::Result<SourceFile> {
    let (name, mut input): (String, Box<dyn Read>) = if path == Path::new("-") {
        ("standard input".to_owned(), Box::new(io::stdin().lock()))
    } else {
        let name = path.display().to_string();
        let file =
            std::fs::File::open(path).with_context(|| format!("cannot read stack file {name}"))?;
        (name, Box::new(file))
    };
    let mut bytes = Vec::new();
    input
        .by_ref()
        .take(MAX_BYTES + 1)
        .read_to_end(&mut bytes)
        .with_context(|| format!("cannot read stack file {name}"))?;
    if bytes.len() as u64 > MAX_BYTES {
        bail!(
            "{name} is too large for a stack file (limit {} MiB): check the path",
            MAX_BYTES >> 20
        );
    }
    Ok(SourceFile { name, bytes })
}

/// Prints one hint per line.
pub(super) fn print_hints(hints: &[String]) {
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
        let json = FileArgs { compose_file }.read(false).unwrap().to_json();
        assert_eq!(json["x-a"], "from file");
        assert_eq!(json["x-b"], 1);
        let secret = dir.path().join("s.txt");
        assert_eq!(json["secrets"]["s"]["file"], secret.to_str().unwrap());
        assert!(read_file(Path::new("/dev/zero")).is_err());
        let gone = FileArgs::of(&dir.path().join("gone.yml"));
        let error = gone.read(false).unwrap_err().to_string();
        assert!(error.contains("cannot read stack file"), "{error}");
    }
}
