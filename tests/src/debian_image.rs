//! Builds container images from Debian packages that are installed on this machine.

use anyhow::{Context, ensure};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Directory with a subdirectory for each version of PostgreSQL.
const POSTGRES: &str = "/usr/lib/postgresql";

/// Large parts of packages that the tests do not need.
const EXCLUDED: [&str; 2] = ["*/bitcode", "*/llvmjit*"];

/// An image of binaries and their shared libraries.
#[derive(Clone, Copy, Debug)]
pub struct DebianImage<'a> {
    /// Binaries to copy from this machine.
    pub programs: &'a [&'a str],
    /// Directories to copy from this machine.
    pub dirs: &'a [&'a str],
    /// Additional executable files, with their content.
    pub files: &'a [(&'a str, &'a str)],
    /// Dockerfile instructions.
    pub changes: &'a [&'a str],
}

impl DebianImage<'_> {
    /// Writes the archive from which engines import the image. Additional files are staged in
    /// `dir`.
    pub(crate) fn pack(&self, dir: &Path, archive: &Path) -> anyhow::Result<()> {
        let mut paths: BTreeSet<String> = BTreeSet::new();
        for program in self.programs {
            paths.extend(libraries(program)?);
            paths.insert((*program).to_owned());
        }
        // Engines reject an archive that has a path twice.
        paths.retain(|path| !self.dirs.iter().any(|dir| Path::new(path).starts_with(dir)));
        paths.extend(self.dirs.iter().map(|dir| (*dir).to_owned()));
        for (path, text) in self.files {
            crate::docker::write_program(&dir.join(path), text)?;
        }
        let excluded = EXCLUDED.map(|what| format!("--exclude={what}"));
        // Libraries are symlinks to the installed version.
        let packed = Command::new("tar")
            .args(["--dereference", "-C", "/", "-cf"])
            .arg(archive)
            .args(excluded)
            .args(paths.iter().map(|path| path.trim_start_matches('/')))
            .arg("-C")
            .arg(dir)
            .arg(".")
            .output()?;
        let output = String::from_utf8_lossy(&packed.stderr);
        ensure!(packed.status.success(), "{output}");
        Ok(())
    }
}

/// Returns the directories of the newest PostgreSQL on this machine and of its data files.
///
/// # Errors
/// PostgreSQL is not installed.
pub fn postgres_dirs() -> anyhow::Result<(PathBuf, PathBuf)> {
    let missing = "postgresql is missing: run deploy/install-deps.sh";
    let newest = fs::read_dir(POSTGRES)
        .context(missing)?
        .filter_map(|found| found.ok()?.file_name().into_string().ok())
        .max_by_key(|version| version.parse::<u32>().ok())
        .context(missing)?;
    let shared = Path::new("/usr/share/postgresql").join(&newest);
    Ok((Path::new(POSTGRES).join(newest), shared))
}

/// Returns the shared libraries and the loader of a binary; empty for a static one.
fn libraries(program: &str) -> anyhow::Result<Vec<String>> {
    let output = Command::new("ldd").arg(program).output()?;
    let text = String::from_utf8(output.stdout)?;
    Ok(text
        .lines()
        .filter_map(|line| {
            line.split_whitespace().find(|word| word.starts_with('/')).map(str::to_owned)
        })
        .collect())
}
